package replica

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"

	"github.com/hashicorp/raft"
)

// snapshotter decides when raft takes a snapshot.
type snapshotter struct {
	cfg      *Config
	stores   *stores
	raft     *raftHandle
	batcher  *batcher
	counters *counters
	disk     *DiskReserve
	entries  atomic.Uint64 // the current value of Config.SnapshotEntries
	// unchecked counts the bytes appended since grown was last signaled.
	unchecked atomic.Int64
	grown     chan struct{}
	// plan is set while a snapshot is due, and this member waits for its turn. Only run uses it.
	plan *snapshotPlan
}

// logGrowth is an amount of log.
type logGrowth struct{ bytes, entries uint64 }

func (g logGrowth) reaches(threshold logGrowth) bool {
	return g.bytes >= threshold.bytes || g.entries >= threshold.entries
}

func (g logGrowth) dividedBy(n uint64) logGrowth {
	return logGrowth{bytes: g.bytes / n, entries: g.entries / n}
}

// snapshotPlan specifies when to take the snapshot that follows the one at index last: when the log reaches growth, or
// at the deadline if that comes first.
type snapshotPlan struct {
	last     uint64
	growth   logGrowth
	deadline time.Time
}

// run takes a snapshot whenever the log has grown by enough bytes or entries. raft's own threshold is not used because
// it counts only entries, which vary widely in size.
func (s *snapshotter) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.grown:
		case <-time.After(wait.UntilTick(s.cfg.SnapshotCheck)):
		}
		s.disk.poll()
		s.snapshotIfDue(s.stores.newestSnapshotIndex())
	}
}

// noteAppend is called before the log grows by the given number of bytes.
func (s *snapshotter) noteAppend(bytes int) {
	if s.unchecked.Add(int64(bytes)) >= checkBytes {
		s.unchecked.Store(0)
		wait.Signal(s.grown)
	}
}

const (
	// checkBytes is the log growth that causes a check before Config.SnapshotCheck has passed. Fast writes can fill a
	// small disk within that time.
	checkBytes = 1 << 20
	// maxLogFactor limits the log to a multiple of the newest snapshot. A store that only grows would otherwise never
	// get a snapshot, because it grows as fast as its log.
	maxLogFactor = 4
	// overdueFactor is the multiple of the threshold at which a member no longer waits for its turn.
	overdueFactor = 3
	// longLogDivisor gives the fraction of the threshold from which a log is too long to send to a new member.
	longLogDivisor = 4
	// checksPerTurn limits how long a member waits for each member before it, in units of Config.SnapshotCheck.
	checksPerTurn = 30
	// entryDiskBytes is the minimum that a synced entry writes to the disk: one page.
	entryDiskBytes = 4 << 10
	// costPerLogByte is the kernel.Cost of replaying one byte of very small writes.
	costPerLogByte = 4
)

// threshold returns the log growth at which a snapshot is due. It scales with the state, so that snapshots write about
// as much as the log does, however large the store is.
func (s *snapshotter) threshold() logGrowth {
	stateBytes := min(s.stores.state.snapshotSize(), maxLogFactor*s.stores.newestSnapshotEnd().size)
	// Only the part of the state that exceeds the configured threshold raises it.
	excessBytes := stateBytes - min(stateBytes, s.cfg.SnapshotBytes)
	entries := cmp.Or(s.entries.Load(), DefaultSnapshotEntries)
	return logGrowth{bytes: s.cfg.SnapshotBytes + excessBytes, entries: max(entries, excessBytes/entryDiskBytes)}
}

// isTurn reports whether to take a snapshot now that the log has grown by this much since the one at index last.
//
// All members have the same log and state, so a snapshot becomes due for all of them at the same entry, typically
// after a compaction. Each then lets its log grow by a different fraction, of up to a half. The writes may stop, so
// each also has a different deadline.
func (s *snapshotter) isTurn(last uint64, growth logGrowth) bool {
	threshold := s.threshold()
	if s.plan == nil || s.plan.last != last {
		if !growth.reaches(threshold) {
			return false
		}
		s.plan = s.newPlan(last, growth)
	}
	// Every restart makes a new plan, so a member that restarts often would otherwise keep waiting.
	overdue := growth.dividedBy(overdueFactor).reaches(threshold)
	return growth.reaches(s.plan.growth) || time.Now().After(s.plan.deadline) || overdue
}

