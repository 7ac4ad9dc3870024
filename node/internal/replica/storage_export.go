package replica

import (
	"errors"
	"fmt"
	"time"

	"holdfast/kernel"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// ErrEmpty is returned if neither this member's snapshot nor its log contains any command.
var ErrEmpty = errors.New("this member has no data yet")

// ExportedSnapshot is a point-in-time [kernel.Snapshot] of a member for external storage, with information
// about its staleness.
type ExportedSnapshot struct {
	*kernel.Snapshot
	// Term is the raft term of the last command in the snapshot.
	Term uint64
	// Committed is the last index known to be committed. It is 0 unless the snapshot also includes later entries.
	Committed kernel.LogIndex
	// KnownLeader reports whether this member had a leader. LastContact is the time since the last contact with a
	// leader, or since startup if there was none. It is zero on the leader.
	KnownLeader bool
	LastContact time.Duration
}

// ExportSnapshot returns the state of this member. since is the minimum acceptable log index: the AppliedIndex
// of a View from Linearizable, or 0 for any. Writes are blocked only while the event history is copied.
//
// If there is no leader and since is 0, the state includes every log entry. The member cannot determine
// which of the last entries are committed, and omitting them could lose acknowledged writes.
//
// ExportSnapshot returns ErrEmpty, ErrStopped, an error from reading the log, or ErrNotReady if the state is
// older than since, which can happen briefly while raft restarts.
func (r *Replica) ExportSnapshot(since kernel.LogIndex) (*ExportedSnapshot, error) {
	select {
	case <-r.state.stop:
		return nil, ErrStopped
	default:
	}

	rf := r.currentRaft()
	contactBefore := rf.LastContact()
	termBefore := rf.CurrentTerm()
	hasLeader := func() bool {
		_, leader := rf.LeaderWithID()
		return leader != ""
	}

	if since == 0 && !hasLeader() {
		exported, err := r.exportLog()
		// Discard the result if a leader may have overwritten entries during the read.
		undisturbed := !hasLeader() && rf.LastContact().Equal(contactBefore) && rf.CurrentTerm() == termBefore
		if undisturbed {
			return exported, err
		}
	}
	return r.exportApplied(since, hasLeader())
}

// newExport returns an ExportedSnapshot with only its metadata set.
func (r *Replica) newExport(knownLeader bool) *ExportedSnapshot {
	exported := &ExportedSnapshot{
		KnownLeader: knownLeader,
		LastContact: lastContact(r.currentRaft().Raft),
		Term:        r.state.lastCommandTerm.Load(),
	}
	if exported.LastContact < 0 { // no leader has made contact since startup
		exported.LastContact = time.Since(r.started)
	}
	return exported
}

// exportApplied returns a snapshot of the applied state.
func (r *Replica) exportApplied(since kernel.LogIndex, knownLeader bool) (*ExportedSnapshot, error) {
	exported := r.newExport(knownLeader)
	s := r.state
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return nil, s.broken
	}
	if s.kernel.AppliedIndex() == 0 {
		return nil, ErrEmpty
	}
	if s.kernel.AppliedIndex() < since {
		return nil, ErrNotReady
	}
	exported.Snapshot = s.kernel.Snapshot()
	exported.Term = s.lastCommandTerm.Load()
	exported.WithoutLogins()
	return exported, nil
}

// exportLog returns a snapshot that includes every log entry, committed or not.
func (r *Replica) exportLog() (*ExportedSnapshot, error) {
	exported := r.newExport(false)
	s := r.state
	s.mu.Lock()
	copied := s.kernel.Copy()
	broken := s.broken
	s.mu.Unlock()
	if broken != nil {
		return nil, broken
	}

	commitIndex, err := r.stores.log.GetCommitIndex()
	if err != nil {
		return nil, err
	}
	commitIndex = max(commitIndex, r.raft.commitIndex())
	lastCommitted := max(copied.AppliedIndex(), kernel.LogIndex(commitIndex))

	term, err := applyLog(copied, r.stores.log, func(*raft.Log) error { return nil })
	if err != nil {
		return nil, err
	}
	// A leader opens a clock session before it proposes any command.
	hasCommands := copied.ClockSession() != (kernel.ClockSession{})
	if !hasCommands {
		return nil, ErrEmpty
	}

	if copied.AppliedIndex() > lastCommitted {
		exported.Committed = lastCommitted
	}
	exported.Snapshot = copied.Snapshot()
	exported.Term = max(exported.Term, term)
	exported.WithoutLogins()
	return exported, nil
}

// applyLog applies the remaining log entries to k, committed or not, and calls visit for each. It returns the term of
// the last command entry, or 0 if there was none.
func applyLog(k *kernel.State, log *wal.Log, visit func(*raft.Log) error) (term uint64, err error) {
	for {
		var entry raft.Log
		index := k.AppliedIndex() + 1
		err := log.GetLog(uint64(index), &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			return term, nil
		}
		if entry.Type == raft.LogCommand {
			term = entry.Term
		}
		if err == nil {
			err = applyEntry(k, &entry)
		}
		if err == nil {
			err = visit(&entry)
		}
		if err != nil {
			return 0, fmt.Errorf("log entry %d: %w", index, err)
		}
	}
}

// applyEntry applies the next log entry to k.
func applyEntry(k *kernel.State, entry *raft.Log) error {
	index := kernel.LogIndex(entry.Index)
	if entry.Type == raft.LogCommand {
		if _, err := k.Apply(index, entry.Data); err != nil {
			return err
		}
	}
	k.Skip(index) // advances the applied index past an entry that has no commands
	return nil
}
