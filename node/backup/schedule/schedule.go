package schedule

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/archive"
	"holdfast/node/backup/replay"
	"holdfast/node/health"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/wait"

	"golang.org/x/sync/semaphore"
)

const (
	// MinInterval is the shortest allowed interval.
	MinInterval = time.Second
	// maxRetryPause is the pause after a failure, unless the interval is shorter. It is also the time between two checks for
	// deleted files.
	maxRetryPause = time.Minute
	// minGrace and maxGrace bound how late a snapshot may be before it is reported as overdue. Between them, the grace
	// period is one interval.
	minGrace, maxGrace = 5 * time.Second, time.Hour
	// attemptTimeout bounds one attempt, so that a slow attempt cannot block later ones.
	attemptTimeout = time.Hour
	// maxNames bounds the names that are tried for one snapshot, in case the location reports every name as taken.
	maxNames = 10
	// minEvictionWarning is the minimum time for which an early deletion is reported. Otherwise it is two intervals.
	minEvictionWarning = time.Minute
	// undoPeriod is how long a snapshot that was saved before a restore is safe from deletion.
	undoPeriod = 24 * time.Hour

	// basePause is the minimum time between two extra bases, unless the interval is shorter.
	basePause = 5 * time.Minute
	// maxListings bounds the listings for clients, which a hung file system can block forever.
	maxListings = 16
	// tickInterval is the time between two checks for work.
	tickInterval = MinInterval / 4

	// MaxListed is the maximum number of snapshots or ranges of one lineage that [Schedule.List] returns.
	MaxListed = 500
)

// ErrNotSaved means that [Schedule.SaveNow] reached the cluster, but failed to store the snapshot.
var ErrNotSaved = errors.New("cannot save a snapshot")

// Config configures a schedule. All fields but Keys are required.
type Config struct {
	// Location identifies the storage in messages. Open opens it with a writer ID that identifies this member, or
	// with "" if no file will be created.
	Location string
	Open     func(ctx context.Context, writer string) (backup.Storage, error)
	// Keys returns the keys that encrypt the files, or is nil if they are not encrypted. It is called for each snapshot and
	// upload, possibly concurrently, so that a rotation needs no restart.
	Keys func() (replay.Keys, error)
	// Dir is the absolute path of Location, or "" if it is a bucket.
	Dir string
	// Interval is the time between two snapshots, at least MinInterval.
	Interval time.Duration
	// Retain is the number of snapshots to keep, and the number of intervals for which each is kept. 0 keeps all.
	Retain int
	// LogInterval is the time between two uploads of the log, at least MinInterval. 0 turns them off.
	LogInterval time.Duration
	// Build identifies this program in the log files. The node sets it.
	Build string
	Log   *logs.Logger
}

// PublishedLocation returns the text by which members compare their locations, in at most kernel.MaxNameBytes. All directories
// are equal, because a path does not show whether the members share it.
func (c *Config) PublishedLocation() string {
	if c.Dir != "" {
		return "a directory"
	}
	scheme, rest, _ := strings.Cut(c.Location, "://")
	url := strings.ToLower(scheme) + "://" + strings.TrimRight(rest, "/")
	if len(url) > kernel.MaxNameBytes {
		return fmt.Sprintf("%.50s... with SHA-256 %.8x", url, sha256.Sum256([]byte(url)))
	}
	return url
}

