package schedule

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/node/archive"
	"holdfast/node/backup"
	"holdfast/node/internal/replica"
	"holdfast/node/logs"
)

const (
	// MinInterval is the shortest allowed interval, because file names have one-second resolution.
	MinInterval = time.Second
	// maxRetryPause is the pause after a failure, unless the interval is shorter.
	maxRetryPause = time.Minute
	// minGrace and maxGrace bound how late a snapshot may be before it is reported as overdue. Between them, the grace
	// period is one interval.
	minGrace, maxGrace = 5 * time.Second, time.Hour
	// attemptTimeout bounds one attempt, so that a slow attempt cannot block later ones.
	attemptTimeout = time.Hour

	// Suffix is the file name extension of snapshots.
	Suffix     = ".snap"
	timeLayout = "20060102T150405Z"
)

// namePattern matches scheduled snapshot names, which contain the UTC time and a prefix of the cluster's lineage.
// Unlike the cluster ID, the lineage changes when a cluster is re-created, so a new cluster never deletes its
// predecessor's snapshots.
var namePattern = regexp.MustCompile(`^holdfast-\d{8}T\d{6}Z-([0-9a-f]{8})\.snap$`)

// Config configures a schedule. All fields are required.
type Config struct {
	// Location identifies the storage in messages. Open opens it with a writer ID that identifies this member.
	Location string
	Open     func(ctx context.Context, writer string) (backup.Storage, error)
	// Interval is the time between two snapshots, at least MinInterval.
	Interval time.Duration
	// Retain is the number of snapshots to keep. 0 keeps all.
	Retain int
	Log    *logs.Logger
}

// Schedule runs scheduled snapshots on one member. It is safe for concurrent use.
type Schedule struct {
	cfg       Config
	replica   *replica.Replica
	started   time.Time
	notBefore time.Time // earliest time of the next attempt; used only by Run
	// saveErr and pruneErr are the results of this member's last attempt, while it is the leader.
	saveErr, pruneErr atomic.Pointer[error]
}

// New returns a schedule. Run starts it.
func New(cfg Config, r *replica.Replica) *Schedule {
	return &Schedule{cfg: cfg, replica: r, started: time.Now()}
}

func (s *Schedule) grace() time.Duration { return min(max(s.cfg.Interval, minGrace), maxGrace) }

// lastSuccess returns the time of the last snapshot. It ignores a future time from a bad clock, which would suspend the
// schedule.
func (s *Schedule) lastSuccess() time.Time {
	if last := s.replica.LastSuccess(replica.ScheduledSnapshot); time.Until(last) < s.grace() {
		return last
	}
	return time.Time{}
}

// Warnings returns warnings about overdue snapshots and failures to delete old snapshots.
func (s *Schedule) Warnings() (warnings []string) {
	saveErr := s.saveErr.Load()
	if reason := s.overdueReason(saveErr != nil); reason != "" {
		warnings = append(warnings, "scheduled snapshots are overdue: "+reason)
		// A failed attempt is reported only once a snapshot is overdue.
		if saveErr != nil {
			warnings = append(warnings, fmt.Sprintf("failed to save a snapshot to %s: %.500v", s.cfg.Location, *saveErr))
		}
	}
	if err := s.pruneErr.Load(); err != nil {
		warnings = append(warnings, fmt.Sprintf("failed to delete old snapshots in %s: %.500v", s.cfg.Location, *err))
	}
	return warnings
}

// overdueReason explains why a snapshot is overdue, or returns "" if none is.
func (s *Schedule) overdueReason(saveFailed bool) string {
	last := s.lastSuccess()
	if !s.replica.Status().Ready {
		return "" // the state may be stale
	}
	if last.IsZero() {
		if saveFailed || time.Since(s.started) > s.grace() {
			return "no snapshot has been saved"
		}
		return ""
	}
	if time.Since(last)-s.grace() > s.cfg.Interval {
		return "the last snapshot was saved at " + last.Format(time.RFC3339)
	}
	return ""
}

// Run saves snapshots as they become due while this member is the leader. It returns when ctx is done.
func (s *Schedule) Run(ctx context.Context) {
	tick := time.NewTicker(MinInterval / 4)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.onTick(ctx)
		}
	}
}

