package replica

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/transport/raftrpc"
	"holdfast/wal"
)

// Observer is told what a member does, for tests, traces and audits. Its methods are called by the goroutine that
// does it. They must return quickly and must not call the replica.
type Observer interface {
	// Applied reports an entry of commands, in the order of the log. The events
	// belong to the kernel and must not be changed.
	Applied(AppliedState)
	// Role reports raft's role and term when raft starts, and after each change of either.
	Role(state string, term uint64)
	// Voted reports a vote when it is durable. candidate is a peer address. After a start it reports the vote
	// that was read from disk, with readBack.
	Voted(term uint64, candidate string, readBack bool)
	// Storing reports entries of one term, with all indices from first to last, that the log is about to
	// store.
	Storing(first, last, term uint64)
	// Configured reports a configuration of raft.
	Configured(ConfigurationState)
	// Reached reports that the situation that a probe names has occurred.
	Reached(Probe)
}

// ConfigurationStage says what happens to a configuration of raft.
type ConfigurationStage string

const (
	// ConfigurationStored: the log is about to store it. From then on raft uses it.
	ConfigurationStored ConfigurationStage = "stored"
	// ConfigurationApplied: it is committed, and this member has applied it.
	ConfigurationApplied ConfigurationStage = "applied"
	// ConfigurationUsed: raft uses it. This is reported with each role. It is also reported before raft
	// stores entries, if it is another one than before: an entry that was deleted may have had the last one.
	ConfigurationUsed ConfigurationStage = "used"
)

// ConfigurationState is a configuration of raft and what happens to it.
type ConfigurationState struct {
	Stage       ConfigurationStage
	Index, Term uint64 // of its entry; 0 with ConfigurationUsed
	Servers     []raft.Server
}

// AppliedState describes the kernel's state after it has applied an entry or restored a snapshot.
type AppliedState struct {
	Index      kernel.LogIndex
	Term       uint64 // the entry's raft term; after a restore that of the clock session
	Hash       uint64 // history hash
	StoreIndex kernel.StoreIndex
	Now        kernel.Time // cluster time
	Session    kernel.ClockSession
	// Restored reports that the state came from a snapshot, at the start or by an install. Then there are no
	// events.
	Restored bool
	Events   []*kernel.Event
	// Entry is the encoded entry, and Results has the result of each of its commands.
	Entry   []byte
	Results []kernel.Result
	// Swapped describes the restore from an archive that the entry has completed, nil if there was none.
	Swapped *kernel.Swapped
	// Members is the table of members. It is another slice after each change of it.
	Members []kernel.Member
	// Access says who may do what. It is another pointer after each change.
	Access *kernel.Access
	// Quota is the quota in bytes, 0 without one.
	Quota int64
	// State is the state itself. It is valid only during the call, and must not be modified.
	State *kernel.State
}

// newAppliedState describes the kernel's current state.
func newAppliedState(k *kernel.State, term uint64, events []*kernel.Event) AppliedState {
	return AppliedState{
		Index: k.AppliedIndex(), Term: term, Hash: k.HistoryHash(), StoreIndex: k.Index(), Now: k.Now(), Session: k.ClockSession(),
		Events: events, Members: k.Members(), Access: k.Access(), Quota: k.Settings().QuotaBytes, State: k,
	}
}

// observeRole reports raft's role and its changes. The filter function runs on raft's own goroutine, so the term
// belongs to the role.
func observeRole(rf *raft.Raft, o Observer) {
	if o == nil {
		return
	}
	used := func() {
		o.Configured(ConfigurationState{Stage: ConfigurationUsed, Servers: members.Latest(rf)})
	}
	used()
	o.Role(strings.ToLower(rf.State().String()), rf.CurrentTerm())
	rf.RegisterObserver(raft.NewObserver(nil, false, func(seen *raft.Observation) bool {
		if state, ok := seen.Data.(raft.RaftState); ok {
			used()
			o.Role(strings.ToLower(state.String()), rf.CurrentTerm())
		}
		return false
	}))
}

// stableStore is the stable store as raft uses it. It reports terms and votes to the observer, and stops the member
// when a write fails. Otherwise the member would go on without storing its votes, and raft would panic at the next
// term.
type stableStore struct {
	*wal.Stable
	fatal    func(error)
	observer Observer
	torn     bool              // an incomplete record was found at the start
	raft     func() *raft.Raft // returns nil while raft is being created
}

// stopOnFailure stops the member if err says that a write has failed. It returns err.
func (s stableStore) stopOnFailure(err error) error {
	if errors.Is(err, wal.ErrFailed) {
		s.fatal(fmt.Errorf("term and vote: %w", err))
	}
	return err
}

var (
	keyTerm     = []byte("CurrentTerm")
	keyVoteTerm = []byte("LastVoteTerm")
	keyVoteCand = []byte("LastVoteCand")
)

// SetUint64 implements raft.StableStore. There is no other notification of a candidate's new term.
func (s stableStore) SetUint64(key []byte, value uint64) error {
	err := s.stopOnFailure(s.Stable.SetUint64(key, value))
	if err != nil || s.observer == nil || string(key) != string(keyTerm) {
		return err
	}
	if rf := s.raft(); rf != nil {
		s.observer.Role(strings.ToLower(rf.State().String()), value)
	}
	return nil
}

// Set implements raft.StableStore. raft writes the term of a vote first and the candidate second. Then the vote is
// durable.
func (s stableStore) Set(key, value []byte) error {
	err := s.stopOnFailure(s.Stable.Set(key, value))
	if err != nil || s.observer == nil || string(key) != string(keyVoteCand) {
		return err
	}
	term, err := s.Stable.GetUint64(keyVoteTerm)
	if err != nil {
		return fmt.Errorf("read last vote term from stable store: %w", err)
	}
	s.observer.Voted(term, string(raftrpc.HostPort(raft.ServerAddress(value))), false)
	if s.torn {
		s.observer.Reached(ProbeVoteAfterTornRecord)
	}
	return nil
}

// readBack reports the vote on disk, if there is one.
func (s stableStore) readBack() error {
	if s.observer == nil {
		return nil
	}
	candidate, err := s.Get(keyVoteCand)
	if errors.Is(err, wal.ErrNotFound) {
		return nil
	}
	term, termErr := s.GetUint64(keyVoteTerm)
	if err = errors.Join(err, termErr); err != nil {
		return fmt.Errorf("read last vote from stable store: %w", err)
	}
	s.observer.Voted(term, string(raftrpc.HostPort(raft.ServerAddress(candidate))), true)
	return nil
}
