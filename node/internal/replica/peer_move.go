package replica

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/latency"
	"holdfast/transport/peer"

	"github.com/hashicorp/raft"
)

// ErrOldAddressInUse means that a member that announced a move is still responding at its old address.
var ErrOldAddressInUse = errors.New("a member with this ID is still running at the old address; stop the process that runs from a copy of the data directory, with SIGTERM")

var errUpdatedURLUnreachable = errors.New("the leader has not reached it there since 'member update'; restart it with that URL in --listen-peer-urls, or correct the URL with 'holdfast member update'")

// Mover announces this member's new address to the cluster, and handles announcements from other members.
type Mover struct {
	cfg       *Config
	state     *state
	roster    *members.Roster
	addresses *members.AddressBook
	batcher   *batcher
	proposer  proposer
}

// proposer proposes commands. See [Replica.Propose].
type proposer interface {
	Propose(context.Context, Caller, kernel.Command) (ProposeResult, error)
	proposeLocally(ctx context.Context, command []byte) (ProposeResult, error)
}

type moveRequest struct {
	Member   uint64   `json:"member"`
	PeerURLs []string `json:"peer_urls"`
	Unpin    bool     `json:"unpin,omitempty"`
}

func (r moveRequest) command() *kernel.UpdateMember {
	return &kernel.UpdateMember{ID: r.Member, PeerURLs: r.PeerURLs, Self: true, Unpin: r.Unpin}
}

var moveMethod = peer.Method[moveRequest, struct{}]{
	Service: members.Service,
	Name:    "move",
	Errors:  map[string]error{"no_leader": ErrNoLeader, "stopped": ErrStopped, "unknown": ErrUnknown},
}

// Announce notifies the leader of this member's new peer URLs. The request goes to all members, because a member that
// has moved receives no heartbeats and may not know the leader. On failure, Announce returns the leader's error if
// there is one. URLs that an operator has set are replaced only if unpin is set.
func (m *Mover) Announce(ctx context.Context, peerURLs []string, unpin bool) error {
	move := moveRequest{Member: m.cfg.ID, PeerURLs: peerURLs, Unpin: unpin}
	if m.batcher.isLeading() {
		return proposalError(m.proposer.Propose(ctx, Internal(), move.command()))
	}

	err := ErrNoLeader
	for reply := range moveMethod.CallAll(ctx, m.cfg.peers(), m.addresses.Others(), move) {
		var failed *peer.Error
		if !errors.As(reply.Err, &failed) {
			return nil // the leader has accepted the move
		}
		if !errors.Is(err, ErrNoLeader) {
			continue // keep the leader's error
		}
		// A member that is unreachable or stopping cannot act as the leader.
		if !failed.Remote || errors.Is(failed, ErrStopped) {
			err = fmt.Errorf("%w (%w)", ErrNoLeader, failed)
		} else {
			err = failed
		}
	}
	return err
}

// serveMove proposes an address change for another member of the same lineage. It fails if another process with that
// ID still responds at the old address: one of them is then running from a copy of the other's directory, and both could
// vote in the same term.
func (m *Mover) serveMove(ctx context.Context, from peer.Caller, req moveRequest) (none struct{}, err error) {
	if from.Identity.Lineage != m.cfg.Mux.Identity().Lineage {
		return none, transport.ErrForeign
	}
	move := req.command()
	command, err := m.state.encodeAs(Internal(), move)
	if err != nil {
		return none, err
	}

	newAddrs := members.PeerAddrs(new(move.Target()))
	if len(newAddrs) > 0 {
		m.addresses.NoteAnnounced(req.Member, newAddrs[0])
	}
	currentAddr := m.addresses.Locate(members.ServerID(req.Member), m.roster.Progress(req.Member).Addr)
	stillResponds := m.batcher.isLeading() && m.roster.Responsive(req.Member)
	if stillResponds && !m.leadToSameProcess(ctx, currentAddr, newAddrs) {
		return none, ErrOldAddressInUse
	}
	return none, proposalError(m.proposer.proposeLocally(ctx, command))
}

