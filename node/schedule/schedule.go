package schedule

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/archive"
	"holdfast/node/backup"
	"holdfast/node/health"
	"holdfast/node/internal/replica"
)

const (
	// MinInterval is the shortest allowed interval.
	MinInterval = time.Second
	// maxRetryPause is the pause after a failure, unless the interval is shorter.
	maxRetryPause = time.Minute
	// minGrace and maxGrace bound how late a snapshot may be before it is reported as overdue. Between them, the grace
	// period is one interval.
	minGrace, maxGrace = 5 * time.Second, time.Hour
	// attemptTimeout bounds one attempt, so that a slow attempt cannot block later ones.
	attemptTimeout = time.Hour
	// minEvictionWarning is the minimum time for which an early deletion is reported. Otherwise it is two intervals.
	minEvictionWarning = time.Minute
	// undoPeriod is how long a snapshot that was saved before a restore is safe from deletion.
	undoPeriod = 24 * time.Hour

	// Suffix is the file name extension of snapshots.
	Suffix = ".snap"
	// TimeLayout is the format of the time in a file name.
	TimeLayout = "20060102T150405.000Z"
	// BeforeRestorePrefix replaces scheduledPrefix in the name of a snapshot that was saved before a restore.
	BeforeRestorePrefix = "before-restore-"
	scheduledPrefix     = "holdfast-"

	// MaxListed is the maximum number of snapshots of one lineage that [Schedule.List] returns.
	MaxListed = 500
)

// ErrNotSaved means that [Schedule.SaveNow] reached the cluster, but failed to store the snapshot.
var ErrNotSaved = errors.New("cannot save a snapshot")

// namePattern matches scheduled snapshot names, which contain the UTC time, the v3 revision, the log index and a
// prefix of the cluster's lineage. Unlike the cluster ID, the lineage changes when a cluster is re-created, so a new
// cluster never deletes its predecessor's snapshots.
var namePattern = regexp.MustCompile(
	`^(?:` + scheduledPrefix + `|` + BeforeRestorePrefix + `)(\d{8}T\d{6}\.\d{3}Z)-r(\d+)-i(\d+)-([0-9a-f]{8})\.snap$`)

// PositionOf returns the position of a scheduled snapshot, given its name. It returns the zero value for other files.
func PositionOf(name string) backup.Position {
	match := namePattern.FindStringSubmatch(name)
	if match == nil {
		return backup.Position{}
	}
	index, _ := strconv.ParseUint(match[3], 10, 64) // an index that is out of range sorts last
	return backup.Position{Lineage: match[4], Index: index}
}

// LineageName returns the abbreviation of a lineage in the names of snapshots.
func LineageName(lineage kernel.Lineage) string { return hex.EncodeToString(lineage[:4]) }

// Config configures a schedule. All fields are required.
type Config struct {
	// Location identifies the storage in messages. Open opens it with a writer ID that identifies this member, or
	// with "" if no file will be created.
	Location string
	Open     func(ctx context.Context, writer string) (backup.Storage, error)
	// Dir is the absolute path of Location, or "" if it is a bucket.
	Dir string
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
	// saving holds a token while a snapshot is saved, because a writer ID must not be used concurrently.
	saving chan struct{}
	// saveErr and pruneErr are the results of this member's last attempt, while it is the leader.
	saveErr, pruneErr atomic.Pointer[error]
	// evicted is when evict last deleted a snapshot.
	evicted atomic.Pointer[time.Time]
	// savedWithoutAuth is set if authentication is disabled in the last snapshot that this member saved.
	savedWithoutAuth atomic.Bool
	authSaveFailed   time.Time // when saveIfAuthEnabled last failed; used only by Run

	mu   sync.Mutex
	last *success // nil until this member has caught up
}

// success describes the last snapshot of any member. Both times are zero if there is none.
type success struct {
	recorded time.Time // by the wall clock of the member that saved it
	at       time.Time // by this member's monotonic clock
}

// New returns a schedule. Run starts it.
func New(cfg Config, r *replica.Replica) *Schedule {
	return &Schedule{cfg: cfg, replica: r, started: time.Now(), saving: make(chan struct{}, 1)}
}

// interval returns the longest interval of any member. A mistaken short one would soon replace all older snapshots.
func (s *Schedule) interval() time.Duration {
	interval := s.cfg.Interval
	_, _, published := s.replica.Cluster()
	for _, member := range published {
		interval = max(interval, time.Duration(member.SnapshotInterval))
	}
	return interval
}