// Schedule runs the backups of one member. It is safe for concurrent use.
type Schedule struct {
	cfg      Config
	replica  *replica.Replica
	uploader *uploader
	started  time.Time
	// notBefore and retryAt are the earliest times of the next attempt after a success and after a failure. Only Run uses them.
	notBefore, retryAt time.Time
	// saving is the lock. It is held while a snapshot is saved, because a writer ID must not be used concurrently.
	saving   chan struct{}
	listings *semaphore.Weighted
	// saveErr and pruneErr are the results of this member's last attempt, while it is the leader.
	saveErr, pruneErr atomic.Pointer[error]
	// baseErr is the error of an extra base, until any snapshot is saved.
	baseErr atomic.Pointer[error]
	// accessErr is the reason why this member could not continue the backup; see monitorAccess.
	accessErr atomic.Pointer[error]
	// accessInDoubt makes monitorAccess check before that is due.
	accessInDoubt atomic.Bool
	// newest is nil on a follower, and until a new leader has listed or saved a snapshot.
	newest atomic.Pointer[newestSnapshot]
	// evicted is when evict last deleted a file.
	evicted atomic.Pointer[time.Time]
	// evictedLog is the last index in any log file that evict has deleted. Those entries are not uploaded again.
	evictedLog atomic.Uint64
	// firstLogged is the first index of the log files that prune has last kept, or 0.
	firstLogged atomic.Uint64
	// foundAhead is set once this process has found the location to be ahead of the cluster, and checked once it has found
	// the opposite, as long as its keys match the files.
	foundAhead, checked atomic.Bool

	baseNotBefore time.Time // used only by saveBaseIfNeeded
	// undeletable is an expired log file that an append-only location has kept, if any. Only pruneLog uses it.
	undeletable file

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
	s := &Schedule{
		cfg:      cfg,
		replica:  r,
		started:  time.Now(),
		saving:   make(chan struct{}, 1),
		listings: semaphore.NewWeighted(maxListings),
	}
	s.uploader = newUploader(s)
	return s
}

func (s *Schedule) isLeader() bool {
	status := s.replica.Status()
	return status.Ready && status.LeaderID == status.ID
}

// LogStatus returns the status of the continuous backup, without contacting the location. ok is false unless this member is
// the leader and uploads the log.
func (s *Schedule) LogStatus() (_ LogStatus, ok bool) { return s.uploader.status() }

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
	recorded, inLineage := ScheduledSnapshot.LastSuccess(s.replica)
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

// Warnings returns warnings about overdue snapshots and uploads, failures to delete old files, files that were deleted
// early, and this member's access to the location. If the backup has stopped, that is the only warning.
func (s *Schedule) Warnings() (warnings []string) {
	if s.Stopped() {
		return []string{s.stopWarning()}
	}
	saveErr := s.saveErr.Load()
	if reason := s.overdueReason(saveErr != nil); reason != "" {
		warnings = append(warnings, "scheduled snapshots are overdue: "+reason)
		// A failed attempt is reported only once a snapshot is overdue.
		if saveErr != nil {
			warnings = append(warnings, fmt.Sprintf("%s %s: %.500v", health.SnapshotFailed, s.cfg.Location, *saveErr))
		}
	}
	if err := s.pruneErr.Load(); err != nil {
		warnings = append(warnings, fmt.Sprintf("failed to delete old snapshots in %s: %.500v", s.cfg.Location, *err))
	}
	if at := s.evicted.Load(); at != nil && time.Since(*at) < max(2*s.interval(), minEvictionWarning) {
		warnings = append(warnings, fmt.Sprintf(
			"old snapshots in %s, or their log files, were deleted early for lack of disk space; lower --snapshot-retain, or move --snapshot-location to a larger file system",
			s.cfg.Location))
	}
	warnings = append(warnings, s.uploader.warnings()...)
	if slices.ContainsFunc(warnings, health.IsBackupFailure) {
		return warnings // the access check would repeat the cause
	}
	return append(warnings, s.accessWarnings()...)
}

