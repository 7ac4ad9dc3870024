package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"syscall"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/health"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/wait"
)

const (
	// overdueIntervals is the number of log intervals after which the lag is reported.
	overdueIntervals = 6
	// earlyUploadDivisor gives the fraction of the retained Raft log that is uploaded without waiting for the interval.
	earlyUploadDivisor = 4
	// stopTimeout bounds the last upload of a member that is stopping.
	stopTimeout = 2 * time.Second
)

// LogStatus describes the continuous backup of the current lineage.
type LogStatus struct {
	// Ranges is what can be recovered, according to the leader's last listing and its later uploads. It is empty until a new
	// leader has listed the location, and omits the older part of a bucket until that has been listed too.
	Ranges []replay.Range
	// End is the last applied entry at the time of the last attempt, if it follows a gap and has no base yet. Otherwise it is zero.
	End replay.Point
	// Lag is the time since every applied entry was last recoverable, or since this member became the leader if that is
	// shorter. It stays near or below the log interval, even on an idle cluster.
	Lag time.Duration
	// CaughtUp reports whether every applied entry has been recoverable at some time since this member became the leader.
	// Until then, Lag is only a lower bound.
	CaughtUp bool
}

// uploader copies the applied entries to the location while its member is the leader.
//
// The location is the only record of what has been uploaded. The uploader lists its recent files when it starts, after an error,
// after each snapshot and when a file is missing. It needs no fencing, because files of applied entries agree wherever they overlap.
type uploader struct {
	schedule *Schedule
	wake     chan struct{}
	done     chan struct{}
	// usedDir is signaled after each attempt to upload to a directory.
	usedDir chan struct{}

	// These fields are used only by run.
	storage   backup.Storage  // nil if it is closed
	end       kernel.LogIndex // the index after which the next file begins, or 0 if the location must be listed
	attempted kernel.LogIndex // the applied index before the last attempt
	keys      replay.Keys     // the keys at the last attempt
	lastFile  string          // the file that was uploaded or listed last, if any
	// firstLog is the first log file after the newest snapshot, if any, and firstLogSeen is the time of its last check.
	firstLog     string
	firstLogSeen time.Time
	// surveyed is set once the ranges include the old log files. Until then, survey may be running.
	surveyed bool
	survey   *survey

	// The remaining fields are written by run, except for changes.
	mu sync.Mutex
	// changes counts the calls of invalidate, and listed is its value before the last listing.
	changes, listed uint64
	ranges          []replay.Range
	completeAt      time.Time    // the time from which the lag is measured, or zero on a follower
	caughtUp        bool         // see LogStatus.CaughtUp
	baselessEnd     replay.Point // see LogStatus.End
	err             error        // the result of the last attempt
}

func newUploader(s *Schedule) *uploader {
	return &uploader{schedule: s, wake: make(chan struct{}, 1), done: make(chan struct{}), usedDir: make(chan struct{}, 1)}
}

// run uploads until stop is done, and then makes a last attempt. It returns early if the backup has stopped.
func (u *uploader) run(stop context.Context) {
	defer close(u.done)
	defer u.closeStorage()
	defer u.stopSurvey()
	ctx, cancel := context.WithCancel(context.WithoutCancel(stop))
	defer cancel()
	context.AfterFunc(stop, func() {
		u.await()
		cancel()
	})
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	var due time.Time
	for stopping := false; !stopping; {
		select {
		case <-stop.Done():
			stopping = true
		case <-u.wake:
			due = time.Time{}
		case <-tick.C:
		}
		if u.schedule.Stopped() {
			return
		}
		isLeader := u.schedule.isLeader()
		wasLeader := !u.completeAt.IsZero()
		if isLeader && !wasLeader {
			u.reset(time.Now())
		}
		// A former leader uploads once more, because the cluster may never elect another one.
		if isLeader != wasLeader || isLeader && (stopping || time.Now().After(due) || u.isBacklogLarge()) {
			due = time.Now().Add(u.schedule.cfg.LogInterval - tickInterval/2) // rounds to the nearest tick
			u.attempt(ctx)
		}
		if wasLeader && !isLeader {
			u.reset(time.Time{})
		}
	}
}

