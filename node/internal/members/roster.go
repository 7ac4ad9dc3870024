package members

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
	"holdfast/transport"
	"holdfast/transport/peer"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
)

// Compile-time check that the transport can track the progress of every member.
const _ = uint(raftrpc.MaxProgress - kernel.MaxMembers)

// pollInterval is how often a leader rechecks whether a membership change is possible.
const pollInterval = 20 * time.Millisecond

// ErrNoSuccessor means that no other voter can take over leadership.
var ErrNoSuccessor = errors.New("no other voter is reachable")

// Raft is a running raft instance. Except where noted, its methods are those of [raft.Raft].
type Raft interface {
	State() raft.RaftState
	CurrentTerm() uint64
	CommitIndex() uint64
	LastIndex() uint64
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
	Stats() map[string]string
	GetConfiguration() raft.ConfigurationFuture
	VerifyLeader() raft.Future

	AddVoter(id raft.ServerID, addr raft.ServerAddress, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	AddNonvoter(id raft.ServerID, addr raft.ServerAddress, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	DemoteVoter(id raft.ServerID, prevIndex uint64, timeout time.Duration) raft.IndexFuture
	RemoveServer(id raft.ServerID, prevIndex uint64, timeout time.Duration) raft.IndexFuture

	// Await waits until a future completes or the instance stops.
	Await(raft.Future) error
}

// Source supplies a [Roster] with the member's current state.
type Source interface {
	// Raft returns the current instance, which is replaced when raft restarts.
	Raft() Raft
	// Table returns the applied member table, and whether the cluster has been set up.
	Table() (table []kernel.Member, setUp bool)
	// Applied returns the applied state.
	Applied() *kernel.View
	// Committed returns the applied configuration.
	Committed() (*Configuration, error)
	// LastCommandTerm returns the term of the last applied entry with commands.
	LastCommandTerm() uint64
	// ElectionTimeout returns the current election timeout, which grows while members are slow.
	ElectionTimeout() time.Duration
	// PeerClient returns the client for RPCs to other members.
	PeerClient() peer.Client
	// TransferTo transfers leadership to a voter.
	TransferTo(successor raft.Server) error
}

// Roster is one member's view of the cluster: the member table, the raft configuration and, on the leader, follower
// progress. All exported fields are required. Its methods are safe for concurrent use once raft has started.
type Roster struct {
	Source
	// Self holds the address from this member's flags, which may be obsolete; see [Roster.Addr].
	Self      Peer
	Transport *raftrpc.Transport

	moving atomic.Bool
}

// Addr returns this member's address, which is the address in the latest configuration. The flags apply only while the
// member is moving or is not in the configuration.
func (r *Roster) Addr() string {
	if r.Moving() {
		return r.Self.Addr
	}
	self := ServerID(r.Self.ID)
	for _, s := range Latest(r.Raft()) {
		if s.ID == self {
			return string(raftrpc.HostPort(s.Address))
		}
	}
	return r.Self.Addr
}

// Moving reports whether this member is moving to the address from its flags.
func (r *Roster) Moving() bool { return r.moving.Load() }

// SetMoving sets the result of [Roster.Moving].
func (r *Roster) SetMoving(moving bool) { r.moving.Store(moving) }

// Servers returns the members of the latest configuration, including learners.
func (r *Roster) Servers() []Peer { return PeersOf(Latest(r.Raft())) }

// Voters returns the voters of the latest configuration.
func (r *Roster) Voters() []Peer { return PeersOf(Voters(Latest(r.Raft()))) }

// Leader returns the member ID of the leader, or 0 if none is known.
func (r *Roster) Leader() uint64 {
	_, id := r.Raft().LeaderWithID()
	return MemberID(id)
}

// IsLeader reports whether this member is the leader.
func (r *Roster) IsLeader() bool { return r.Raft().State() == raft.Leader }

// IsVoter reports whether this member has applied a configuration in which it votes.
func (r *Roster) IsVoter() bool {
	current, err := r.Committed()
	return err == nil && current.IsVoter(r.Self.ID)
}

// Progress returns a follower's replication progress, as tracked by this leader.
func (r *Roster) Progress(id uint64) raftrpc.Progress { return r.Transport.Progress(ServerID(id)) }

// Responsive reports whether a member has responded to this leader within two election timeouts, and no request
// has failed since. It is meant for changes of the membership and the leader; reports use package timing.
func (r *Roster) Responsive(id uint64) bool {
	return id == r.Self.ID || time.Since(r.Progress(id).Responded) < 2*r.ElectionTimeout()
}

func (r *Roster) responsive(id raft.ServerID) bool { return r.Responsive(MemberID(id)) }

// Poll sends heartbeats immediately. The returned function reports whether a server has acknowledged a request sent
// after the call. Older responses are ignored, because the voter may have failed since.
func (r *Roster) Poll() (responded func(raft.ServerID) bool) {
	lastRequest := r.Transport.LastRequestNumber()
	r.Transport.ForceHeartbeats(lastRequest)
	r.Raft().VerifyLeader() // called only to trigger heartbeats
	return func(id raft.ServerID) bool {
		return id == ServerID(r.Self.ID) || r.Transport.Progress(id).Number > lastRequest
	}
}

// pollCaughtUp is like Poll, but a server must also have synced the entries that were committed before the call. A voter
// whose disk hangs still responds to heartbeats, but cannot help to commit.
func (r *Roster) pollCaughtUp() (responded func(raft.ServerID) bool) {
	committed := r.Raft().CommitIndex()
	acknowledged := r.Poll()
	return func(id raft.ServerID) bool {
		return id == ServerID(r.Self.ID) || acknowledged(id) && r.Transport.Progress(id).Match >= committed
	}
}

// Await waits up to an election timeout for a condition, and reports whether it holds.
func (r *Roster) Await(ctx context.Context, holds func() bool) bool {
	deadline := time.Now().Add(r.ElectionTimeout())
	for !holds() {
		if time.Now().After(deadline) || !wait.Sleep(ctx, pollInterval/4) {
			return false
		}
	}
	return true
}

// Successor returns the responsive voter with the longest log, excluding this leader.
func (r *Roster) Successor(servers []raft.Server) (best raft.Server, ok bool) {
	longest := uint64(0)
	for _, s := range Voters(servers) {
		match := r.Transport.Progress(s.ID).Match
		eligible := s.ID != ServerID(r.Self.ID) && r.responsive(s.ID)
		if eligible && match >= longest {
			best = s
			longest = match
			ok = true
		}
	}
	return best, ok
}

// Service is the RPC service between members. Peers with a client agent certificate cannot connect to it.
var Service = peer.Service{Proto: transport.ProtoControl, MaxRequestBytes: 1 << 20, MaxResponseBytes: 4 << 20}