func (s *Schedule) grace() time.Duration { return min(max(s.interval(), minGrace), maxGrace) }

// lastSuccess returns the last snapshot, and must be called only while the member is ready. A snapshot is timed by when
// this member first sees its record, so that wrong clocks neither suspend nor hasten the schedule. Only a snapshot from
// before the member's start needs the recorded time, which is ignored if it is in the future.
func (s *Schedule) lastSuccess() success {
	s.mu.Lock()
	defer s.mu.Unlock()
	recorded, inLineage := s.replica.LastSuccess(replica.ScheduledSnapshot)
	if !inLineage {
		recorded = time.Time{} // each lineage begins with a snapshot
	}
	now := time.Now()
	switch {
	case s.last == nil:
		s.last = &success{recorded: recorded}
		if age := now.Sub(recorded); !recorded.IsZero() && age > -s.grace() {
			s.last.at = now.Add(-max(age, 0))
		}
	case !recorded.Equal(s.last.recorded):
		s.last = &success{recorded: recorded, at: now}
	}
	return *s.last
}

// Warnings returns warnings about overdue snapshots, failures to delete old snapshots, and snapshots that were deleted
// early.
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
	if at := s.evicted.Load(); at != nil && time.Since(*at) < max(2*s.interval(), minEvictionWarning) {
		warnings = append(warnings, fmt.Sprintf(
			"old snapshots in %s were deleted early for lack of disk space; lower --snapshot-retain, or move --snapshot-location to a larger file system",
			s.cfg.Location))
	}
	return warnings
}

// overdueReason explains why a snapshot is overdue, or returns "" if none is.
func (s *Schedule) overdueReason(saveFailed bool) string {
	if !s.replica.Status().Ready {
		return "" // the state may be stale
	}
	last := s.lastSuccess()
	if last.at.IsZero() {
		if saveFailed || time.Since(s.started) > s.grace() {
			return "no snapshot has been saved"
		}
		return ""
	}
	// After a long downtime, the leader needs a moment to save the snapshot that is due.
	hadTime := saveFailed || time.Since(s.started) > min(s.grace(), maxRetryPause)
	if hadTime && time.Since(last.at)-s.grace() > s.interval() {
		return "the last snapshot was saved at " + last.recorded.Format(time.RFC3339)
	}
	return ""
}

// Run saves snapshots as they become due while this member is the leader. On any member, it deletes old snapshots
// when the log needs their disk space. It returns when ctx is done.
func (s *Schedule) Run(ctx context.Context) {
	tick := time.NewTicker(MinInterval / 4)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.saveIfAuthEnabled(ctx)
			s.onTick(ctx)
		case <-s.replica.Disk().Short():
			s.evictForLog(ctx)
		}
	}
}

// saveIfAuthEnabled saves an additional snapshot if authentication was enabled after this member's last one. The first
// snapshot of a new cluster precedes its users, and a cluster that is restored from it would be open to every client.
func (s *Schedule) saveIfAuthEnabled(ctx context.Context) {
	if !s.savedWithoutAuth.Load() || !s.replica.Access().Enabled || time.Since(s.authSaveFailed) < maxRetryPause {
		return
	}
	if _, err := s.SaveNow(ctx, false /* beforeRestore */); err != nil && ctx.Err() == nil {
		s.authSaveFailed = time.Now()
		s.cfg.Log.WarnRecurring("the latest snapshot has authentication disabled, and another will be attempted", err)
	}
}