// await waits until run returns, for at most stopTimeout.
func (u *uploader) await() {
	select {
	case <-u.done:
	case <-time.After(stopTimeout):
	}
}

// reset discards what is known about the location, which another leader may change.
func (u *uploader) reset(leaderSince time.Time) {
	u.closeStorage()
	u.stopSurvey()
	u.surveyed = false
	u.schedule.firstLogged.Store(0)
	u.end = 0
	u.mu.Lock()
	defer u.mu.Unlock()
	u.completeAt = leaderSince
	u.caughtUp = false
	u.ranges = nil
	u.baselessEnd = replay.Point{}
	u.err = nil
}

// isBacklogLarge reports whether the log has grown so much since the last attempt that entries could be compacted before
// the next interval.
func (u *uploader) isBacklogLarge() bool {
	waiting, retained := u.schedule.replica.LogBytes(u.attempted)
	return waiting >= retained/earlyUploadDivisor
}

// attempt uploads the entries that the location is missing, and records the result.
func (u *uploader) attempt(ctx context.Context) {
	cfg := &u.schedule.cfg
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	began := time.Now()
	u.attempted = u.schedule.replica.Status().Applied
	err := u.catchUp(ctx)
	// Opening a bucket costs requests for credentials. An open directory could not be unmounted or replaced.
	if cfg.Dir != "" {
		u.closeStorage()
		defer wait.Signal(u.usedDir)
	}
	var baselessEnd replay.Point
	completeAt := u.completeAt
	problem := "log upload to " + cfg.Location + " failed and will be retried"
	switch {
	case errors.Is(err, ErrLocationAhead): // there will be no retry
	case err != nil:
		u.end = 0
		cfg.Log.WarnRecurring(problem, err)
	case len(u.ranges) == 0 || u.ranges[len(u.ranges)-1].Last.Index < u.end:
		baselessEnd = u.schedule.replica.AppliedLog().Last
	default:
		completeAt = began
		cfg.Log.Recovered(problem, "the backup in "+cfg.Location+" is up to date again")
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.err = err
	u.baselessEnd = baselessEnd
	u.completeAt = completeAt
	u.caughtUp = u.caughtUp || err == nil && baselessEnd.Index == 0
}

func (u *uploader) closeStorage() {
	if u.storage == nil {
		return
	}
	if err := u.storage.Close(); err != nil {
		u.schedule.cfg.Log.WarnRecurring("cannot close "+u.schedule.cfg.Location, err)
	}
	u.storage = nil
}

// catchUp uploads one file that ends with the last applied entry. It begins at the oldest gap that the Raft log can fill.
func (u *uploader) catchUp(ctx context.Context) error {
	s := u.schedule
	gaps, err := u.prepare(ctx)
	if err != nil {
		return err
	}
	log := s.replica.AppliedLog()
	for _, after := range gaps {
		err := u.uploadOrEvict(ctx, log, after)
		if !errors.Is(err, replica.ErrEntryUnavailable) && !errors.Is(err, replica.ErrNoSpace) {
			return err
		}
	}
	err = u.uploadOrEvict(ctx, log, u.end)
	if errors.Is(err, replica.ErrEntryUnavailable) {
		// Do not wait for a base. While a large one is saved, the entries that follow it could be compacted too.
		s.cfg.Log.WarnRecurring("the backup in "+s.cfg.Location+" has a gap, and will resume with a new snapshot", err)
		u.end = log.Last.Index
		return nil
	}
	return err
}

// uploadOrEvict is like upload, but deletes older log files if that provides the missing disk space.
func (u *uploader) uploadOrEvict(ctx context.Context, log *replica.AppliedLog, after kernel.LogIndex) error {
	err := u.upload(ctx, log, after)
	if errors.Is(err, replica.ErrNoSpace) && u.schedule.evictForUpload(ctx, after) {
		return u.upload(ctx, log, after)
	}
	return err
}

// prepare opens the storage, and returns the result of list if the location must be listed.
func (u *uploader) prepare(ctx context.Context) (gaps []kernel.LogIndex, _ error) {
	s := u.schedule
	u.mu.Lock()
	changes := u.changes
	u.mu.Unlock()
	keys, err := s.keys()
	if err != nil {
		return nil, err
	}
	mustList := u.end == 0 || u.listed != changes || !keys.Equal(u.keys)
	u.keys = keys
	if mustList {
		u.closeStorage() // the credentials may have changed
	}
	if s.cfg.Dir != "" {
		if err := s.checkOnce(ctx); err != nil { // before the writer ID is used
			return nil, err
		}
	}
	if u.storage == nil {
		storage, err := s.open(ctx, fmt.Sprintf("log-%x", s.replica.Status().ID))
		if err != nil {
			return nil, err
		}
		u.storage = storage
	}
	if mustList || u.isDirReplaced(ctx) {
		return u.list(ctx, changes)
	}
	if lost, err := u.hasLostLog(ctx); !lost {
		return nil, err
	}
	return u.list(ctx, changes)
}

// isDirReplaced reports whether a directory has lost the last file. Unlike an unreachable bucket, a directory that was
// deleted or unmounted still accepts uploads.
func (u *uploader) isDirReplaced(ctx context.Context) bool {
	if u.schedule.cfg.Dir == "" || u.lastFile == "" {
		return false
	}
	file, err := u.storage.Open(ctx, u.lastFile)
	return err != nil || file.Close() != nil
}

// list sets the end and the ranges from the location. It returns the last index before each gap that is worth filling.
func (u *uploader) list(ctx context.Context, changes uint64) (gaps []kernel.LogIndex, _ error) {
	s := u.schedule
	files, err := s.listOwn(ctx, u.storage)
	if err != nil {
		return nil, err
	}
	if err := u.dropDamagedEnd(ctx, files); err != nil {
		return nil, err
	}
	u.end = files.End().Index
	if u.end == 0 {
		u.end = s.replica.Status().Applied
	}
	u.lastFile = ""
	if n := len(files.Snapshots); n > 0 {
		u.lastFile = files.Snapshots[n-1].Name()
	}
	u.firstLog = firstLogAfterBase(files)
	u.firstLogSeen = time.Now()
	ranges, assumed := u.assess(ctx, files)
	retainedAfter := max(logStart(files.Snapshots, s.interval(), time.Now()), kernel.LogIndex(s.evictedLog.Load()))
	for _, r := range assumed {
		if retainedAfter <= r.Last.Index && r.Last.Index < u.end {
			gaps = append(gaps, r.Last.Index)
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.listed = changes
	u.ranges = ranges
	u.baselessEnd = replay.Point{} // unknown until the gaps have been filled
	return gaps, nil
}

// dropDamagedEnd removes damaged log files from the end of a listing. The writer of the last file may have failed before
// it could read the file back. It also compares the last file, because checkListing continues if it cannot read that.
func (u *uploader) dropDamagedEnd(ctx context.Context, files *replay.Lineage) error {
	last := len(files.Logs) - 1
	for i, file := range slices.Backward(files.Logs) {
		err := u.schedule.compareLog(ctx, u.storage, file)
		switch {
		case errors.Is(err, ErrLocationAhead):
			return err
		case errors.Is(err, replay.ErrDamaged) || errors.Is(err, fs.ErrNotExist):
			files.Logs = files.Logs[:i]
		case i == last && errors.As(err, new(replay.KeyError)):
			files.Logs = files.Logs[:i] // one such file may have a damaged header, but several indicate a missing key
		case err == nil || errors.Is(err, kernel.ErrNewerVersion):
			return nil
		case file.Last.Index < files.End().Index:
			return nil // a later snapshot ends the dependence on an unreadable file
		default:
			return u.schedule.explainKeys(err)
		}
	}
	return nil
}

// upload stores the entries after an index, reads them back, and then advances the end.
func (u *uploader) upload(ctx context.Context, log *replica.AppliedLog, after kernel.LogIndex) error {
	s := u.schedule
	if log.Last.Index <= after {
		return nil
	}
	if _, err := log.Entry(after + 1); err != nil {
		return err // without a request to the location
	}
	if s.cfg.Dir != "" {
		if err := s.fitsLog(after, 0 /* freed */); err != nil {
			return err
		}
	}
	header := replay.Header{Lineage: log.Lineage, Build: s.cfg.Build, First: after + 1, Last: log.Last, Hash: log.Hash}
	name := header.File().Name()
	err := u.storage.Create(ctx, name, func(w io.Writer) error { return replay.WriteLog(w, header, log.Entry) })
	if errors.Is(err, syscall.ENOSPC) {
		return noSpaceError(err)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) { // another leader may have uploaded the same entries
		return err
	}
	err = replay.VerifyLog(ctx, u.storage, header.File(), log.Lineage)
	if errors.Is(err, replay.ErrDamaged) {
		return errors.Join(err, u.storage.Remove(ctx, name))
	}
	if err != nil {
		return err
	}
	u.end = log.Last.Index
	u.lastFile = name
	u.firstLog = cmp.Or(u.firstLog, name)
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.IndexFunc(u.ranges, func(r replay.Range) bool { return r.Last.Index >= after }); i >= 0 {
		u.ranges = u.ranges[:i+1]
		u.ranges[i].Last = log.Last
	}
	for i := range u.ranges {
		u.ranges[i].AwaitsLog = false // what the new file does not cover is a gap
	}
	return nil
}

// invalidate makes the next attempt list the location, in which this member has saved a snapshot or deleted files.
func (u *uploader) invalidate() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.changes++
}

// refresh is like invalidate, but does not wait for the interval. A new snapshot would appear to follow a gap until then.
func (u *uploader) refresh() {
	u.invalidate()
	wait.Signal(u.wake)
}

// needsBase reports whether the newest entries cannot be recovered without a new snapshot.
func (u *uploader) needsBase() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.baselessEnd.Index != 0 && u.listed == u.changes
}

func (u *uploader) status() (_ LogStatus, ok bool) {
	uploads := u.schedule.isLeader() && !u.schedule.Stopped()
	u.mu.Lock()
	defer u.mu.Unlock()
	if !uploads || u.completeAt.IsZero() {
		return LogStatus{}, false
	}
	return LogStatus{Ranges: slices.Clone(u.ranges), End: u.baselessEnd, Lag: time.Since(u.completeAt), CaughtUp: u.caughtUp}, true
}

func (u *uploader) warnings() (warnings []string) {
	status, ok := u.status()
	if !ok {
		return nil
	}
	cfg := &u.schedule.cfg
	u.mu.Lock()
	defer u.mu.Unlock()
	if status.Lag/overdueIntervals > cfg.LogInterval {
		reason := "the location is slow or does not respond"
		if u.err != nil {
			reason = u.err.Error()
		} else if u.baselessEnd.Index != 0 {
			reason = "recent writes cannot be recovered until the next snapshot is saved"
			if err := u.schedule.baseErr.Load(); err != nil {
				reason += fmt.Sprintf(", and the last attempt failed: %v", *err)
			}
		}
		warnings = append(warnings, fmt.Sprintf("%s %s is behind: %.500s", health.BackupBehind, cfg.Location, reason))
	}
	return warnings
}
