package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"holdfast/node/members"
	"holdfast/transport/raftrpc"
	"holdfast/wal"
)

// logStore is the log as raft uses it. It adds to [wal.Log] what raft needs beyond storage:
//
//   - It reports when raft has emptied the log after installing a snapshot. raft keeps its old last
//     index in memory. If that is after the snapshot, or at its last index in another term, raft
//     refuses every entry until it is restarted (hashicorp/raft#697).
//   - It returns the term of the newest snapshot's last entry when the log no longer has that
//     entry. To check the previous entry of an AppendEntries request, raft looks it up in the log,
//     unless it is raft's own last entry. A member whose log begins right after its snapshot, with
//     entries that were never committed, would refuse every request of a leader that has no later
//     snapshot to send.
//   - It reports an entry that is still to be applied and cannot be read. raft panics when it gets
//     there.
//   - It never deletes a committed entry, whatever raft asks for: see DeleteRange.
type logStore struct {
	*wal.Log
	emptied            func()
	appliedSnapshotEnd func() (index, term uint64)
	appliedIndex       func() uint64
	commitIndex        func() uint64
	conflict           func(error)
	unreadable         func(error)
	pending            *pendingStore
	observer           Observer          // may be nil
	raft               func() *raft.Raft // returns nil while raft is being created
	used               *[]raft.Server    // the last configuration that the observer was told of here
}

// GetLog returns an entry. If it is the last entry of the newest snapshot, and the log no longer has it,
// GetLog returns an entry of type raftrpc.TermOnly with its index and term.
//
// raft never applies such an entry, since the state machine contains it. A leader may read one when a
// snapshot removes the entry just before it is sent. The transport refuses to send it. Then raft looks for
// the entry before it, does not find that, and sends the snapshot. There is no entry before the first, so
// GetLog makes no such entry for index 1.
func (s logStore) GetLog(index uint64, e *raft.Log) error {
	err := s.Log.GetLog(index, e)
	if errors.Is(err, raft.ErrLogNotFound) && index > 1 {
		if end, term := s.appliedSnapshotEnd(); end == index {
			*e = raft.Log{Index: index, Term: term, Type: raftrpc.TermOnly}
			return nil
		}
	}
	// An applied entry is read for other members, which can get a snapshot instead. Without an entry that
	// is not yet applied a follower cannot go on. A leader still has it in memory, but its disk is broken,
	// too. A poisoned or closed log was reported before.
	if err != nil && index > s.appliedIndex() && !errors.Is(err, raft.ErrLogNotFound) && !errors.Is(err, wal.ErrFailed) && !errors.Is(err, wal.ErrClosed) {
		s.unreadable(fmt.Errorf("read committed log entry: %w", err))
	}
	return err
}

// StoreLogs stores the commit index with the entries, so that it is known after a restart. raft has an
// option for this. But with it NewRaft applies those entries, and blocks for ever if there are many.
func (s logStore) StoreLogs(logs []*raft.Log) error {
	if err := s.StageCommitIndex(s.commitIndex()); err != nil {
		return fmt.Errorf("stage commit index: %w", err)
	}
	s.report(logs)
	s.pending.begin()
	defer s.pending.end()
	err := s.Log.StoreLogs(logs)
	if err == nil {
		s.conflict(nil)
	}
	return err
}

// report tells the observer of entries that are about to be stored.
func (s logStore) report(logs []*raft.Log) {
	if s.observer == nil {
		return
	}
	if rf := s.raft(); rf != nil {
		if used := members.Latest(rf); !slices.Equal(used, *s.used) {
			*s.used = used
			s.observer.Configured(ConfigurationState{Stage: ConfigurationUsed, Servers: used})
		}
	}
	for first := 0; first < len(logs); {
		last := first
		for last+1 < len(logs) && logs[last+1].Term == logs[first].Term {
			last++
		}
		s.observer.Storing(logs[first].Index, logs[last].Index, logs[first].Term)
		first = last + 1
	}
	for _, l := range logs {
		if l.Type == raft.LogConfiguration {
			*s.used = raft.DecodeConfiguration(l.Data).Servers
			s.observer.Configured(ConfigurationState{ConfigurationStored, l.Index, l.Term, *s.used})
		}
	}
}

// StoreLog is StoreLogs for one entry.
func (s logStore) StoreLog(e *raft.Log) error { return s.StoreLogs([]*raft.Log{e}) }

// ErrCommitted says that raft tried to delete committed entries that are in no snapshot.
var ErrCommitted = errors.New("committed entries must not be deleted")

// DeleteRange deletes entries, except committed ones that are in no snapshot.
//
// After it has installed a snapshot, raft empties the log. Then committed entries after the snapshot stay,
// because this member has acknowledged them. raft also deletes the end of the log if the leader has other
// entries there. The leader of this cluster has all committed entries (Leader Completeness). So if
// committed entries are to be deleted, the leader belongs to another cluster or has lost entries.
// DeleteRange returns an error, and raft refuses the leader's request.
func (s logStore) DeleteRange(lo, hi uint64) error {
	known, err := s.GetCommitIndex()
	if err != nil {
		return err
	}
	snapshotEnd, _ := s.appliedSnapshotEnd()
	committed := max(known, s.commitIndex())
	switch {
	case min(hi, committed) <= snapshotEnd || committed < lo:
	case lo <= snapshotEnd:
		hi = snapshotEnd
	default:
		err := fmt.Errorf("the leader requested deletion of entries starting at index %d: %w (commit index %d)", lo, ErrCommitted, committed)
		s.conflict(err)
		return err
	}
	err = s.Log.DeleteRange(lo, hi)
	if last, lastErr := s.LastIndex(); err == nil && lastErr == nil && last == 0 {
		s.emptied()
	}
	return err
}
