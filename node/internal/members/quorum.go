package members

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/kernel"

	"github.com/hashicorp/raft"
)

// urlInUse returns another member's peer URL that has the same address as one of m's peer URLs, or "". raft rejects
// configurations with duplicate addresses.
func urlInUse(m *kernel.Member, table []kernel.Member) string {
	addrs := PeerAddrs(m)
	for i := range table {
		if table[i].ID == m.ID {
			continue
		}
		for _, peerURL := range table[i].PeerURLs {
			if addr := PeerAddr(peerURL); addr != "" && slices.Contains(addrs, addr) {
				return peerURL
			}
		}
	}
	return ""
}

// unsafeChange returns the reason why a membership change risks losing quorum, or "" if it is safe.
//
// A new server starts as a learner and does not affect the quorum. Its promotion increases the quorum, however, so as
// in etcd the responding voters must also be a majority of the enlarged cluster. A cluster with a single voter is
// exempt from this check.
func unsafeChange(
	change kernel.MemberChange,
	servers []raft.Server,
	addressOf func(raft.Server) raft.ServerAddress,
	responded func(raft.ServerID) bool,
) string {
	member := change.Target()
	id := ServerID(member.ID)
	voters := Voters(servers)
	isMovingVoter := func(s raft.Server) bool { return s.ID == id && !slices.Contains(PeerAddrs(&member), addressOf(s)) }

	switch change.(type) {
	case *kernel.RemoveMember:
		return whyNeeded(id, servers, responded)
	case *kernel.AddMember:
		if len(voters) != 1 {
			return missingQuorum("after adding a voter,", voters, len(voters)+1, responded)
		}
	case *kernel.UpdateMember:
		reason := whyNeeded(id, servers, responded)
		if reason != "" && len(voters) != 1 && slices.ContainsFunc(voters, isMovingVoter) {
			return "a member cannot vote while its address is changing, and " + reason
		}
	}
	return ""
}

// isPartOfSetup reports whether a change only copies a server of the initial configuration to the member table.
func isPartOfSetup(change kernel.MemberChange, initial []raft.Server) bool {
	member := change.Target()
	i := slices.IndexFunc(initial, func(s raft.Server) bool { return s.ID == ServerID(member.ID) })
	_, isAddition := change.(*kernel.AddMember)
	return i >= 0 && (isAddition || slices.Contains(PeerAddrs(&member), initial[i].Address))
}

// whyNeeded returns the reason why a server's vote is needed for quorum, or "" if it is not.
func whyNeeded(id raft.ServerID, servers []raft.Server, responded func(raft.ServerID) bool) string {
	others := slices.DeleteFunc(Voters(servers), func(s raft.Server) bool { return s.ID == id })
	if len(others) == 0 {
		return "it is the only voter in the cluster; to shut down the cluster, stop the member instead"
	}
	return missingQuorum("without this member,", others, len(others), responded)
}

// missingQuorum is the quorum check shared by all membership changes. It returns "" if the responding voters are a
// majority of size, and otherwise an explanation prefixed with change.
func missingQuorum(change string, voters []raft.Server, size int, responded func(raft.ServerID) bool) string {
	var unresponsive []string
	for _, s := range voters {
		if !responded(s.ID) {
			unresponsive = append(unresponsive, fmt.Sprintf("%s at %s", s.ID, s.Address))
		}
	}
	if responding := len(voters) - len(unresponsive); responding <= size/2 {
		return fmt.Sprintf("%s only %d of %d voters would be reachable, which is not a quorum; first start or remove the unreachable members: %s",
			change, responding, size, strings.Join(unresponsive, ", "))
	}
	return ""
}