// leadToSameProcess reports whether a member's new addresses lead to the process at its current address. A member can
// listen on both, or be known by several names.
func (m *Mover) leadToSameProcess(ctx context.Context, current raft.ServerAddress, newAddrs []raft.ServerAddress) bool {
	if slices.Contains(newAddrs, current) {
		return true
	}
	ctx, cancel := latency.WithTimeout(ctx, m.roster.ElectionTimeout())
	defer cancel()
	l := m.cfg.links.Established(string(current))
	return l != nil && len(newAddrs) > 0 && l.Verify(ctx, string(newAddrs[0])) == nil
}

// reclaimAddress announces this member's address if the cluster has registered a different address, where the leader
// cannot reach it. This happens if a copy of the data directory was started during a partition. The leader rejects the
// change while the copy is running. An operator's update is never undone.
func (m *Mover) reclaimAddress(ctx context.Context) {
	if registered, found := m.QueryRegistration(ctx); found {
		m.correctRegistration(ctx, &registered)
	}
}

// QueryRegistration returns this member's entry in the cluster's member table, which may be newer than its own. It queries
// the other members in turn, and uses the first up-to-date response. found is false if there is none, or it has no such entry.
func (m *Mover) QueryRegistration(ctx context.Context) (_ kernel.Member, found bool) {
	for _, addr := range m.addresses.Others() {
		queryCtx, cancel := latency.WithTimeout(ctx, 2*m.roster.ElectionTimeout()) // the peer may query its leader
		info, err := QueryClusterInfo(queryCtx, m.cfg.Network, addr)
		cancel()
		if err != nil {
			continue
		}
		if info.Freshness != UpToDate || info.Lineage != m.cfg.Mux.Identity().Lineage {
			continue
		}
		i := slices.IndexFunc(info.Members, func(member kernel.Member) bool { return member.ID == m.cfg.ID })
		if i < 0 {
			break
		}
		return info.Members[i], true
	}
	return kernel.Member{}, false
}

// IsDuplicate reports whether info comes from another process that has this member's ID and lineage.
func (m *Mover) IsDuplicate(info ClusterInfo) bool {
	self := m.cfg.Mux.Identity()
	return self.HasLineage() && info.Lineage == self.Lineage && info.Member == m.cfg.ID && info.Process != m.cfg.links.Process()
}

// correctRegistration announces this member's address, unless its entry in the member table already contains it.
func (m *Mover) correctRegistration(ctx context.Context, registered *kernel.Member) {
	if len(registered.PeerURLs) == 0 {
		return
	}
	addr := m.roster.Addr()
	if !registered.Pinned && slices.Contains(members.PeerAddrs(registered), raft.ServerAddress(addr)) {
		addr = m.cfg.Addr // this member may have received the configuration that lists its copy
	}
	// The registered address may be newer than this member's configuration, and come from its own flags.
	isOwn := func(a raft.ServerAddress) bool { return string(a) == addr || string(a) == m.cfg.Addr }
	if slices.ContainsFunc(members.PeerAddrs(registered), isOwn) {
		return
	}

	registeredURL, err := url.Parse(members.MainURL(registered.PeerURLs))
	if err != nil {
		return
	}
	ownURL := *registeredURL
	ownURL.Host = addr
	if members.BecomesLoopback(ownURL.String(), registeredURL.String()) {
		return // a loopback address usually means that a flag is missing, not that the member has moved
	}

	problem := fmt.Sprintf("peer URL: this member is registered at %v instead of %v", registeredURL, &ownURL)
	if registered.Pinned {
		m.cfg.Log.WarnRecurring(problem, errUpdatedURLUnreachable)
		return
	}

	announceCtx, cancel := latency.WithTimeout(ctx, m.cfg.RequestTimeout())
	err = m.Announce(announceCtx, []string{ownURL.String()}, false /* unpin */)
	cancel()
	if err != nil {
		m.cfg.Log.WarnRecurring(problem, err)
		return
	}
	m.cfg.Log.Infof("peer URL: this member's registered URL %v is unreachable; changed it to %v", registeredURL, &ownURL)
}

// proposalError returns the error of a proposal, or else the state machine's rejection of it, or nil.
func proposalError(result ProposeResult, err error) error {
	if err == nil && result.Err != nil {
		err = result.Err
	}
	return err
}