// overdueReason explains why a snapshot is overdue, or returns "" if none is.
func (s *Schedule) overdueReason(saveFailed bool) string {
	if !s.replica.Status().Ready {
		return "" // the state may be stale
	}
	if s.isSnapshotLost() {
		return "the newest snapshot is missing from " + s.cfg.Location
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

// Run saves snapshots and uploads the log while this member is the leader. On any member, it checks the access to the location,
// and deletes old files when the Raft log needs their disk space. It returns when ctx is done.
func (s *Schedule) Run(ctx context.Context) {
	go s.monitorAccess(ctx)
	go s.monitorSnapshots(ctx)
	if s.cfg.LogInterval > 0 {
		go s.uploader.run(ctx)
	}
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.recordStop(ctx)
			s.onTick(ctx)
			s.saveBaseIfNeeded(ctx)
		case <-s.replica.Disk().Short():
			s.evictForLog(ctx)
		case <-s.uploader.usedDir:
			s.onTick(ctx)           // a snapshot that is due also serves as a base
			s.saveBaseIfNeeded(ctx) // a deletion would postpone this until the next upload
			s.evictForOthers(ctx)
		}
	}
}

// AwaitLastUpload waits a short time for the upload that a leader attempts once the context of Run is done.
func (s *Schedule) AwaitLastUpload() {
	if s.cfg.LogInterval > 0 {
		s.uploader.await()
	}
}

// saveBaseIfNeeded saves an extra snapshot if no base leads to the newest log files. It also does so when the feature level
// has risen, so that recent states do not depend on how an earlier release applied its entries.
func (s *Schedule) saveBaseIfNeeded(ctx context.Context) {
	if _, uploading := s.LogStatus(); !uploading {
		return
	}
	needed := s.uploader.needsBase() || s.replica.FeatureLevel() > s.savedLevel()
	if !needed || time.Now().Before(s.baseNotBefore) {
		return
	}
	attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	pause := maxRetryPause
	if _, err := s.save(attempt, s.replica.Status().Applied, replay.ExtraBase); err == nil {
		pause = basePause
	} else if ctx.Err() == nil && !s.Stopped() {
		s.baseErr.Store(&err)
		s.cfg.Log.WarnRecurring("the snapshot that resumes the backup in "+s.cfg.Location+" failed and will be retried", err)
	}
	s.baseNotBefore = time.Now().Add(min(s.interval(), pause))
}

// savedLevel returns the value of kernel.LabelSnapshotLevel. The first level needs no label.
func (s *Schedule) savedLevel() int {
	level, err := strconv.Atoi(s.replica.Applied().Label(0, kernel.LabelSnapshotLevel))
	if err != nil {
		return 1
	}
	return level
}

// recordLevel raises kernel.LabelSnapshotLevel. A failure costs only another base, so it does not fail the snapshot.
func (s *Schedule) recordLevel(ctx context.Context, level int) {
	if level <= s.savedLevel() {
		return
	}
	if err := setLabel(ctx, s.replica, kernel.LabelSnapshotLevel, strconv.Itoa(level)); err != nil {
		s.cfg.Log.InfoRecurring("cannot record the feature level of a snapshot", err)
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
		s.newest.Store(nil)
		return
	}
	// The pause after a success does not apply once that snapshot is lost.
	if s.Stopped() || time.Now().Before(s.retryAt) || time.Now().Before(s.notBefore) && !s.isSnapshotLost() {
		return
	}
	// Without an uploader to list the location, a clone could overtake it before a snapshot is due.
	needsCheck := s.cfg.LogInterval == 0 && !s.checked.Load()
	if !needsCheck && !s.isDue(last) {
		return
	}

	err := s.saveIfDue(ctx)
	if err == nil {
		s.saveErr.Store(nil)
		return
	}
	if ctx.Err() != nil || s.Stopped() {
		return // there will be no retry
	}
	s.saveErr.Store(&err)
	s.cfg.Log.WarnRecurring("scheduled snapshot to "+s.cfg.Location+" failed and will be retried", err)
	s.retryAt = time.Now().Add(min(s.interval(), maxRetryPause))
}

// isDue reports whether a scheduled snapshot is due.
func (s *Schedule) isDue(last success) bool {
	return time.Since(last.at) >= s.interval() || s.isSnapshotLost()
}

