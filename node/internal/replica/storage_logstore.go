package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"
	"holdfast/transport/raftrpc"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// logStore wraps [wal.Log] for raft, and adds the following behavior:
//
//   - It usually returns before entries are durable; see StoreLogs.
//   - It reports when raft empties the log after a snapshot install. raft keeps its old last index
//     in memory. If that index is beyond the snapshot, or equal with a different term, raft rejects
//     every entry until it is restarted (hashicorp/raft#697).
//   - It returns the term of the newest snapshot's last entry even after compaction. raft looks up
//     the previous entry of an AppendEntries request in the log, unless it is raft's own last
//     entry. A member whose log starts right after its snapshot with uncommitted entries would
//     otherwise reject every request from a leader that has no newer snapshot to send.
//   - It makes a leader send a snapshot to a new member instead of a long log.
//   - It reports an unreadable entry that has not been applied yet, which would make raft panic.
//   - It never deletes a committed entry; see DeleteRange.
type logStore struct {
	*wal.Log
	owner    logOwner
	timing   *timing.Monitor
	observer Observer                   // may be nil
	raft     *atomic.Pointer[raft.Raft] // holds nil while raft is being created
	used     *[]raft.Server             // last configuration reported to the observer
}

// logOwner is the member that a logStore belongs to.
type logOwner interface {
	fatalHandler
	appliedSnapshot() (snapshotEnd, error)
	// lastWrittenSnapshot returns the index of the latest snapshot of this process, which may be damaged.
	lastWrittenSnapshot() uint64
	appliedIndex() uint64
	commitIndex() uint64
	// beforeAppend is called with the size of the entries that are about to be stored. It may wait for disk space.
	beforeAppend(bytes int)
	// noteStored is called with the last index after the log has accepted entries, which may not be durable yet.
	noteStored(last uint64)
	// noteConflict is called if a deletion was denied.
	noteConflict(error)
	// noteLogEmptied is called after a deletion that has left the log empty.
	noteLogEmptied()
	// offersState reports whether this member is a leader that sends its applied state to a new member, because the log
	// is long. See snapshotStore.
	offersState() bool
}

// GetLog reads an entry. If index is the last index of the newest snapshot and has been compacted, GetLog
// returns a placeholder of type raftrpc.TermOnly with the index and term.
//
// raft never applies a placeholder, since the state machine already includes it. A leader can read one if
// the entry is compacted just before it is sent. The transport then rejects it, and raft, failing to find
// the preceding entry, sends the snapshot. Index 1 has no preceding entry, so it never gets a placeholder.
//
// A leader reads index 1 for a new member. GetLog may then report the entry as missing, which makes raft send a snapshot.
func (s logStore) GetLog(index uint64, e *raft.Log) error {
	if index == 1 && s.owner.offersState() {
		return raft.ErrLogNotFound
	}
	err := s.Log.GetLog(index, e)
	if errors.Is(err, raft.ErrLogNotFound) && index > 1 {
		if end, err := s.owner.appliedSnapshot(); err == nil && end.index == index {
			*e = raft.Log{Index: index, Term: end.term, Type: raftrpc.TermOnly}
			return nil
		}
	}
	if err == nil || errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	// Failing to read an applied entry is harmless, because followers can receive a snapshot instead. An unapplied
	// entry is fatal: a follower cannot proceed, and a leader has a faulty disk. A failed or closed log has already
	// been reported.
	reported := errors.Is(err, wal.ErrFailed) || errors.Is(err, wal.ErrClosed)
	if !reported && index > s.owner.appliedIndex() {
		s.owner.fatal(fmt.Errorf("read committed log entry: %w", err))
	}
	return err
}

// StoreLogs adds entries to the log. If possible, it returns before they are durable, so that a leader replicates them
// while it syncs (Raft dissertation, section 10.2.1), and a follower accepts further entries for its next sync. raft assumes
// that they are durable, so the transport withholds acknowledgments until they are.
//
// The commit index is written with the entries, so that it survives a restart. raft's own option for this is not used,
// because it makes NewRaft apply those entries and deadlock if there are many. See fsm.replayCommitted.
func (s logStore) StoreLogs(logs []*raft.Log) error {
	if err := s.StageCommitIndex(s.owner.commitIndex()); err != nil {
		return fmt.Errorf("stage commit index: %w", err)
	}
	bytes := 0
	for _, l := range logs {
		bytes += len(l.Data) + len(l.Extensions)
	}
	s.owner.beforeAppend(bytes)
	s.notifyObserver(logs)
	store := s.Log.Append
	if s.mustSync(logs) {
		store = s.Log.StoreLogs
	}
	if err := store(logs); err != nil {
		return err
	}
	s.owner.noteStored(logs[len(logs)-1].Index)
	return nil
}

