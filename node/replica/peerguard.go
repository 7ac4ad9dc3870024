package replica

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/logs"
	"holdfast/node/members"
	"holdfast/transport"
	"holdfast/transport/raftrpc"
)

// peerGuard keeps this member from exchanging log entries and votes with the wrong peers: members of another cluster,
// copies of a member's data directory, and members that have lost their log.
type peerGuard struct {
	cfg       *Config
	raft      *raftHandle
	roster    *members.Roster
	addresses *members.AddressBook
	hadLog    hadLog
}

// adoptCluster persists the lineage and the list of members that have had a log. After a restart, both are needed
// before the log is replayed.
func (g *peerGuard) adoptCluster(k *kernel.State) error {
	if err := g.AdoptLineage(k.Lineage()); err != nil {
		return err
	}
	return g.noteMembers(k)
}

// AdoptLineage saves a committed lineage in raft/id and uses it for new connections. The replica calls it before it
// applies any later entry. From then on this member rejects peers of other lineages, even after a restart. A zero
// lineage is ignored, and a lineage that differs from the saved value is an error.
func (g *peerGuard) AdoptLineage(l kernel.Lineage) error {
	self := g.cfg.Mux.Identity()
	switch {
	case l == self.Lineage || l == kernel.Lineage{}:
		return nil
	case self.Lineage != kernel.Lineage{}:
		return fmt.Errorf("lineage: the log has lineage ID %v, but raft/id has %x; the data directory contains files from different members; restore a matching set of files; see docs/troubleshooting.md",
			l, self.Lineage)
	}
	if err := g.cfg.SaveLineage(l); err != nil {
		return fmt.Errorf("save lineage ID: %w", err)
	}
	self.Lineage = l
	g.cfg.Mux.SetIdentity(self)
	g.roster.Transport.DropIdle() // idle connections were opened without a lineage
	return nil
}

// dial opens a connection to a peer and sends it this member's identity.
func (g *peerGuard) dial(ctx context.Context, addr string, proto transport.Proto) (net.Conn, error) {
	c, peer, err := transport.DialProto(ctx, g.cfg.Network, addr, proto, g.cfg.Mux.Identity())
	if errors.Is(err, transport.ErrForeign) {
		logForeign(g.cfg.Log, fmt.Sprintf("peer %s rejected this member's %v connection", addr, proto), err)
	}
	if err != nil || proto != transport.ProtoRaft {
		return c, err
	}
	if err := g.checkPeerLog(addr, peer); err != nil {
		if errors.Is(err, errLostLog) {
			logForeign(g.cfg.Log, "not replicating to peer "+addr, err)
		}
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// isMember reports whether the peer of an accepted connection has sent this cluster's ID.
func (g *peerGuard) isMember(c net.Conn) bool {
	return g.cfg.Mux.Peer(c).Cluster == g.cfg.Mux.Identity().Cluster
}

func (g *peerGuard) logRejectedPeer(peer net.Addr, cause error) {
	logForeign(g.cfg.Log, fmt.Sprintf("rejected peer %s; no data was accepted", hostOf(peer)), cause)
}

// admit rejects raft requests from members of other clusters. It also rejects vote requests from a copy of a member's
// data directory at another address, because the copy and the original could both vote in the same term.
func (g *peerGuard) admit(c net.Conn, class raftrpc.Class, sender raft.RPCHeader) error {
	if err := g.cfg.Mux.Check(c); err != nil {
		g.logRejectedPeer(c.RemoteAddr(), err)
		return err
	}
	if class != raftrpc.ClassVote {
		return nil
	}
	err := g.checkAddress(raft.ServerID(sender.ID), raft.ServerAddress(sender.Addr))
	if err != nil {
		logForeign(g.cfg.Log, fmt.Sprintf("rejected vote request from %s", hostOf(c.RemoteAddr())), err)
	}
	return err
}

// checkAddress returns an error if addr is not the address that raft uses for the member.
func (g *peerGuard) checkAddress(id raft.ServerID, addr raft.ServerAddress) error {
	rf := g.raft.Load()
	if rf == nil { // raft is still starting
		return nil
	}
	for _, s := range members.Latest(rf) {
		if s.ID == id && g.addresses.Locate(id, s.Address) != addr {
			return fmt.Errorf("%w: member %s is at %s, not at %s", errOtherAddress, id, s.Address, addr)
		}
	}
	return nil
}

var errOtherAddress = errors.New("the candidate's address differs from its registered address; if it is running from a copy of a member's data directory, stop it; if the member has moved, it can vote again once the other members confirm its new address; see docs/members.md")

// logForeign logs an error involving a member of another cluster. It ignores peers without a lineage (the cluster's
// random ID), because the members of a new cluster learn the lineage at slightly different times.
func logForeign(log *logs.Logger, what string, cause error) {
	if errors.Is(cause, transport.ErrNoLineage) {
		return
	}
	advice := ""
	if errors.Is(cause, transport.ErrForeign) {
		advice = "; to form a single cluster, keep the members whose data you need, and add the others again after removing their raft/ directory; otherwise, check whether a peer address was reused; see docs/troubleshooting.md"
	}
	log.Warnf("%s: %v%s", what, cause, advice)
}

// hostOf returns a peer's address without the ephemeral port.
func hostOf(peer net.Addr) string {
	host, _, err := net.SplitHostPort(peer.String())
	if err != nil {
		return peer.String()
	}
	return host
}
