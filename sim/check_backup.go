package sim

import (
	"bytes"
	"maps"
	"slices"
	"sort"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/kernel"
	"holdfast/node/backup/archive"
	"holdfast/node/backup/replay"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/internal/objects"
)

const backupPollInterval = 100 * time.Millisecond

// backupChecker checks what the nodes write to the snapshot location, how far it lags behind the cluster, and the states
// that are rebuilt from it.
type backupChecker struct {
	l *location
	w *world
	// positions holds the state of the cluster after each command entry, in log order.
	positions []note.Position
	// lineages maps each client to the lineages of the snapshots that it has tried to save.
	lineages map[string][]string
	// overtaken holds the snapshots that arrived after a later one. A leader may prune their log files without having seen them.
	overtaken map[string]bool
	// uploaded maps each client to the end of the last log file that it has stored, while that end is recoverable.
	uploaded map[string]kernel.LogIndex
	// newestBase and lastRange describe the cluster's files.
	newestBase replay.Point
	lastRange  replay.Range

	// changedAt is the applied index when a fault last changed the files, and unnoticedAt when it did so in a way that the leader
	// need not notice.
	changedAt, unnoticedAt uint64
	// calmFrom is the time from which nothing has hindered the uploads. term is the leader's term at the last poll.
	calmFrom int64
	term     uint64
	// done is set once the location has all writes of the clients, or has failed to get them.
	done bool
	// stopped is set once the cluster has stopped its backup.
	stopped bool
}

func newBackupChecker(l *location) *backupChecker {
	return &backupChecker{
		l:         l,
		w:         l.s.w,
		lineages:  map[string][]string{},
		overtaken: map[string]bool{},
		uploaded:  map[string]kernel.LogIndex{},
	}
}

func (c *backupChecker) violate(kind anomaly.Kind, format string, args ...any) {
	c.w.violate(kind, c.l.relay, format, args...)
}

// observe records the state after the last commit. The checker "invariants" verifies that the members agree on it.
func (c *backupChecker) observe(p note.Position) {
	if len(c.positions) == 0 || p.Index > c.positions[len(c.positions)-1].Index {
		c.positions = append(c.positions, p)
	}
	if p.BackupStopped && !c.stopped { // the clone of one member never leads, so it writes no files
		c.stopped = true
		c.violate(anomaly.LostBackup, "the cluster stopped its backup in entry %d, although no clone has written to the location", p.Index)
	}
}

// lineage returns the lineage of the cluster under test, or "" before its first entry.
func (c *backupChecker) lineage() string {
	if len(c.positions) == 0 {
		return ""
	}
	return c.positions[len(c.positions)-1].Lineage
}

// checkRequest is called when a request arrives, even if a fault makes it fail.
func (c *backupChecker) checkRequest(r objects.Request) {
	if s, ok := replay.ParseSnapshot(r.Name); ok && r.Method == objects.Put && !slices.Contains(c.lineages[r.Client], s.Lineage) {
		c.lineages[r.Client] = append(c.lineages[r.Client], s.Lineage)
	}
	if r.Method == objects.Put {
		c.checkContinues(r)
		if c.w.plan.Knobs.Schedule.Encrypted && !bytes.HasPrefix(r.Data, []byte(archive.EncryptedPrefix)) {
			c.violate(anomaly.InconsistentBackup, "%s uploaded %s without encryption", r.Machine(), r.Name)
		}
	}
	if r.Method == objects.Delete {
		if reason := c.reasonToKeep(r); reason != "" {
			c.violate(anomaly.LostBackup, "%s deleted %s, %s", r.Machine(), r.Name, reason)
		}
	}
}

// uploadedLog returns the log file of the cluster under test that a request uploads.
func (c *backupChecker) uploadedLog(r objects.Request) (_ replay.LogFile, ok bool) {
	logs := listLineage(objects.Store{r.Name: nil}, c.lineage()).Logs
	if r.Method != objects.Put || len(logs) == 0 {
		return replay.LogFile{}, false
	}
	return logs[0], true
}

