package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/transport"
)

// hadLog knows which members have had a log in this cluster.
//
// A member with an empty disk asks the others at its start whether it has run before. If none of them
// answers, it takes part in making a new cluster. Until that has a lineage, nothing but this list
// distinguishes the member from a new one of this cluster. With its vote an old member could lead again,
// and with its disk commit entries that the real disk lacks when it is back.
type hadLog struct {
	members atomic.Pointer[[]uint64]
	table   []kernel.Member // the last one that noteMembers has seen
}

// noteMembers remembers which members have had a log, also for the next start. A member publishes its
// client URLs, and that through its own log. While a log is read again, the table lacks members that
// the list has already.
func (g *peerGuard) noteMembers(k *kernel.State) error {
	h, table := &g.hadLog, k.Members()
	if len(table) == len(h.table) && (len(table) == 0 || &table[0] == &h.table[0]) { // changes copy the table
		return nil
	}
	h.table = table
	known := *h.members.Load()
	ids := slices.DeleteFunc(slices.Clone(known), k.MemberRemoved)
	for i := range table {
		if len(table[i].ClientURLs) > 0 && !slices.Contains(ids, table[i].ID) {
			ids = append(ids, table[i].ID)
		}
	}
	if slices.Equal(ids, known) {
		return nil
	}
	if err := g.cfg.SaveHadLog(ids); err != nil {
		return fmt.Errorf("save the list of initialized members: %w", err)
	}
	h.members.Store(&ids)
	return nil
}

// checkPeerLog returns an error if the member at addr, which has sent its identity, has lost its log.
func (g *peerGuard) checkPeerLog(addr string, peer transport.ClusterIdentity) error {
	none := kernel.Lineage{}
	if g.cfg.Mux.Identity().Lineage == none || peer.Lineage != none {
		return nil
	}
	rf := g.raft.Load()
	if rf == nil {
		return errRaftStarting
	}
	for _, s := range members.Latest(rf) {
		if g.addresses.Locate(s.ID, s.Address) == raft.ServerAddress(addr) && slices.ContainsFunc(*g.hadLog.members.Load(), func(id uint64) bool { return members.ServerID(id) == s.ID }) {
			return fmt.Errorf("member %s at %s: %w", s.ID, addr, errLostLog)
		}
	}
	return nil
}

var (
	errLostLog      = errors.New("the member was already initialized, but its log is empty; start it with its original --data-dir, or remove it and add it again; see docs/troubleshooting.md")
	errRaftStarting = errors.New("raft is starting")
)
