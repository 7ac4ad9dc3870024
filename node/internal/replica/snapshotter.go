package replica

import (
	"errors"
	"sync/atomic"
	"time"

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

// maxLogFactor caps the growth of the snapshot threshold for large states. A longer log slows down startup and uses
// disk space.
const maxLogFactor = 8

// snapshotDue returns the log growth, in bytes and entries, that triggers the next snapshot. The thresholds scale with
// the snapshot size, so that a large state is not rewritten after only a few changes.
func (s *snapshotter) snapshotDue() (bytes, entries uint64) {
	minimum := s.cfg.SnapshotBytes
	bytes = max(minimum, min(s.stores.newestSnapshotEnd().size, maxLogFactor*minimum))
	entries = s.entries.Load()
	if entries == 0 {
		entries = DefaultSnapshotEntries * (bytes / minimum)
	}
	return bytes, entries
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