// checkContinues checks that a running uploader skips no entry that its log still has, even if a snapshot covers that entry.
// The lag would rarely show that, because the next snapshot closes the gap. An entry that may have been misread counts as lost.
func (c *backupChecker) checkContinues(r objects.Request) {
	file, ok := c.uploadedLog(r)
	previous := c.uploaded[r.Client]
	if !ok || previous == 0 || r.LogStart == 0 || r.LogStart > uint64(previous)+1 {
		return
	}
	c.w.reached(probeContinuedUpload)
	stored := listLineage(c.l.archive, c.lineage()).Logs
	if end := stored[len(stored)-1].Last.Index; file.First > end+1 && uint64(end) >= c.w.misread {
		c.violate(anomaly.LostBackup, "%s continued with %s, although entries %d to %d were never stored, and its log begins at %d",
			r.Machine(), r.Name, end+1, file.First-1, r.LogStart)
	}
}

// checkGap checks that a fault or a short Raft log explains a gap that the final verification has reported.
func (c *backupChecker) checkGap(text string) {
	if c.w.plan.KeepsLog() && c.w.installed == 0 && c.w.misread == 0 && c.changedAt == 0 {
		c.violate(anomaly.LostBackup, "the backup fails its verification, although the members have kept their logs: %s", text)
	}
}

// reasonToKeep returns why a client must not prune a file, or "" if it may. The client's listing may be arbitrarily old.
func (c *backupChecker) reasonToKeep(r objects.Request) string {
	for _, name := range c.lineages[r.Client] {
		all := listLineage(c.l.archive, name)
		if i := slices.IndexFunc(all.Snapshots, func(s replay.Snapshot) bool { return s.Name() == r.Name }); i >= 0 {
			later := slices.DeleteFunc(all.Snapshots[i+1:], func(s replay.Snapshot) bool { return s.Kind != replay.Regular })
			if retain := c.w.plan.Knobs.Schedule.Retain; retain == 0 || len(later) < retain {
				return "which is within the retention"
			}
			return ""
		}
		if i := slices.IndexFunc(all.Logs, func(f replay.LogFile) bool { return f.Name() == r.Name }); i >= 0 {
			for _, s := range listLineage(c.l.files, name).Snapshots {
				if s.Index < all.Logs[i].Last.Index && !c.overtaken[s.Name()] {
					return "which follows the remaining snapshot " + s.Name()
				}
			}
			c.w.reached(probePruned)
			return ""
		}
	}
	return "which does not belong to its lineage"
}

// executed is called after each change of the files.
func (c *backupChecker) executed(r objects.Request) {
	if s, ok := replay.ParseSnapshot(r.Name); ok && r.Method == objects.Put {
		all := listLineage(c.l.archive, s.Lineage).Snapshots
		c.overtaken[r.Name] = s.Index < all[len(all)-1].Index
		if s.Kind == replay.ExtraBase {
			c.w.reached(probeExtraBase)
		}
	}
	c.newestBase = replay.Point{}
	c.lastRange = replay.Range{}
	files := listLineage(c.l.files, c.lineage())
	ranges := files.Ranges()
	if len(ranges) > 0 {
		c.newestBase = files.Snapshots[len(files.Snapshots)-1].Point
		c.lastRange = ranges[len(ranges)-1]
	}
	if file, ok := c.uploadedLog(r); ok {
		c.uploaded[r.Client] = file.Last.Index
	}
	maps.DeleteFunc(c.uploaded, func(client string, end kernel.LogIndex) bool {
		recoverable := slices.ContainsFunc(ranges, func(r replay.Range) bool { return r.Contains(replay.Target{Index: end}) })
		// A listing is not atomic, so another client's deletions can make it show a gap that never existed.
		return !recoverable || r.Method != objects.Put && client != r.Client
	})
}

// recoverable returns the highest log index that can be recovered.
func (c *backupChecker) recoverable() uint64 { return uint64(c.lastRange.Last.Index) }

// poll checks that the entries applied so far are recoverable after two log intervals, unless something hinders the uploads.
func (c *backupChecker) poll() {
	w := c.w
	if c.isDisturbed() {
		c.calmFrom = w.Now() + int64(note.StallTimeout) // a request may be stuck until then
	} else if len(c.l.s.nemesis.active) > 0 || c.mayNeedBase() {
		c.calmFrom = max(c.calmFrom, w.Now())
	}
	if w.leader != nil {
		c.term = w.leader.proc.term
	}
	began := w.Now()
	applied := w.applied
	limit := 2 * w.plan.Knobs.Schedule.LogInterval
	if began > c.calmFrom && applied > c.recoverable() {
		w.after(limit, func() {
			switch {
			case began <= c.calmFrom || c.mayNeedBase():
			case applied > c.recoverable():
				c.violate(anomaly.LostBackup, "entry %d was applied %v ago, but the healthy snapshot location can only recover entry %d",
					applied, limit, c.recoverable())
			default:
				w.reached(probeTimelyUpload)
			}
		})
	}
	w.after(backupPollInterval, c.poll)
}