// onTick saves a snapshot if this member is the leader and one is due, and records the result for Warnings.
func (s *Schedule) onTick(ctx context.Context) {
	status := s.replica.Status()
	var last success
	if status.Ready {
		last = s.lastSuccess() // also on a follower, which may become the leader
	}
	if status.LeaderID != status.ID || !status.Ready {
		// Only the leader saves snapshots, so this member's earlier failures no longer matter.
		s.saveErr.Store(nil)
		s.pruneErr.Store(nil)
		return
	}
	if time.Now().Before(s.notBefore) || time.Since(last.at) < s.interval() {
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
	s.postpone(min(s.interval(), maxRetryPause))
}

// postpone postpones the next attempt by at least d from now.
func (s *Schedule) postpone(d time.Duration) {
	if until := time.Now().Add(d); until.After(s.notBefore) {
		s.notBefore = until
	}
}

// saveIfDue saves a snapshot if one is still due after a linearizable read, which ensures that a new leader sees its
// predecessor's last success.
func (s *Schedule) saveIfDue(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	view, err := s.replica.Linearizable(ctx)
	if err != nil {
		return err
	}
	if time.Since(s.lastSuccess().at) < s.interval() {
		return nil
	}

	began := time.Now()
	saved, err := s.save(ctx, view.AppliedIndex, false /* beforeRestore */)
	if err != nil {
		return err
	}
	// Wait a full interval even if RecordSuccess fails, so that rapid retries do not displace the older snapshots.
	s.postpone(s.interval() - time.Since(began))
	if err := s.prune(ctx, saved); err != nil {
		s.pruneErr.Store(&err)
	} else {
		s.pruneErr.Store(nil)
	}
	if err := s.replica.RecordSuccess(ctx, replica.ScheduledSnapshot, saved.Time); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = &success{recorded: saved.Time, at: began}
	return nil
}

// SaveNow saves a snapshot with all acknowledged writes, even if this member is not the leader. It does not postpone
// the next scheduled snapshot, and leaves the deletion of old snapshots to it. A snapshot that is saved with
// beforeRestore set does not count toward the retention; see expendable.
func (s *Schedule) SaveNow(ctx context.Context, beforeRestore bool) (replica.SavedSnapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	view, err := s.replica.Linearizable(ctx)
	if err != nil {
		return replica.SavedSnapshot{}, err
	}
	saved, err := s.save(ctx, view.AppliedIndex, beforeRestore)
	if err != nil {
		return replica.SavedSnapshot{}, fmt.Errorf("%w to %s: %w", ErrNotSaved, s.cfg.Location, err)
	}
	return saved, nil
}

// save writes and verifies a snapshot that includes a log index.
func (s *Schedule) save(ctx context.Context, index kernel.LogIndex, beforeRestore bool) (saved replica.SavedSnapshot, err error) {
	prefix := scheduledPrefix
	if beforeRestore {
		prefix = BeforeRestorePrefix
	}
	select {
	case s.saving <- struct{}{}:
		defer func() { <-s.saving }()
	case <-ctx.Done():
		return saved, context.Cause(ctx)
	}
	status := s.replica.Status()
	storage, err := s.cfg.Open(ctx, fmt.Sprintf("snapshot-%x", status.ID))
	if err != nil {
		return saved, err
	}
	defer func() { err = errors.Join(err, storage.Close()) }()

	// The older snapshots may be needed now, so this one must not cause a shortage that deletes them, or take the space
	// of the upload.
	if disk := s.replica.Disk(); beforeRestore && s.cfg.Dir != "" && disk.Fits(s.cfg.Dir, 0) == nil {
		if err := disk.Fits(s.cfg.Dir, 2*int64(s.replica.SnapshotBytes())); err != nil {
			return saved, err
		}
	}
	state, err := s.replica.ExportSnapshot(index)
	if err != nil {
		return saved, err
	}
	meta := archive.NewMeta(state.Snapshot, state.Term, status.ClusterID, time.Now())
	revision := state.V3().Keys.Revision()
	name := fmt.Sprintf("%s%s-r%d-i%d-%s%s", prefix, meta.Time.Format(TimeLayout), revision, meta.Index, s.lineage(), Suffix)
	write := func(w io.Writer) error { return archive.Write(w, state.Snapshot, meta, ctx.Done()) }
	err = s.create(ctx, storage, name, write)
	if errors.Is(err, replica.ErrNoSpace) && !beforeRestore && s.evictFor(ctx, write) {
		err = s.createInDir(ctx, storage, name, write, 0 /* evictFor has accounted for the earlier snapshots */)
	}
	if err != nil {
		return saved, err
	}
	size, err := verify(ctx, storage, name)
	if err != nil {
		return saved, errors.Join(fmt.Errorf("verify %s: %w", name, err), storage.Remove(ctx, name))
	}
	if !beforeRestore {
		s.savedWithoutAuth.Store(!state.Snapshot.Access().Enabled)
	}
	s.cfg.Log.Infof("saved and verified snapshot %s (revision %d) in %s", name, revision, s.cfg.Location)
	return s.describe(backup.File{Name: name, Size: size})
}

// create writes a file. The error wraps replica.ErrNoSpace if a directory has too little disk space.
func (s *Schedule) create(ctx context.Context, storage backup.Storage, name string, write func(io.Writer) error) error {
	if s.cfg.Dir == "" {
		return storage.Create(ctx, name, write)
	}
	earlier, err := s.findOwn(ctx, storage)
	if err != nil {
		s.cfg.Log.WarnRecurring("cannot list the snapshots in "+s.cfg.Location, err) // which must not prevent a new one
	}
	if s.retention() >= health.RetainAll && len(earlier) > 0 {
		likelyBytes := earlier[len(earlier)-1].Bytes
		if err := s.replica.Disk().FitsPermanent(s.cfg.Dir, likelyBytes, totalBytes(earlier)); err != nil {
			return err
		}
	}
	return s.createInDir(ctx, storage, name, write, totalBytes(earlier))
}

// createInDir writes a file within the disk space that a backup may use, given the size of the earlier ones.
func (s *Schedule) createInDir(ctx context.Context, storage backup.Storage, name string, write func(io.Writer) error, earlierBytes int64) error {
	space := s.replica.Disk().BeginBackup(s.cfg.Dir, func() int64 { return earlierBytes })
	defer space.Release()
	err := storage.Create(ctx, name, func(w io.Writer) error { return write(space.Writer(w)) })
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("%w: %w; delete files on that file system, such as the snapshots of other lineages (see holdfast snapshot list), or enlarge it",
			replica.ErrNoSpace, err)
	}
	return err
}

