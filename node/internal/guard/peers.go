package guard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"holdfast/internal/invariant"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
)

// Locator returns the address that raft dials for a server. See [members.AddressBook.Locate].
type Locator interface {
	Locate(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress
}

// IdentityStore persists what [Peers] needs after a restart, before the log is replayed.
type IdentityStore interface {
	// SaveLineage persists the cluster's lineage.
	SaveLineage(kernel.Lineage) error
	// SaveHadLog persists the IDs of the members that have had a log.
	SaveHadLog([]uint64) error
}

// Peers keeps this member from exchanging log entries and votes with the wrong peers: members of another cluster,
// copies of a member's data directory, and members that have lost their log.
type Peers struct {
	cfg       *Config
	raft      Raft
	addresses Locator
	store     IdentityStore
	hadLog    hadLog
}

// NewPeers returns a guard for peer connections. hadLog is the list that was last saved to store.
func NewPeers(cfg *Config, raft Raft, addresses Locator, store IdentityStore, hadLog []uint64) *Peers {
	g := &Peers{cfg: cfg, raft: raft, addresses: addresses, store: store}
	g.hadLog.members.Store(&hadLog)
	return g
}

// AdoptCluster persists the lineage and the list of members that have had a log. After a restart, both are needed
// before the log is replayed.
func (g *Peers) AdoptCluster(k *kernel.State) error {
	if err := g.AdoptLineage(k.Lineage()); err != nil {
		return err
	}
	if err := g.noteMembers(k); err != nil {
		return err
	}
	invariant.Check(func() error { return g.verify(k) })
	return nil
}

// verify compares the lineage and the list of members that have had a log with the state that they were adopted from.
func (g *Peers) verify(k *kernel.State) error {
	if sent := g.cfg.Mux.Identity().Lineage; isAssigned(k.Lineage()) && sent != k.Lineage() {
		return fmt.Errorf("guard: peers receive lineage %x, want %v", sent, k.Lineage())
	}
	ids := *g.hadLog.members.Load()
	for _, member := range k.Members() {
		if len(member.ClientURLs) > 0 && !slices.Contains(ids, member.ID) {
			return fmt.Errorf("guard: member %x is missing from the initialized members %x", member.ID, ids)
		}
	}
	if slices.ContainsFunc(ids, k.MemberRemoved) {
		return fmt.Errorf("guard: the initialized members %x include a removed member", ids)
	}
	return nil
}

// AdoptLineage saves a committed lineage in member/id and sends it to the peers. The replica calls it before it
// applies any later entry. From then on this member rejects peers of other lineages, even after a restart. A zero
// lineage is ignored, and a lineage that differs from the saved value is an error.
func (g *Peers) AdoptLineage(lineage kernel.Lineage) error {
	self := g.cfg.Mux.Identity()
	if !isAssigned(lineage) || lineage == self.Lineage {
		return nil
	}
	if isAssigned(self.Lineage) {
		return fmt.Errorf("lineage: the log has lineage ID %v, but member/id has %x; the data directory contains files from different members; restore a matching set of files; see docs/guides/troubleshooting.md",
			lineage, self.Lineage)
	}

	if err := g.store.SaveLineage(lineage); err != nil {
		return fmt.Errorf("save lineage ID: %w", err)
	}
	self.Lineage = lineage
	g.cfg.Mux.SetIdentity(self)
	g.cfg.Links.IdentityChanged()
	return nil
}

// isAssigned reports whether a lineage is set. It is zero until the cluster has committed one.
func isAssigned(lineage kernel.Lineage) bool { return lineage != kernel.Lineage{} }

// Dial opens one connection of a link, and logs a rejection by a member of another cluster.
func (g *Peers) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, _, err := transport.DialProto(ctx, g.cfg.Network, addr, transport.ProtoLink, g.cfg.Mux.Identity())
	if errors.Is(err, transport.ErrForeign) {
		logForeign(g.cfg.Log, fmt.Sprintf("peer %s rejected this member's connection", addr), err)
	}
	return c, err
}