// newPlan returns the plan for a snapshot that has become due at the given growth. The delay depends on this member's
// position in the member table, and therefore differs between members.
func (s *snapshotter) newPlan(last uint64, growth logGrowth) *snapshotPlan {
	table := s.stores.state.view().Members
	position := slices.IndexFunc(table, func(m kernel.Member) bool { return m.ID == s.cfg.ID })
	rank := uint64(max(position, 0)) // a member that is not in the table goes first
	divisor := uint64(2 * max(len(table), 1))
	return &snapshotPlan{
		last: last,
		growth: logGrowth{
			bytes:   growth.bytes + growth.bytes*rank/divisor,
			entries: growth.entries + growth.entries*rank/divisor,
		},
		deadline: time.Now().Add(time.Duration(rank) * checksPerTurn * s.cfg.SnapshotCheck),
	}
}

// growthSince returns the amount of log after index last. It returns false if none of that log has been applied, so
// that a snapshot would contain nothing new.
func (s *snapshotter) growthSince(last uint64) (logGrowth, bool) {
	end, err := s.stores.log.LastIndex()
	if err != nil || end <= last || s.stores.state.appliedIndex.Load() <= last {
		return logGrowth{}, false
	}
	// A restart replays the log, so entries that are expensive to apply count as more than their size.
	costBytes := s.stores.state.unsavedCost.Load() / costPerLogByte
	return logGrowth{bytes: max(s.stores.log.BytesSince(last), costBytes), entries: end - last}, true
}

// snapshotIfDue takes a snapshot if the log after index last has grown enough.
func (s *snapshotter) snapshotIfDue(last uint64) {
	growth, ok := s.growthSince(last)
	if !ok || !s.isTurn(last, growth) {
		return
	}
	if growth.entries < s.threshold().entries && s.batcher.hasInflight() {
		s.cfg.notifyReached(ProbeSnapshotDuringBatch)
	}
	s.takeSnapshot(last + growth.entries)
}

// isLogLong reports whether a new member catches up sooner from the applied state than from the newest snapshot and the
// log after it.
func (s *snapshotter) isLogLong() bool {
	growth, ok := s.growthSince(s.stores.newestSnapshotIndex())
	return ok && growth.reaches(s.threshold().dividedBy(longLogDivisor))
}

// takeSnapshot makes raft take a snapshot and compact the log, which ends at lastLogIndex. A failure is only logged,
// because the log still has the entries, and a later check takes the snapshot.
func (s *snapshotter) takeSnapshot(lastLogIndex uint64) {
	// raft measures the log that it retains in entries, so convert TrailingBytes.
	rf := s.raft.Load()
	oldestKept := s.stores.log.OldestWithin(s.cfg.TrailingBytes)
	trailingEntries := lastLogIndex - min(lastLogIndex, oldestKept-1)
	rf.reconfigure(func(c *raft.Config) { c.TrailingLogs = trailingEntries })

	const problem = "snapshot failed and will be retried"
	savedCost := s.stores.state.unsavedCost.Load()
	began := time.Now()
	err := rf.Snapshot().Error()
	if errors.Is(err, raft.ErrNothingNewToSnapshot) || errors.Is(err, raft.ErrRaftShutdown) || isSuperseded(err) {
		return // neither a success nor a failure
	}
	if err != nil {
		s.counters.snapshotsFailed.Add(1)
		s.cfg.Log.WarnRecurring(problem, err)
		return
	}
	s.stores.state.unsavedCost.Add(-savedCost)
	s.counters.snapshotsTaken.Add(1)
	s.counters.snapshotTime.ObserveDuration(time.Since(began))
	s.cfg.Log.Recovered(problem, "snapshots are succeeding again")
}