// verify reads a snapshot back, so that a corrupt snapshot never displaces a good one. It returns the size in bytes.
func verify(ctx context.Context, storage backup.Storage, name string) (int64, error) {
	f, err := storage.Open(ctx, name)
	if err != nil {
		return 0, err
	}
	counter := &io.LimitedReader{R: f, N: math.MaxInt64}
	_, _, err = archive.Verify(counter)
	return math.MaxInt64 - counter.N, errors.Join(err, f.Close())
}

func (s *Schedule) lineage() string { return LineageName(s.replica.Identity().Lineage) }

// describe parses the name of a snapshot, which avoids reading the file.
func (s *Schedule) describe(f backup.File) (replica.SavedSnapshot, error) {
	match := namePattern.FindStringSubmatch(f.Name)
	if match == nil {
		return replica.SavedSnapshot{}, fmt.Errorf("%s is not a scheduled snapshot", f.Name)
	}
	taken, timeErr := time.Parse(TimeLayout, match[1])
	revision, revisionErr := strconv.ParseInt(match[2], 10, 64)
	return replica.SavedSnapshot{
		File:          strings.TrimRight(cmp.Or(s.cfg.Dir, s.cfg.Location), "/") + "/" + f.Name,
		InBucket:      s.cfg.Dir == "",
		Lineage:       match[4],
		Time:          taken,
		Index:         kernel.LogIndex(PositionOf(f.Name).Index),
		Revision:      revision,
		Bytes:         f.Size,
		BeforeRestore: strings.HasPrefix(f.Name, BeforeRestorePrefix),
	}, errors.Join(timeErr, revisionErr)
}

// find returns the snapshots that match a filter, oldest first within each lineage. It ignores all other files.
func (s *Schedule) find(
	ctx context.Context, storage backup.Storage, filter replica.SnapshotFilter,
) (found []replica.SavedSnapshot, _ error) {
	files, err := backup.FindAll(ctx, storage, Suffix, false /* recursive */)
	if err != nil {
		return nil, err
	}
	for _, f := range files {
		if saved, err := s.describe(f); err == nil && filter.Matches(saved) {
			found = append(found, saved)
		}
	}
	slices.SortFunc(found, replica.SavedSnapshot.Compare)
	return found, nil
}

// findOwn returns the snapshots of the current lineage, oldest first. No others are ever deleted.
func (s *Schedule) findOwn(ctx context.Context, storage backup.Storage) ([]replica.SavedSnapshot, error) {
	return s.find(ctx, storage, replica.SnapshotFilter{Lineages: []string{s.lineage()}, WithBeforeRestore: true})
}

// List returns the newest MaxListed snapshots of each lineage that match a filter, in no particular order.
func (s *Schedule) List(ctx context.Context, filter replica.SnapshotFilter) ([]replica.SavedSnapshot, error) {
	storage, err := s.cfg.Open(ctx, "")
	if s.cfg.Dir != "" && errors.Is(err, fs.ErrNotExist) {
		return nil, nil // the first snapshot creates the directory
	}
	if err != nil {
		return nil, err
	}
	found, err := s.find(ctx, storage, filter)
	var listed []replica.SavedSnapshot
	counts := map[string]int{}
	for _, saved := range slices.Backward(found) {
		counts[saved.Lineage]++
		if counts[saved.Lineage] <= MaxListed {
			listed = append(listed, saved)
		}
	}
	return listed, errors.Join(err, storage.Close())
}
