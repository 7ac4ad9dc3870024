package replica

import (
	"errors"
	"fmt"
	"strings"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
	"holdfast/node/members"
	"holdfast/transport/raftrpc"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// Observer receives notifications of a member's activity, for tests, traces and audits. Its methods are called
// synchronously. They must return quickly and must not call back into the replica.
type Observer interface {
	// Applied is called for each command entry, in log order. The events must not be modified.
	Applied(AppliedState)
	// Role is called with raft's role and term at startup, and whenever either changes.
	Role(state string, term uint64)
	// Voted is called once a vote is durable. candidate is a peer address. At startup it is called with readBack set
	// for the vote found on disk.
	Voted(term uint64, candidate string, readBack bool)
	// Storing is called before the log stores the entries from first to last, which all have the given term.
	Storing(first, last, term uint64)
	// Configured is called when a raft configuration reaches a [ConfigurationStage].
	Configured(ConfigurationState)
	// Reached is called when a probe fires.
	Reached(Probe)
}

// ConfigurationStage is a stage in the life cycle of a raft configuration.
type ConfigurationStage string

const (
	// ConfigurationStored means that the configuration is about to be appended to the log, at which point it takes
	// effect.
	ConfigurationStored ConfigurationStage = "stored"
	// ConfigurationApplied means that the configuration is committed and applied on this member.
	ConfigurationApplied ConfigurationStage = "applied"
	// ConfigurationUsed means that the configuration is in effect. It is reported with each role change, and before an
	// append if log truncation has reverted the configuration.
	ConfigurationUsed ConfigurationStage = "used"
)

// ConfigurationState is a raft configuration and its stage.
type ConfigurationState struct {
	Stage       ConfigurationStage
	Index, Term uint64 // position of the configuration entry; 0 for ConfigurationUsed
	Servers     []raft.Server
}

// AppliedState describes the kernel's state after it has applied an entry or restored a snapshot.
type AppliedState struct {
	Index      kernel.LogIndex
	Term       uint64 // term of the entry, or of the clock session after a restore
	Hash       uint64 // history hash
	StoreIndex tree.Index
	Now        clustertime.Time // cluster time
	Session    kernel.ClockSession
	// Restored reports whether the state was loaded from a snapshot, in which case Events is empty.
	Restored bool
	Events   []*tree.Event
	// Entry is the encoded entry, and Results has the result of each of its commands.
	Entry   []byte
	Results []kernel.Result
	// Swapped describes the archive restore that the entry completed, or is nil.
	Swapped *kernel.Swapped
	// Members is the member table. Each change allocates a new slice.
	Members []kernel.Member
	// Access holds the users and roles. Each change allocates a new value.
	Access *access.Access
	// Quota is the storage quota in bytes, or 0 if unset.
	Quota int64
	// State is the state itself. It is valid only during the call, and must not be modified.
	State *kernel.State
}

func newAppliedState(k *kernel.State, term uint64, events []*tree.Event) AppliedState {
	return AppliedState{
		Index:      k.AppliedIndex(),
		Term:       term,
		Hash:       k.HistoryHash(),
		StoreIndex: k.Index(),
		Now:        k.Now(),
		Session:    k.ClockSession(),
		Events:     events,
		Members:    k.Members(),
		Access:     k.Access(),
		Quota:      k.Settings().QuotaBytes,
		State:      k,
	}
}

// observeRole reports raft's role changes to o. The filter runs on raft's goroutine, so the term is consistent with the
// role.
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

// stableStore wraps the stable store for raft. It reports terms and votes to the observer, and stops the member if a
// write fails. Otherwise the member would keep running without persisting its votes, and raft would panic in the next
// term.
type stableStore struct {
	*wal.Stable
	disk     *diskMonitor
	fatal    func(error)
	observer Observer
	torn     bool              // a torn record was found at startup
	raft     func() *raft.Raft // returns nil while raft is being created
}

// write runs and measures a write, and stops the member if it fails.
func (s stableStore) write(set func() error) error {
	err := s.disk.measure(set)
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

// SetUint64 implements raft.StableStore. It reports new terms to the observer, because raft emits no observation when a
// candidate increments its term.
func (s stableStore) SetUint64(key []byte, value uint64) error {
	err := s.write(func() error { return s.Stable.SetUint64(key, value) })
	if err != nil || s.observer == nil || string(key) != string(keyTerm) {
		return err
	}
	if rf := s.raft(); rf != nil {
		s.observer.Role(strings.ToLower(rf.State().String()), value)
	}
	return nil
}

// Set implements raft.StableStore. raft writes a vote's term before its candidate, so this write makes the vote
// durable.
func (s stableStore) Set(key, value []byte) error {
	err := s.write(func() error { return s.Stable.Set(key, value) })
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

// readBack reports the persisted vote, if any, to the observer.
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
