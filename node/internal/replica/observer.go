package replica

import (
	"strings"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
	"holdfast/node/internal/members"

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
	// Synced is called once the log is durable up to last, before that is acknowledged.
	Synced(last uint64)
	// Reading is called when a linearizable read arrives. The result is called if the read succeeds, with its read index and
	// the log index of the state that it returns.
	Reading() (served func(readIndex, applied uint64))
	// ChangingMembers is called before the leader checks a membership change. The result is called if the change passes,
	// before it is proposed.
	ChangingMembers(kernel.MemberChange) (accepted func())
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

// observeRole reports raft's current role and every later change to o. It reports from within a raft observer's
// filter, which runs on raft's goroutine, so that the term is consistent with the role.
func observeRole(rf *raft.Raft, o Observer) {
	if o == nil {
		return
	}
	reportConfiguration := func() {
		o.Configured(ConfigurationState{Stage: ConfigurationUsed, Servers: members.Latest(rf)})
	}
	reportConfiguration()
	o.Role(strings.ToLower(rf.State().String()), rf.CurrentTerm())

	filter := func(observation *raft.Observation) bool {
		if state, ok := observation.Data.(raft.RaftState); ok {
			reportConfiguration()
			o.Role(strings.ToLower(state.String()), rf.CurrentTerm())
		}
		return false // there is no channel to send the observation to
	}
	rf.RegisterObserver(raft.NewObserver(nil, false /* blocking */, filter))
}

// Probe identifies a rare condition that simulations should exercise, such as a raft restart. It corresponds to a code
// probe in FoundationDB, and is unrelated to health checks.
type Probe string

// Probes reported by a replica.
const (
	// ProbeDeposedWithWrites fires when a leader is deposed with entries in flight, whose outcome is then unknown.
	ProbeDeposedWithWrites Probe = "deposed leader with writes in flight"
	// ProbeReadAcrossElection fires when leadership is lost during a read round.
	ProbeReadAcrossElection Probe = "read round across an election"
	// ProbeRaftRestart fires when raft is restarted because a snapshot install removed entries that it still
	// references.
	ProbeRaftRestart Probe = "raft restart after a snapshot install"
	// ProbeVoteAfterTornRecord fires when a member votes after finding a torn stable store record at startup.
	ProbeVoteAfterTornRecord Probe = "vote after a torn stable record"
	// ProbeNoWatermark fires when a non-empty log is opened without a record of which entries are durable.
	ProbeNoWatermark Probe = "log opened without a sync watermark"
	// ProbeForwardBroken fires when the connection breaks while a forwarded write awaits its response.
	ProbeForwardBroken Probe = "forwarded write whose connection broke"
	// ProbeUncommittedTail fires when a leader opens its clock session after uncommitted entries.
	ProbeUncommittedTail Probe = "session opened with an uncommitted tail"
	// ProbeSnapshotDuringBatch fires when the size threshold triggers a snapshot while an entry is in flight.
	ProbeSnapshotDuringBatch Probe = "snapshot due while a batch is in flight"
	// ProbeDroppedData fires when a member drops its data, because the leader's snapshot does not fit beside it.
	ProbeDroppedData Probe = "data dropped for a snapshot"
	// ProbeSnapshotDuringRestore fires when a snapshot is taken while a restore has staged data.
	ProbeSnapshotDuringRestore Probe = "snapshot in the middle of a restore"
	// ProbeSnapshotFromMemory fires when a leader sends its applied state in place of a snapshot file.
	ProbeSnapshotFromMemory Probe = "snapshot sent from memory"
	// ProbeHandover fires when a leader hands over because another voter would lead better.
	ProbeHandover Probe = "leader handed over to a better one"
	// ProbeFeatureLevel fires when upgrading the last member raises the cluster's feature level. Probes omits it,
	// because it cannot fire if all members run the same build.
	ProbeFeatureLevel Probe = "feature level raised by an upgrade"
)

// Probes returns the probes that simulations are expected to reach.
func Probes() []Probe {
	return []Probe{
		ProbeDeposedWithWrites,
		ProbeReadAcrossElection,
		ProbeRaftRestart,
		ProbeVoteAfterTornRecord,
		ProbeNoWatermark,
		ProbeForwardBroken,
		ProbeUncommittedTail,
		ProbeSnapshotDuringBatch,
		ProbeSnapshotDuringRestore,
		ProbeDroppedData,
		ProbeSnapshotFromMemory,
		ProbeHandover,
	}
}

func (c *Config) notifyReached(p Probe) {
	if c.Observer != nil {
		c.Observer.Reached(p)
	}
}
