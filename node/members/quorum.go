package members

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
)

// urlInUse returns the peer URL of another member that has the address of one of m's, or "". raft
// refuses a configuration in which two servers have one address.
func urlInUse(m *kernel.Member, table []kernel.Member) string {
	addrs := PeerAddrs(m)
	for i := range table {
		for _, text := range table[i].PeerURLs {
			if addr := PeerAddr(text); table[i].ID != m.ID && addr != "" && slices.Contains(addrs, addr) {
				return text
			}
		}
	}
	return ""
}

// unsafeChange returns why a membership change could cost the cluster its quorum, or "" if it could not.
//
// A server is added as a learner, which costs nothing until it votes. But then the quorum is larger, and a cluster that
// already lacks a voter could not lose the new one. So, as in etcd, the responding voters must also be a majority of the
// larger cluster. A single voter is exempt.
func unsafeChange(c kernel.MemberChange, servers []raft.Server, at func(raft.Server) raft.ServerAddress, responded func(raft.ServerID) bool) string {
	member := c.Target()
	id, voters := ServerID(member.ID), Voters(servers)
	moves := func(s raft.Server) bool { return s.ID == id && !slices.Contains(PeerAddrs(&member), at(s)) }
	switch c.(type) {
	case *kernel.RemoveMember:
		return whyNeeded(id, servers, responded)
	case *kernel.AddMember:
		if len(voters) != 1 {
			return missingQuorum("after adding a voter,", voters, len(voters)+1, responded)
		}
	case *kernel.UpdateMember:
		if reason := whyNeeded(id, servers, responded); reason != "" && len(voters) != 1 && slices.ContainsFunc(voters, moves) {
			return "a member cannot vote while its address is changing, and " + reason
		}
	}
	return ""
}

// whyNeeded returns why the cluster cannot do without the vote of a server, or "" if it can.
func whyNeeded(id raft.ServerID, servers []raft.Server, responded func(raft.ServerID) bool) string {
	others := slices.DeleteFunc(Voters(servers), func(s raft.Server) bool { return s.ID == id })
	if len(others) == 0 {
		return "it is the only voter in the cluster; to shut down the cluster, stop the member instead"
	}
	return missingQuorum("without this member,", others, len(others), responded)
}

// missingQuorum is the quorum check of all membership changes. It returns "" if the voters that have responded are a
// majority of size, and otherwise a reason that begins with the description of the change.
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