// saveIfDue saves a snapshot if one is still due after a linearizable read, which ensures that a new leader sees its
// predecessor's last success. Otherwise, it only calls checkOnce.
func (s *Schedule) saveIfDue(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	view, err := s.replica.Linearizable(ctx)
	if err != nil {
		return err
	}
	if !s.isDue(s.lastSuccess()) {
		return s.checkOnce(ctx)
	}

	began := time.Now()
	saved, err := s.save(ctx, view.AppliedIndex, replay.Regular)
	if err != nil {
		return err
	}
	// Wait a full interval even if RecordSuccess fails, so that rapid retries do not displace the older snapshots.
	s.notBefore = began.Add(s.interval())
	err = ScheduledSnapshot.RecordSuccess(ctx, s.replica, saved.Time)
	if err == nil {
		s.mu.Lock()
		s.last = &success{recorded: saved.Time, at: began}
		s.mu.Unlock()
	}
	// Pruning comes last, because deleting thousands of log files can take long.
	if err := s.withStorage(ctx, func(storage backup.Storage) error { return s.prune(ctx, storage, saved) }); err != nil {
		s.pruneErr.Store(&err)
	} else {
		s.pruneErr.Store(nil)
	}
	return err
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
	kind := replay.Regular
	if beforeRestore {
		kind = replay.BeforeRestore
	}
	saved, err := s.save(ctx, view.AppliedIndex, kind)
	if err != nil {
		return replica.SavedSnapshot{}, fmt.Errorf("%w to %s: %w", ErrNotSaved, s.cfg.Location, err)
	}
	return s.describe(saved), nil
}

