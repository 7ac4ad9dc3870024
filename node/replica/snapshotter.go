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

// run takes a snapshot when the log since the last one exceeds a number of bytes or
// entries. raft's own threshold counts only entries, and these are batches of very different sizes.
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

// maxLogFactor is how much longer the log after a large snapshot may be than after a small one.
// Every start reads that log, and it takes space on disk.
const maxLogFactor = 8

// snapshotDue returns the length of the log since the newest snapshot at which the next is due, in
// bytes and in entries. It grows with the size of the snapshot. Otherwise a large state would be
// written again after few changes.
func (s *snapshotter) snapshotDue() (bytes, entries uint64) {
	minimum := s.cfg.SnapshotBytes
	bytes = max(minimum, min(s.stores.newestSnapshotEnd().size, maxLogFactor*minimum))
	if entries = s.entries.Load(); entries == 0 {
		entries = DefaultSnapshotEntries * (bytes / minimum)
	}
	return bytes, entries
}

// snapshotIfDue takes a snapshot if the log after the last one is too long.
func (s *snapshotter) snapshotIfDue(last uint64) {
	end, err := s.stores.log.LastIndex()
	if err != nil || end <= last || s.stores.state.appliedIndex.Load() <= last {
		return
	}
	bytes, entries := s.snapshotDue()
	if s.stores.log.BytesSince(last) < bytes && end-last < entries {
		return
	}
	if end-last < entries && s.batcher.hasInflight() {
		s.cfg.notifyReached(ProbeSnapshotDuringBatch)
	}
	rf := s.raft.Load()
	keep := end - min(end, s.stores.log.OldestWithin(s.cfg.TrailingBytes)-1)
	rc := rf.ReloadableConfig()
	rc.TrailingLogs = keep
	if err := rf.ReloadConfig(rc); err != nil {
		s.cfg.Log.Warnf("snapshot: set trailing logs to %d: %v", keep, err)
		return
	}
	const failed = "snapshot failed and will be retried"
	switch err := rf.Snapshot().Error(); {
	case err == nil:
		s.counters.snapshotsTaken.Add(1)
		s.cfg.Log.Recovered(failed, "snapshots are succeeding again")
	case !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown):
		s.cfg.Log.WarnRecurring(failed, err)
	}
}