// isDisturbed reports whether the leader may be slow, changing or unable to reach the location.
func (c *backupChecker) isDisturbed() bool {
	w := c.w
	n := c.l.s.nemesis
	delays := func(f *injection) bool {
		return f.Action != fault.Location || f.Variant == fault.Hang || f.Variant == fault.Unreachable
	}
	slow := w.slowed() || w.plan.WorkTakesTime || w.plan.PreemptsOften
	return slow || slices.ContainsFunc(n.active, delays) || !n.healthy() || w.leader.proc.term != c.term
}

// mayNeedBase reports whether the backup may have a gap that lasts until the next snapshot.
func (c *backupChecker) mayNeedBase() bool {
	return !c.w.plan.KeepsLog() || uint64(c.newestBase.Index) <= c.changedAt || max(c.w.installed, c.w.misread) > c.recoverable()
}

// awaitLastWrite is called when the clients have exited. Whatever the faults have done to the backup, it must catch up.
// The exception is a single lost file or a delayed upload, which a leader need not notice before its next snapshot.
func (c *backupChecker) awaitLastWrite() {
	w := c.w
	applied := w.applied
	deadline := w.Now() + int64(w.plan.RecoveryLimit()+w.plan.BasePause())
	w.await(func() bool { return c.recoverable() >= applied || w.Now() >= deadline }, func() {
		c.done = true
		mayBeUnnoticed := w.plan.HasHourlySnapshots() && c.unnoticedAt > 0 && uint64(c.newestBase.Index) <= c.unnoticedAt
		if c.recoverable() < applied && !mayBeUnnoticed {
			c.violate(anomaly.Unavailability, "the snapshot location is stuck at entry %d of %d, although all faults have been healed",
				c.recoverable(), applied)
		}
	})
}

// checkReplay checks that the cluster had a rebuilt state, and that it is the last one that is not later than the target.
func (c *backupChecker) checkReplay(r note.Replay) {
	if r.Rejected {
		c.checkRejected(r.Target)
		return
	}
	got := r.Reached
	next := sort.Search(len(c.positions), func(i int) bool { return c.positions[i].Index > got.Index })
	want := c.positions[max(next-1, 0)]
	want.Index = got.Index // Raft's own entries change nothing else
	switch {
	case got != want:
		c.violate(anomaly.InconsistentBackup, "the backup of %v has the state %+v, but the cluster had %+v", r.Target, got, want)
	case isAfter(got, r.Target):
		c.violate(anomaly.IncorrectRestore, "the backup of %v has the later state %+v", r.Target, got)
	case !r.EndsRange && next < len(c.positions) && !isAfter(c.positions[next], r.Target):
		c.violate(anomaly.IncorrectRestore, "the backup of %v is missing entry %d", r.Target, c.positions[next].Index)
	case r.Restoring:
		c.w.reached(probeBaseInRestore)
	case !r.Target.Time.IsZero():
		c.w.reached(probeRebuiltTime)
	}
}

// checkRejected checks that the times of the entries and the snapshots are out of order around a rejected time.
func (c *backupChecker) checkRejected(target replay.Target) {
	points := slices.Clone(c.positions)
	for _, s := range listLineage(c.l.archive, c.lineage()).Snapshots {
		points = append(points, note.Position{Index: s.Index, UnixMilli: s.Time.UnixMilli()})
	}
	var lastBefore kernel.LogIndex
	for _, p := range points {
		if !isAfter(p, target) {
			lastBefore = max(lastBefore, p.Index)
		}
	}
	if !slices.ContainsFunc(points, func(p note.Position) bool { return isAfter(p, target) && p.Index <= lastBefore }) {
		c.violate(anomaly.LostBackup, "the backup of %v was rejected, although that time is in a range and is unambiguous", target)
	}
}

func isAfter(p note.Position, target replay.Target) bool {
	switch {
	case target.Index != 0:
		return p.Index > target.Index
	case target.Revision != 0:
		return p.Revision > target.Revision
	}
	return p.UnixMilli > target.Time.UnixMilli()
}
