package guard

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

// hadLog tracks which members have ever had a log in this cluster.
//
// A member that starts with an empty disk queries its peers to find out whether it has run before. If none responds, it
// starts to bootstrap a new cluster. Until it has a lineage, only this list distinguishes it from a new member. It must
// be excluded, because its vote could elect a stale leader, and its acknowledgments could commit entries that are
// missing once the original disk returns.
type hadLog struct {
	members atomic.Pointer[[]uint64]
	table   []kernel.Member // last member table seen by noteMembers
}

func (h *hadLog) contains(server raft.ServerID) bool {
	ids := *h.members.Load()
	return slices.ContainsFunc(ids, func(id uint64) bool { return members.ServerID(id) == server })
}

// isSameTable reports whether two member tables are the same version. The table is copy-on-write, so comparing the
// addresses is enough.
func isSameTable(a, b []kernel.Member) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// noteMembers persists the IDs of the members that have had a log, as shown by their published client URLs. Only
// removed members are dropped, because the table is incomplete during log replay.
func (g *Peers) noteMembers(k *kernel.State) error {
	table := k.Members()
	if isSameTable(table, g.hadLog.table) {
		return nil
	}
	g.hadLog.table = table

	known := *g.hadLog.members.Load()
	ids := slices.DeleteFunc(slices.Clone(known), k.MemberRemoved)
	for _, member := range table {
		hasPublished := len(member.ClientURLs) > 0
		if hasPublished && !slices.Contains(ids, member.ID) {
			ids = append(ids, member.ID)
		}
	}
	if slices.Equal(ids, known) {
		return nil
	}
	if err := g.store.SaveHadLog(ids); err != nil {
		return fmt.Errorf("save the list of initialized members: %w", err)
	}
	g.hadLog.members.Store(&ids)
	return nil
}

// CheckPeer checks the peer of each raft request that this member sends, whichever member dialed the link. It returns an
// error if the peer has lost its log, because its votes and acknowledgments must not count. That is the case if it is
// known to have had a log, but lacks the lineage that this cluster has committed.
func (g *Peers) CheckPeer(to *link.Link) error {
	if to.Identity().HasLineage() || !g.cfg.Mux.Identity().HasLineage() || !g.hadLog.contains(raft.ServerID(to.MemberID())) {
		return nil
	}
	err := fmt.Errorf("member %s: %w", to.MemberID(), errLostLog)
	logForeign(g.cfg.Log, "not replicating to peer "+hostOf(to.RemoteAddr()), err)
	return err
}

var errLostLog = errors.New("the member was already initialized, but its log is empty; start it with its original --data-dir, or remove it and add it again; see docs/guides/troubleshooting.md")
