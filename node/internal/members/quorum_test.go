package members

import (
	"slices"
	"testing"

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
