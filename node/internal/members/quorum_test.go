package members

import (
	"slices"
	"testing"

	"holdfast/kernel"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
)

// A voter can be removed if a majority of the others respond.
func TestVoterRemovalRequiresQuorum(t *testing.T) {
	servers := []raft.Server{{ID: "1"}, {ID: "2"}, {ID: "3"}, {ID: "4", Suffrage: raft.Nonvoter}}
	for _, test := range []struct {
		responding []raft.ServerID
		want       bool
	}{
		{[]raft.ServerID{"1", "2", "3"}, true},
		{[]raft.ServerID{"1", "3"}, true},
		{[]raft.ServerID{"1", "2"}, false}, // only one of the two remaining voters responds
		{[]raft.ServerID{"1", "2", "4"}, false},
	} {
		assert.Equal(t, test.want,
			whyNeeded("2", servers, func(id raft.ServerID) bool { return slices.Contains(test.responding, id) }) == "",
			"%v", test.responding)
	}
	assert.Contains(t, whyNeeded("1", servers[:1], func(raft.ServerID) bool { return true }), "the only voter")
}

// The learners always respond, and never count.
func TestChangesRequireQuorumOfResultingVoters(t *testing.T) {
	for voters := uint64(1); voters <= 5; voters++ {
		for up := uint64(1); up <= voters; up++ {
			responded := func(id raft.ServerID) bool { return MemberID(id) <= up || MemberID(id) > voters }
			canSpare := 2*(up-1) > voters-1
			for change, safe := range map[kernel.MemberChange]bool{
				&kernel.AddMember{}:                                                            voters == 1 || 2*up > voters+1,
				&kernel.RemoveMember{ID: 1}:                                                    canSpare,
				&kernel.RemoveMember{ID: voters + 1}:                                           2*up > voters,
				&kernel.UpdateMember{ID: 1, PeerURLs: []string{"http://0:1"}}:                  voters == 1 || canSpare,
				&kernel.UpdateMember{ID: 1, PeerURLs: []string{"http://0:1", "http://1:2380"}}: true,
			} {
				reason := unsafeChange(change, newFakeRaft(voters).servers, configured, responded)
				assert.Equal(t, safe, reason == "", "%#v with %d of %d voters", change, up, voters)
			}
		}
	}
}
