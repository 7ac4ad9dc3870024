package replica

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// takeSnapshots takes a snapshot when the log since the last one exceeds a number of bytes or
// entries. raft's own threshold counts only entries, and these are batches of very different sizes.
func (r *Replica) takeSnapshots() {
	t := time.NewTicker(r.cfg.SnapshotCheck)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			r.snapshotIfDue(r.newestSnapshotIndex())
		case <-r.stop:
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
func (r *Replica) snapshotDue() (bytes, entries uint64) {
	least := r.cfg.SnapshotBytes
	bytes = max(least, min(r.newestSnapshotEnd().size, maxLogFactor*least))
	if entries = r.snapshotEntries.Load(); entries == 0 {
		entries = DefaultSnapshotEntries * (bytes / least)
	}
	return bytes, entries
}

// SetSnapshotEntries changes Config.SnapshotEntries. 0 stands for its default.
func (r *Replica) SetSnapshotEntries(entries uint64) { r.snapshotEntries.Store(entries) }

// snapshotIfDue takes a snapshot if the log after the last one is too long.
func (r *Replica) snapshotIfDue(last uint64) {
	end, err := r.log.LastIndex()
	if err != nil || end <= last || r.state.appliedIndex.Load() <= last {
		return
	}
	bytes, entries := r.snapshotDue()
	if r.log.BytesSince(last) < bytes && end-last < entries {
		return
	}
	if end-last < entries && r.batcher.hasInflight() {
		r.notifyReached(ProbeBytesBesideBatch)
	}
	rf := r.currentRaft()
	keep := end - min(end, r.log.OldestWithin(r.cfg.TrailingBytes)-1)
	rc := rf.ReloadableConfig()
	rc.TrailingLogs = keep
	if err := rf.ReloadConfig(rc); err != nil {
		r.warnf("snapshot: set trailing logs to %d: %v", keep, err)
		return
	}
	const failed = "snapshot failed and will be retried"
	switch err := rf.Snapshot().Error(); {
	case err == nil:
		r.counters.snapshotsTaken.Add(1)
		r.cfg.Log.Recovered(failed, "snapshots are succeeding again")
	case !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown):
		r.cfg.Log.Fault(failed, err)
	}
}

// newestSnapshot caches the end of the newest intact snapshot.
type newestSnapshot struct {
	mu      sync.Mutex
	valid   bool
	changes uint64 // the store's count of changes when it was read
	end     snapshotEnd
}

// snapshotEnd is a snapshot's last log index, the term of that entry, and the snapshot's size in
// bytes.
type snapshotEnd struct{ index, term, size uint64 }

// newestSnapshotEnd returns the end of the newest intact snapshot, or zeros if there is none.
func (r *Replica) newestSnapshotEnd() snapshotEnd {
	n := &r.newestSnapshot
	n.mu.Lock()
	defer n.mu.Unlock()
	// The changes are read first. So the next call notices a snapshot that is finished meanwhile.
	if now := r.snapshots.Changes(); !n.valid || now != n.changes {
		list, err := r.snapshots.List()
		n.valid, n.changes, n.end = err == nil, now, snapshotEnd{}
		if err == nil && len(list) > 0 {
			n.end = snapshotEnd{list[0].Index, list[0].Term, uint64(list[0].Size)}
		}
	}
	return n.end
}

// newestSnapshotIndex returns the last log index of the newest intact snapshot, whether or not the
// kernel contains its state.
func (r *Replica) newestSnapshotIndex() uint64 {
	return r.newestSnapshotEnd().index
}

// appliedSnapshotEnd returns the last log index, and its term, of the newest snapshot, if the
// kernel contains its state. Everything up to there is committed. Otherwise it returns zeros.
func (r *Replica) appliedSnapshotEnd() (index, term uint64) {
	newest := r.newestSnapshotEnd()
	if newest.index > r.state.appliedIndex.Load() {
		return 0, 0 // it is being installed, or could not be read
	}
	return newest.index, newest.term
}

// NewestSnapshotBytes returns the size of the newest snapshot, 0 without one.
func (r *Replica) NewestSnapshotBytes() uint64 { return r.newestSnapshotEnd().size }
