package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/wal"
)

// ErrEmpty is returned if neither this member's snapshot nor its log contains any command.
var ErrEmpty = errors.New("this member has no data yet")

// Backup is a point-in-time [kernel.Snapshot] of a member for external storage, with information about its staleness.
type Backup struct {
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

// Backup returns the state of this member. since is the minimum acceptable log index: the AppliedIndex
// of a View from Linearizable, or 0 for any. Writes are blocked only while the event history is copied.
//
// If there is no leader and since is 0, the state includes every log entry. The member cannot determine
// which of the last entries are committed, and omitting them could lose acknowledged writes.
//
// Backup returns ErrEmpty, ErrStopped, an error from reading the log, or ErrNotReady if the state is
// older than since, which can happen briefly while raft restarts.
func (r *Replica) Backup(since kernel.LogIndex) (*Backup, error) {
	select {
	case <-r.stop:
		return nil, ErrStopped
	default:
	}
	rf := r.currentRaft()
	heard := rf.LastContact()
	inTerm := rf.CurrentTerm()
	hasLeader := func() bool {
		_, leader := rf.LeaderWithID()
		return leader != ""
	}
	if since == 0 && !hasLeader() {
		b, err := r.backupLog()
		// Discard the result if a leader may have overwritten entries during the read.
		if !hasLeader() && rf.LastContact().Equal(heard) && rf.CurrentTerm() == inTerm {
			return b, err
		}
	}
	return r.backupApplied(since, hasLeader())
}

// newBackup returns a Backup with only its metadata set.
func (r *Replica) newBackup(knownLeader bool) *Backup {
	b := &Backup{
		KnownLeader: knownLeader,
		LastContact: lastContact(r.currentRaft().Raft),
		Term:        r.state.lastCommandTerm.Load(),
	}
	if b.LastContact < 0 {
		b.LastContact = time.Since(r.started)
	}
	return b
}

// backupApplied returns a backup of the applied state.
func (r *Replica) backupApplied(since kernel.LogIndex, knownLeader bool) (*Backup, error) {
	b := r.newBackup(knownLeader)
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
	b.Snapshot = s.kernel.Snapshot()
	b.Term = s.lastCommandTerm.Load()
	b.WithoutRestore()
	return b, nil
}

// backupLog returns a backup that includes every log entry, committed or not.
func (r *Replica) backupLog() (*Backup, error) {
	b := r.newBackup(false)
	s := r.state
	s.mu.Lock()
	k := s.kernel.Copy()
	broken := s.broken
	s.mu.Unlock()
	if broken != nil {
		return nil, broken
	}
	known, err := r.log.GetCommitIndex()
	if err != nil {
		return nil, err
	}
	committed := max(k.AppliedIndex(), kernel.LogIndex(max(known, r.raft.commitIndex())))
	term, err := applyLog(k, r.log, func(*raft.Log) error { return nil })
	if err != nil {
		return nil, err
	}
	if k.ClockSession() == (kernel.ClockSession{}) {
		return nil, ErrEmpty
	}
	if k.AppliedIndex() > committed {
		b.Committed = committed
	}
	b.Snapshot = k.Snapshot()
	b.Term = max(b.Term, term)
	b.WithoutRestore()
	return b, nil
}

// applyLog applies the remaining log entries to k, committed or not, and calls visit for each. It returns the term of
// the last command entry, or 0 if there was none.
func applyLog(k *kernel.State, log *wal.Log, visit func(*raft.Log) error) (term uint64, err error) {
	for {
		var l raft.Log
		index := k.AppliedIndex() + 1
		err := log.GetLog(uint64(index), &l)
		if errors.Is(err, raft.ErrLogNotFound) {
			return term, nil
		}
		if err == nil && l.Type == raft.LogCommand {
			term = l.Term
			_, err = k.Apply(index, l.Data)
		}
		if err == nil {
			k.Skip(index)
			err = visit(&l)
		}
		if err != nil {
			return 0, fmt.Errorf("log entry %d: %w", index, err)
		}
	}
}

// Task identifies a recurring job. Its last success is stored as a cluster label, which survives restarts and leader
// changes.
type Task string

// Tasks whose last success is recorded.
const (
	TableBackup       Task = "last-backup"
	ScheduledSnapshot Task = "last-snapshot"
)

// LastSuccess returns when a task last succeeded on any member, or the zero time.
func (r *Replica) LastSuccess(task Task) time.Time {
	at, _ := time.Parse(time.RFC3339Nano, r.Applied().Label(0, string(task))) // a missing label yields the zero time
	return at
}

// RecordSuccess records that a task succeeded at the given time. It returns the same errors as Propose.
func (r *Replica) RecordSuccess(ctx context.Context, task Task, at time.Time) error {
	label := &kernel.SetLabel{Member: 0, Name: string(task), Value: at.UTC().Format(time.RFC3339Nano)}
	result, err := r.Propose(Internal(ctx), label)
	if err == nil && result.Err != nil {
		err = result.Err
	}
	if err != nil {
		return fmt.Errorf("record %s: %w", task, err)
	}
	return nil
}
