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

// ErrEmpty says that this member has no state: neither its snapshot nor its log contains any command.
var ErrEmpty = errors.New("this member has no data yet")

// Backup is a member's whole state at one moment, to be saved outside of the cluster: a
// [kernel.Snapshot], and how current it is.
type Backup struct {
	*kernel.Snapshot
	// Term is the raft term of the last command in it.
	Term uint64
	// Committed is the last log index that this member knows to be committed, if the state includes
	// later entries. Otherwise it is 0.
	Committed kernel.LogIndex
	// KnownLeader reports whether this member knew a leader. LastContact is the time since it last heard
	// from one: zero on the leader, and the time since the start if it never has.
	KnownLeader bool
	LastContact time.Duration
}

// Backup returns the state of this member. since is the oldest log index that the caller accepts: the
// Applied of a View from Linearizable, or 0 for any. Writes are blocked only while the event history is
// copied.
//
// Without a leader, and with since 0, the state includes all entries of the log. Nobody can tell this
// member which of the last ones are committed. Some may have been acknowledged, so a backup without them
// could lack what clients rely on.
//
// Errors: ErrEmpty, ErrStopped, the error of an entry that could not be read, and ErrNotReady if the state
// is older than since, as it may be for a moment while raft is restarted.
func (r *Replica) Backup(since kernel.LogIndex) (*Backup, error) {
	select {
	case <-r.stop:
		return nil, ErrStopped
	default:
	}
	rf := r.currentRaft()
	heard, inTerm := rf.LastContact(), rf.CurrentTerm()
	hasLeader := func() bool {
		_, leader := rf.LeaderWithID()
		return leader != ""
	}
	if since == 0 && !hasLeader() {
		b, err := r.backupLog()
		// A leader may have replaced entries while they were read.
		if !hasLeader() && rf.LastContact().Equal(heard) && rf.CurrentTerm() == inTerm {
			return b, err
		}
	}
	return r.backupApplied(since, hasLeader())
}

// newBackup returns a backup without a state.
func (r *Replica) newBackup(knownLeader bool) *Backup {
	b := &Backup{KnownLeader: knownLeader, LastContact: lastContact(r.currentRaft().Raft), Term: r.state.lastCommandTerm.Load()}
	if b.LastContact < 0 {
		b.LastContact = time.Since(r.started)
	}
	return b
}

// backupApplied returns what this member has applied.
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
	b.Snapshot, b.Term = s.kernel.Snapshot(), s.lastCommandTerm.Load()
	b.WithoutRestore()
	return b, nil
}

// backupLog returns the state with all entries of the log.
func (r *Replica) backupLog() (*Backup, error) {
	b := r.newBackup(false)
	s := r.state
	s.mu.Lock()
	k, broken := s.kernel.Copy(), s.broken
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
	b.Snapshot, b.Term = k.Snapshot(), max(b.Term, term)
	b.WithoutRestore()
	return b, nil
}

// applyLog applies all entries of a log that k lacks, whether or not they are committed. It calls visit for
// each. It returns the term of the last entry with commands, or 0 if there was none.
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

// Task is recurring work whose last success is recorded in the replicated state, as a label of the cluster. So the
// record survives restarts and leader changes.
type Task string

// The tasks.
const (
	TableBackup       Task = "last-backup"
	ScheduledSnapshot Task = "last-snapshot"
)

// LastSuccess returns when a task last succeeded on any member, or the zero time.
func (r *Replica) LastSuccess(task Task) time.Time {
	at, _ := time.Parse(time.RFC3339Nano, r.Applied().Label(0, string(task))) // the zero time if there is no label
	return at
}

// RecordSuccess records that a task succeeded at the given time. The errors are those of Propose.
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
