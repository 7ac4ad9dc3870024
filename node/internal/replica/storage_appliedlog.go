package replica

import (
	"cmp"
	"errors"
	"fmt"

	"holdfast/kernel"
	"holdfast/node/backup/replay"

	"github.com/hashicorp/raft"
)

// ErrEntryUnavailable means that an applied entry has been compacted, or cannot be read.
var ErrEntryUnavailable = errors.New("the entry is no longer available in the Raft log")

// AppliedLog reads the entries that a member had applied at one moment. They are committed, so all members of the lineage
// agree on them. It does not prevent their compaction.
type AppliedLog struct {
	Lineage kernel.Lineage
	// Last is the state after the last entry, and Hash is its history hash.
	Last replay.Point
	Hash uint64

	stores *stores
	// obsolete is the index up to which the log may hold entries that were never committed.
	obsolete kernel.LogIndex
	err      error // why obsolete is unknown
}

// AppliedLog returns the entries that have been applied so far, in O(1).
func (r *Replica) AppliedLog() *AppliedLog {
	r.state.mu.Lock()
	k := r.state.kernel
	l := &AppliedLog{Lineage: k.Lineage(), Last: replay.PointOf(k), Hash: k.HistoryHash(), stores: r.stores}
	r.state.mu.Unlock()

	// raft applies a snapshot from the leader before it deletes the log that conflicts with it.
	snapshot, err := r.stores.snapshotEndUpTo(uint64(l.Last.Index))
	if err != nil {
		l.err = fmt.Errorf("find the entries that a snapshot has replaced: %w", err)
		return l
	}
	var entry raft.Log
	if err := r.stores.log.GetLog(snapshot.index, &entry); err != nil || entry.Term != snapshot.term {
		l.obsolete = kernel.LogIndex(snapshot.index)
	}
	return l
}

// Entry returns the data of an entry, which is empty for Raft's own entries. The caller must not modify it. The error wraps
// ErrEntryUnavailable, unless the snapshots could not be listed, in which case a new AppliedLog may succeed.
func (l *AppliedLog) Entry(index kernel.LogIndex) ([]byte, error) {
	if l.err != nil {
		return nil, l.err
	}
	var entry raft.Log
	err := raft.ErrLogNotFound
	if l.obsolete < index && index <= l.Last.Index {
		err = l.stores.log.GetLog(uint64(index), &entry)
	}
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		return nil, fmt.Errorf("log index %d: %w", index, ErrEntryUnavailable)
	case err != nil:
		return nil, fmt.Errorf("log index %d: %w: %w", index, ErrEntryUnavailable, err)
	case entry.Type != raft.LogCommand:
		return nil, nil
	}
	return entry.Data, nil
}

// LogBytes returns the size of the log after an index, and the size up to which the end of the log is never compacted.
func (r *Replica) LogBytes(after kernel.LogIndex) (bytes, retained uint64) {
	return r.stores.log.BytesSince(uint64(after)), cmp.Or(r.cfg.TrailingBytes, DefaultTrailingBytes)
}