// LogRejectedPeer logs that a connection from peer was rejected.
func (g *Peers) LogRejectedPeer(peer net.Addr, cause error) {
	logForeign(g.cfg.Log, fmt.Sprintf("rejected peer %s; no data was accepted", hostOf(peer)), cause)
}

// Admit checks each raft request that arrives, whichever member dialed the link. Once this member has a lineage, it
// rejects peers without the same lineage. It also rejects vote requests from a copy of a member's data directory,
// because the copy and the original could both vote in the same term.
func (g *Peers) Admit(ctx context.Context, from *link.Link, class raftrpc.Class, sender raft.RPCHeader) error {
	if self := g.cfg.Mux.Identity(); self.HasLineage() && from.Identity().Lineage != self.Lineage {
		err := self.ForeignError(from.Identity())
		g.LogRejectedPeer(from.RemoteAddr(), err)
		return err
	}
	if class != raftrpc.ClassVote {
		return nil
	}
	err := g.checkCandidate(ctx, from, sender)
	if err != nil {
		logForeign(g.cfg.Log, fmt.Sprintf("rejected vote request from %s", hostOf(from.RemoteAddr())), err)
	}
	return err
}

// checkCandidate returns an error unless a candidate advertises its registered address, and is the process there.
func (g *Peers) checkCandidate(ctx context.Context, from *link.Link, sender raft.RPCHeader) error {
	if err := g.CheckAddress(raft.ServerID(sender.ID), raft.ServerAddress(sender.Addr)); err != nil {
		return err
	}
	if err := from.Verify(ctx, string(sender.Addr)); err != nil {
		return fmt.Errorf("cannot verify that the candidate is member %s at %s: %w; if it is running from a copy of that member's data directory, stop it; otherwise, check that its peer port is reachable",
			sender.ID, sender.Addr, err)
	}
	return nil
}

// CheckAddress returns an error if addr is not the address that raft uses for the member.
func (g *Peers) CheckAddress(id raft.ServerID, addr raft.ServerAddress) error {
	servers, started := g.raft.Latest()
	if !started {
		return nil // there is no configuration to compare with yet
	}
	for _, s := range servers {
		if s.ID == id && g.addresses.Locate(id, s.Address) != addr {
			return fmt.Errorf("%w: member %s is at %s, not at %s", ErrOtherAddress, id, s.Address, addr)
		}
	}
	return nil
}

// ErrOtherAddress means that a candidate is not at its registered address.
var ErrOtherAddress = errors.New("the candidate's address differs from its registered address; if it is running from a copy of a member's data directory, stop it; if the member has moved, it can vote again once the other members confirm its new address; see docs/guides/members.md")

// logForeign logs an error involving a member of another cluster. It ignores peers without a lineage (the cluster's
// random ID), because the members of a new cluster learn the lineage at slightly different times.
func logForeign(log *logs.Logger, what string, cause error) {
	if errors.Is(cause, transport.ErrNoLineage) {
		return
	}
	advice := ""
	if errors.Is(cause, transport.ErrForeign) {
		advice = "; to form a single cluster, and only if neither is a copy, keep the members whose data you need, and add the others again after renaming their member/ directory; otherwise, check whether a peer address was reused; see docs/guides/troubleshooting.md"
	}
	log.Warnf("%s: %v%s", what, cause, advice)
}

// LogFailedLink logs that a link to peer has failed.
func (g *Peers) LogFailedLink(peer net.Addr, cause error) {
	if errors.Is(cause, transport.ErrForeign) {
		g.LogRejectedPeer(peer, cause)
		return
	}
	g.cfg.Log.InfoRecurring("the link to "+hostOf(peer)+" was closed", cause)
}

// hostOf returns a peer's address without the ephemeral port.
func hostOf(peer net.Addr) string {
	host, _, err := net.SplitHostPort(peer.String())
	if err != nil {
		return peer.String()
	}
	return host
}
