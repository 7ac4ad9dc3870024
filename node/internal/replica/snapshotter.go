package replica

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/kernel"

	"github.com/hashicorp/raft"
)

// snapshotter decides when raft takes a snapshot.
type snapshotter struct {
	cfg      *Config
	stores   *stores
	raft     *raftHandle
	batcher  *batcher
	counters *counters
	entries  atomic.Uint64 // the current value of Config.SnapshotEntries
}

// run takes a snapshot whenever the log has grown by enough bytes or entries. raft's own threshold is not used because
// it counts only entries, which vary widely in size.
func (s *snapshotter) run() {
	t := time.NewTicker(s.cfg.SnapshotCheck)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			s.snapshotIfDue(s.stores.newestSnapshotIndex())
		case <-s.stores.state.stop:
			return
		}
	}
}

// snapshotDue returns the log growth, in bytes and entries, that triggers the next snapshot. The thresholds scale with
// the state, so that snapshots write no more than the log does, however large the store is.
func (s *snapshotter) snapshotDue() (bytes, entries uint64) {
	state := s.stores.state
	state.mu.Lock()
	size := state.kernel.EstimateSnapshotSize()
	table := state.kernel.Members()
	state.mu.Unlock()
	scale := max(float64(size)/float64(s.cfg.SnapshotBytes), 1) * staggering(table, s.cfg.ID)
	entries = cmp.Or(s.entries.Load(), DefaultSnapshotEntries)
	return scaled(s.cfg.SnapshotBytes, scale), scaled(entries, scale)
}

// staggering returns a factor from 1 to 1.5 that differs for each member of a table. All members have the same log and
// state, and would otherwise take their snapshots at the same time.
func staggering(table []kernel.Member, id uint64) float64 {
	rank := slices.IndexFunc(table, func(m kernel.Member) bool { return m.ID == id })
	if rank < 0 {
		return 1
	}
	return 1 + float64(rank)/float64(2*len(table))
}

// scaled multiplies a threshold by a factor, without overflow.
func scaled(threshold uint64, factor float64) uint64 {
	return uint64(min(float64(threshold)*factor, math.MaxInt64))
}

// snapshotIfDue takes a snapshot if the log after index last exceeds a threshold.
func (s *snapshotter) snapshotIfDue(last uint64) {
	end, err := s.stores.log.LastIndex()
	if err != nil {
		return
	}
	if end <= last || s.stores.state.appliedIndex.Load() <= last {
		return // nothing was applied since the last snapshot
	}
	bytes, entries := s.snapshotDue()
	if s.stores.log.BytesSince(last) < bytes && end-last < entries {
		return
	}
	if end-last < entries && s.batcher.hasInflight() {
		s.cfg.notifyReached(ProbeSnapshotDuringBatch)
	}
	rf := s.raft.Load()
	oldestKept := s.stores.log.OldestWithin(s.cfg.TrailingBytes)
	keep := end - min(end, oldestKept-1)
	rf.reconfigure(func(c *raft.Config) { c.TrailingLogs = keep })
	const failed = "snapshot failed and will be retried"
	switch err := rf.Snapshot().Error(); {
	case err == nil:
		s.counters.snapshotsTaken.Add(1)
		s.cfg.Log.Recovered(failed, "snapshots are succeeding again")
	case !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown):
		s.counters.snapshotsFailed.Add(1)
		s.cfg.Log.WarnRecurring(failed, err)
	}
}