// mustSync reports whether raft could commit entries without an acknowledgment that the transport can withhold. That is the
// case if this member is the only voter, or if the entries may make it so.
func (s logStore) mustSync(logs []*raft.Log) bool {
	rf := s.raft.Load()
	changesVoters := slices.ContainsFunc(logs, func(l *raft.Log) bool { return l.Type == raft.LogConfiguration })
	return rf == nil || changesVoters || len(members.Voters(members.Latest(rf))) < 2
}

// notifyObserver notifies the observer of entries that are about to be stored.
func (s logStore) notifyObserver(logs []*raft.Log) {
	if s.observer == nil {
		return
	}
	if rf := s.raft.Load(); rf != nil {
		// Truncating the log may have reverted the configuration since it was last reported.
		used := members.Latest(rf)
		if !slices.Equal(used, *s.used) {
			*s.used = used
			s.observer.Configured(ConfigurationState{Stage: ConfigurationUsed, Servers: used})
		}
	}
	s.reportStoring(logs)
	for _, l := range logs {
		if l.Type == raft.LogConfiguration {
			*s.used = raft.DecodeConfiguration(l.Data).Servers
			s.observer.Configured(ConfigurationState{
				Stage:   ConfigurationStored,
				Index:   l.Index,
				Term:    l.Term,
				Servers: *s.used,
			})
		}
	}
}

// reportStoring calls Observer.Storing once for each run of consecutive entries that have the same term.
func (s logStore) reportStoring(logs []*raft.Log) {
	for first := 0; first < len(logs); {
		last := first
		for last+1 < len(logs) && logs[last+1].Term == logs[first].Term {
			last++
		}
		s.observer.Storing(logs[first].Index, logs[last].Index, logs[first].Term)
		first = last + 1
	}
}

// StoreLog implements raft.LogStore.
func (s logStore) StoreLog(e *raft.Log) error { return s.StoreLogs([]*raft.Log{e}) }

// ErrCommitted means that raft tried to delete committed entries that no snapshot covers.
var ErrCommitted = errors.New("committed entries must not be deleted")

// DeleteRange deletes entries, but never committed entries that no snapshot covers.
//
// raft empties the log after a snapshot install. Committed entries after the snapshot are kept, because
// this member has acknowledged them. raft also truncates a suffix that conflicts with the leader's log.
// A legitimate leader has every committed entry (Leader Completeness), so truncating committed entries
// means that the leader belongs to another cluster or has lost data. DeleteRange then returns an error,
// and raft rejects the leader's request.
func (s logStore) DeleteRange(lo, hi uint64) error {
	storedCommit, err := s.GetCommitIndex()
	if err != nil {
		return err
	}
	snapshot, err := s.owner.appliedSnapshot()
	if err != nil {
		return err
	}
	snapshotEnd := snapshot.index
	committed := max(storedCommit, s.owner.commitIndex())

	// An entry is needed if it is committed and the snapshot does not cover it.
	includesNeeded := lo <= committed && min(hi, committed) > snapshotEnd
	if includesNeeded {
		if lo > snapshotEnd && hi <= s.owner.lastWrittenSnapshot() { // a compaction, so no leader would end a conflict
			return fmt.Errorf("the snapshot of the entries up to %d cannot be used: %w", hi, ErrCommitted)
		}
		if lo > snapshotEnd {
			err := fmt.Errorf("the leader requested deletion of entries starting at index %d: %w (commit index %d)",
				lo, ErrCommitted, committed)
			s.owner.noteConflict(err)
			return err
		}
		hi = snapshotEnd // keep the committed entries after the snapshot
	}

	deleteRange := func() error { return s.Log.DeleteRange(lo, hi) }
	isConflictingSuffix := lo > snapshotEnd && lo > committed
	if isConflictingSuffix {
		// raft's main goroutine waits for this deletion, so it counts toward the disk latency.
		err = s.timing.MeasureWrite(deleteRange)
	} else {
		err = deleteRange()
	}
	if err != nil {
		return err
	}

	if last, err := s.LastIndex(); err == nil && last == 0 {
		s.owner.noteLogEmptied()
	}
	return nil
}
