package schedule

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/health"
	"holdfast/node/internal/wait"
)

const (
	// accessRetryPause is the pause after a failed access check, unless the snapshot interval is shorter.
	accessRetryPause = 10 * time.Second
	// responseTimeout bounds the first listing of an access check, which has only the snapshots.
	responseTimeout = 30 * time.Second
)

// monitorAccess checks that this member could continue the backup as the leader: at its start, about once per snapshot interval,
// when its keys have changed, and after another listing has failed. The result is only reported. It returns when ctx is done.
func (s *Schedule) monitorAccess(ctx context.Context) {
	var (
		checkedAt   time.Time
		checkedKeys replay.Keys
		succeeded   bool // whether the last check did
	)
	problem := "this member cannot continue the backup to " + s.cfg.Location + " as the leader"
	for pause := tickInterval; wait.Sleep(ctx, pause) && !s.Stopped(); {
		if !s.replica.Status().Ready {
			continue // the lineage, the members' settings and the stored credentials may be stale
		}
		pause = min(accessRetryPause, s.interval())
		keys, err := s.keys()
		inDoubt := s.accessInDoubt.Swap(false)
		if succeeded && !inDoubt && err == nil && keys.Equal(checkedKeys) && time.Since(checkedAt) < s.interval() {
			continue
		}
		checkedAt = time.Now()
		checkedKeys = keys
		switch err = s.checkAccess(ctx); {
		case err == nil:
			s.accessErr.Store(nil)
			s.cfg.Log.Recovered(problem, "this member can read the backup in "+s.cfg.Location+" again")
		case !succeeded && ctx.Err() == nil: // one failure after a success may be a short outage, or a key file that is being copied
			// A key error names one of the newest files, so it would look like a new problem after every upload.
			cause, isKeyError := errors.AsType[replay.KeyError](err)
			if previous := s.accessErr.Load(); previous == nil || !isKeyError || !errors.Is(*previous, cause) {
				s.accessErr.Store(&err)
			}
			s.cfg.Log.WarnRecurring(problem, err)
		}
		succeeded = err == nil
	}
}

// checkAccess lists the location, and checks this member's keys. It only reads, and has no effect on the leader's own checks.
func (s *Schedule) checkAccess(ctx context.Context) error {
	if _, err := s.keys(); err != nil {
		return err
	}
	// A firewall that drops packets would otherwise be reported only after all retries.
	probeCtx, cancelProbe := context.WithTimeout(ctx, responseTimeout)
	defer cancelProbe()
	if _, err := s.catalog(probeCtx, replay.ListSnapshots); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	_, err := s.catalog(ctx, func(ctx context.Context, storage backup.Storage) (replay.Catalog, error) {
		files, err := s.listRecent(ctx, storage)
		if err != nil {
			return nil, err
		}
		if err := s.checkKeys(ctx, storage, files); err != nil {
			return nil, err
		}
		return nil, s.checkNewestFiles(ctx, storage, files)
	})
	return err
}

// checkNewestFiles fails if this member is denied access to both of the newest files, as it is after a rotation that has missed it.
// An older snapshot satisfies checkKeys, but the uploader must read the end of the log. One such file may have a damaged header.
func (s *Schedule) checkNewestFiles(ctx context.Context, storage backup.Storage, files *replay.Lineage) (denied error) {
	const count = 2
	names := files.Newest(count)
	if len(names) < count {
		return nil
	}
	for _, name := range names {
		_, err := replay.KeyOf(ctx, storage, name)
		if !replay.IsAccessError(err) {
			return nil
		}
		denied = &replay.FileError{Name: name, Err: err}
	}
	return s.explainKeys(denied)
}

// accessWarnings returns the result of monitorAccess.
func (s *Schedule) accessWarnings() []string {
	switch err := s.accessErr.Load(); {
	case err == nil:
		return nil
	case errors.Is(*err, ErrKeys):
		return []string{fmt.Sprintf("cannot continue the backup to %s as the leader: %.500v", s.cfg.Location, *err)}
	default:
		return []string{fmt.Sprintf("%s %s, and so cannot continue the backup as the leader: %.500v", health.LocationUnreadable, s.cfg.Location, *err)}
	}
}