// lock acquires s.saving, unless ctx is done first.
func (s *Schedule) lock(ctx context.Context) error {
	select {
	case s.saving <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *Schedule) unlock() { <-s.saving }

// open opens the location with the keys. It must be the only caller of Config.Open, so that no file escapes encryption.
func (s *Schedule) open(ctx context.Context, writer string) (backup.Storage, error) {
	storage, err := s.cfg.Open(ctx, writer)
	if err != nil {
		return nil, err
	}
	return replay.WithKeys(storage, s.keys), nil
}

// withStorage opens the location for a function that creates no file.
func (s *Schedule) withStorage(ctx context.Context, use func(backup.Storage) error) error {
	storage, err := s.open(ctx, "" /* writer */)
	if err != nil {
		return err
	}
	return errors.Join(use(storage), storage.Close())
}

// save writes and verifies a snapshot that includes a log index.
//
// Snapshots of the same index and millisecond have the same name, so save retries with a later timestamp. The existing file
// cannot be reused, because its writer may not have synced it yet, and removes it if the verification fails.
func (s *Schedule) save(ctx context.Context, index kernel.LogIndex, kind replay.Kind) (replay.Snapshot, error) {
	if err := s.lock(ctx); err != nil {
		return replay.Snapshot{}, err
	}
	defer s.unlock()
	for attempt := 1; ; attempt++ {
		saved, err := s.saveOnce(ctx, index, kind)
		if !errors.Is(err, fs.ErrExist) || attempt == maxNames || !wait.Sleep(ctx, time.Millisecond) {
			return saved, err
		}
	}
}

// saveOnce is one attempt of save, under a name with the current time. The caller must hold the lock.
func (s *Schedule) saveOnce(ctx context.Context, index kernel.LogIndex, kind replay.Kind) (saved replay.Snapshot, err error) {
	found, err := s.checkLocation(ctx)
	if err != nil {
		return saved, err
	}
	status := s.replica.Status()
	storage, err := s.open(ctx, fmt.Sprintf("snapshot-%x", status.ID))
	if err != nil {
		return saved, err
	}
	defer func() { err = errors.Join(err, storage.Close()) }()
	if err := s.fitsExtraSnapshot(kind); err != nil {
		return saved, err
	}
	held, release := s.replica.HoldState(ctx)
	defer release()
	level := s.replica.FeatureLevel() // read first, so that the snapshot is at least as new
	// Index 0 would accept entries that are not committed.
	state, err := s.replica.ExportSnapshot(max(index, 1))
	if err != nil {
		return saved, err
	}
	meta := archive.NewMeta(state.Snapshot, state.Term, status.ClusterID, time.Now())
	saved = replay.Snapshot{
		Point:   replay.Point{Index: meta.Index, Revision: state.V3().Keys.Revision(), Time: meta.Time},
		Kind:    kind,
		Lineage: s.lineage(),
	}
	name := saved.Name()
	defer s.uploader.refresh() // also after an error, because the uploader may have listed a file that is removed again
	write := func(w io.Writer) error { return archive.Write(w, state.Snapshot, meta, held.Done()) }
	if err := s.create(held, storage, found, saved, write); err != nil {
		return saved, backup.WithCause(held, err)
	}
	release()
	if saved.Bytes, err = verify(ctx, storage, saved); err != nil {
		return saved, errors.Join(err, storage.Remove(ctx, name))
	}
	s.baseErr.Store(nil)
	s.newest.Store(&newestSnapshot{index: saved.Index})
	s.cfg.Log.Infof("saved and verified snapshot %s (revision %d) in %s", name, saved.Revision, s.cfg.Location)
	s.recordLevel(ctx, level)
	return saved, nil
}

// extraSnapshotBytes returns the disk space for a snapshot, and for the upload of a restore that may follow.
func (s *Schedule) extraSnapshotBytes() int64 { return 2 * int64(s.replica.SnapshotBytes()) }

// fitsExtraSnapshot returns an error that wraps replica.ErrNoSpace if a snapshot that is not a regular one would cause a
// shortage on the member's disk, which would delete the older snapshots.
func (s *Schedule) fitsExtraSnapshot(kind replay.Kind) error {
	disk := s.replica.Disk()
	switch {
	case kind == replay.Regular || s.cfg.Dir == "":
		return nil
	case kind == replay.BeforeRestore && disk.Fits(s.cfg.Dir, 0) != nil:
		return nil // the disk is short already
	}
	return disk.Fits(s.cfg.Dir, s.extraSnapshotBytes())
}

// create adds a snapshot to the files that were found. The error wraps replica.ErrNoSpace if a directory has too little disk
// space, even after evictFor.
func (s *Schedule) create(
	ctx context.Context, storage backup.Storage, found *replay.Lineage, snapshot replay.Snapshot, write func(io.Writer) error,
) error {
	name := snapshot.Name()
	if s.cfg.Dir == "" {
		return storage.Create(ctx, name, write)
	}
	earlier := snapshotFiles(found.Snapshots)
	if s.retention() >= health.RetainAll && len(earlier) > 0 {
		likelyBytes := earlier[len(earlier)-1].bytes
		logBytes := totalBytes(allLogFiles(found)) // which count as free, because they can be evicted
		if err := s.replica.Disk().FitsPermanent(s.cfg.Dir, likelyBytes-logBytes, totalBytes(earlier)+logBytes); err != nil {
			return err
		}
	}
	err := s.createInDir(ctx, storage, name, write, totalBytes(earlier))
	if errors.Is(err, replica.ErrNoSpace) && s.evictFor(ctx, snapshot.Kind, write) {
		err = s.createInDir(ctx, storage, name, write, 0 /* evictFor has accounted for the earlier snapshots */)
	}
	return err
}

// createInDir writes a file within the disk space that a backup may use, given the size of the earlier ones.
func (s *Schedule) createInDir(ctx context.Context, storage backup.Storage, name string, write func(io.Writer) error, earlierBytes int64) error {
	space := s.replica.Disk().BeginBackup(s.cfg.Dir, func() int64 { return earlierBytes })
	defer space.Release()
	err := storage.Create(ctx, name, func(w io.Writer) error { return write(space.Writer(w)) })
	if errors.Is(err, syscall.ENOSPC) {
		return noSpaceError(err)
	}
	return err
}

// noSpaceError wraps the error of a full file system in replica.ErrNoSpace.
func noSpaceError(err error) error {
	return fmt.Errorf("%w: %w; delete files on that file system, such as the snapshots of other lineages (see holdfast snapshot list), or enlarge it",
		replica.ErrNoSpace, err)
}

// verify reads a snapshot back, so that a corrupt snapshot never displaces a good one. It returns the size in bytes,
// without the overhead of encryption.
func verify(ctx context.Context, storage backup.Storage, snapshot replay.Snapshot) (int64, error) {
	f, err := storage.Open(ctx, snapshot.Name())
	if err != nil {
		return 0, fmt.Errorf("verify %s: %w", snapshot.Name(), err)
	}
	counter := &io.LimitedReader{R: f, N: math.MaxInt64}
	meta, _, err := archive.Verify(counter)
	if err == nil && meta.Index != snapshot.Index {
		err = fmt.Errorf("%w: it holds log index %d", replay.ErrDamaged, meta.Index)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return 0, fmt.Errorf("verify %s: %w", snapshot.Name(), err)
	}
	return math.MaxInt64 - counter.N, nil
}

func (s *Schedule) lineage() string { return replay.LineageName(s.replica.Identity().Lineage) }

// path returns the absolute path or the URL of a file.
func (s *Schedule) path(name string) string {
	return strings.TrimRight(cmp.Or(s.cfg.Dir, s.cfg.Location), "/") + "/" + name
}

func (s *Schedule) describe(saved replay.Snapshot) replica.SavedSnapshot {
	return replica.SavedSnapshot{
		File:     s.path(saved.Name()),
		InBucket: s.cfg.Dir == "",
		Lineage:  saved.Lineage,
		Time:     saved.Time,
		Index:    saved.Index,
		Revision: saved.Revision,
		Bytes:    saved.Bytes,
	}
}

// catalog lists the location. It returns when ctx is done, even if a system call does not.
func (s *Schedule) catalog(ctx context.Context, list func(context.Context, backup.Storage) (replay.Catalog, error)) (replay.Catalog, error) {
	if err := s.listings.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	var catalog replay.Catalog
	done := make(chan error, 1)
	go func() {
		defer s.listings.Release(1)
		done <- s.withStorage(ctx, func(storage backup.Storage) (err error) {
			catalog, err = list(ctx, storage)
			return err
		})
	}()
	select {
	case <-ctx.Done():
		return nil, fmt.Errorf("%s has not responded: %w", s.cfg.Location, context.Cause(ctx))
	case err := <-done:
		if s.cfg.Dir != "" && errors.Is(err, fs.ErrNotExist) {
			return nil, nil // the first snapshot creates the directory
		}
		return catalog, err
	}
}

// List lists the location. The result has the newest MaxListed snapshots or ranges of each lineage.
func (s *Schedule) List(ctx context.Context, q replica.ListingQuery) (replica.Listing, error) {
	listing := replica.Listing{Location: cmp.Or(s.cfg.Dir, s.cfg.Location), InBucket: s.cfg.Dir == ""}
	if q.WithLog {
		catalog, err := s.catalog(ctx, replay.List)
		for _, l := range catalog {
			ranges := l.Ranges()
			for i := range ranges {
				ranges[i].AwaitsLog = ranges[i].AwaitsLog && s.cfg.LogInterval > 0
			}
			listing.Lineages = append(listing.Lineages, replica.ListedLineage{
				Backup:  replay.Summarize(l.Name, ranges, l.End(), MaxListed),
				Nearest: l.Nearest(q.Target),
			})
		}
		return listing, err
	}
	keys, _ := s.keys() // a listing needs none, and monitorAccess reports the error
	listing.Keys = keys.IDs()
	if err := s.accessErr.Load(); err != nil {
		listing.WrongKeys = errors.Is(*err, ErrKeys)
	}
	catalog, err := s.catalog(ctx, replay.ListSnapshots)
	for _, l := range catalog {
		for _, snapshot := range l.Snapshots[max(len(l.Snapshots)-MaxListed, 0):] {
			listing.Snapshots = append(listing.Snapshots, s.describe(snapshot))
		}
	}
	return listing, err
}