// onTick saves a snapshot if this member is the leader and one is due, and records the result for Warnings.
func (s *Schedule) onTick(ctx context.Context) {
	status := s.replica.Status()
	if status.LeaderID != status.ID || !status.Ready {
		// Only the leader saves snapshots, so this member's earlier failures no longer matter.
		s.saveErr.Store(nil)
		s.pruneErr.Store(nil)
		return
	}
	if time.Now().Before(s.notBefore) || time.Since(s.lastSuccess()) < s.cfg.Interval {
		return
	}

	err := s.saveIfDue(ctx)
	if err == nil {
		s.saveErr.Store(nil)
		return
	}
	if ctx.Err() != nil {
		return // the member is stopping
	}
	s.saveErr.Store(&err)
	s.cfg.Log.WarnRecurring("scheduled snapshot to "+s.cfg.Location+" failed and will be retried", err)
	s.postpone(min(s.cfg.Interval, maxRetryPause))
}

// postpone postpones the next attempt by at least d from now.
func (s *Schedule) postpone(d time.Duration) {
	if until := time.Now().Add(d); until.After(s.notBefore) {
		s.notBefore = until
	}
}

// saveIfDue saves a snapshot if one is still due after a linearizable read, which ensures that a new leader sees its
// predecessor's last success.
func (s *Schedule) saveIfDue(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	member := s.replica
	view, err := member.Linearizable(ctx)
	if err != nil {
		return err
	}
	if time.Since(s.lastSuccess()) < s.cfg.Interval {
		return nil
	}

	storage, err := s.cfg.Open(ctx, fmt.Sprintf("snapshot-%x", member.Status().ID))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, storage.Close()) }()

	state, err := member.ExportSnapshot(view.AppliedIndex)
	if err != nil {
		return err
	}
	meta := archive.NewMeta(state.Snapshot, state.Term, member.Status().ClusterID, time.Now())
	lineage := member.Identity().Lineage
	name := fmt.Sprintf("holdfast-%s-%x%s", meta.Time.Format(timeLayout), lineage[:4], Suffix)
	err = storage.Create(ctx, name, func(w io.Writer) error {
		return archive.Write(w, state.Snapshot, meta, ctx.Done())
	})
	if err != nil {
		return err
	}
	if err := verify(ctx, storage, name); err != nil {
		return errors.Join(fmt.Errorf("verify %s: %w", name, err), storage.Remove(ctx, name))
	}

	// Wait a full interval even if RecordSuccess fails, so that rapid retries do not displace the older snapshots.
	s.postpone(s.cfg.Interval - time.Since(meta.Time))
	s.cfg.Log.Infof("saved and verified scheduled snapshot %s (index %d) in %s", name, meta.Index, s.cfg.Location)
	if err := s.prune(ctx, storage, name); err != nil {
		s.pruneErr.Store(&err)
	} else {
		s.pruneErr.Store(nil)
	}
	return member.RecordSuccess(ctx, replica.ScheduledSnapshot, meta.Time)
}

// verify reads a snapshot back, so that a corrupt snapshot never displaces a good one.
func verify(ctx context.Context, storage backup.Storage, name string) error {
	f, err := storage.Open(ctx, name)
	if err != nil {
		return err
	}
	_, _, err = archive.Verify(f)
	return errors.Join(err, f.Close())
}

// prune deletes this cluster's scheduled snapshots beyond the retention count. It only deletes snapshots older than
// newest.
func (s *Schedule) prune(ctx context.Context, storage backup.Storage, newest string) error {
	if s.cfg.Retain == 0 {
		return nil
	}
	lineageSuffix := newest[strings.LastIndexByte(newest, '-'):]
	files, err := storage.Find(ctx, lineageSuffix, false /* recursive */)
	if err != nil {
		return err
	}
	var older []string
	for _, f := range files {
		if namePattern.MatchString(f.Name) && f.Name < newest {
			older = append(older, f.Name)
		}
	}
	slices.Sort(older)
	var lastErr error
	excess := max(0, len(older)+1-s.cfg.Retain) // newest also counts toward Retain
	for _, name := range older[:excess] {
		if err := storage.Remove(ctx, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			lastErr = fmt.Errorf("%s: %w", name, err) // continue, so that one undeletable file does not block pruning
		}
	}
	return lastErr
}
