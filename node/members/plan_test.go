package members

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"holdfast/kernel"
	"holdfast/transport/raftrpc"
)

func configured(s raft.Server) raft.ServerAddress { return raftrpc.HostPort(s.Address) }

// The next step depends only on the difference between the configuration and the table.
func TestNextStep(t *testing.T) {
	voter := func(id, addr string) raft.Server {
		return raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(addr)}
	}
	learner := func(id, addr string) raft.Server {
		return raft.Server{Suffrage: raft.Nonvoter, ID: raft.ServerID(id), Address: raft.ServerAddress(addr)}
	}
	started := func(id uint64, peerURLs ...string) kernel.Member {
		return kernel.Member{ID: id, PeerURLs: peerURLs, ClientURLs: []string{"http://c:1"}}
	}
	one, two := started(1, "http://a:1"), started(2, "http://b:1", "http://b:2")
	for name, test := range map[string]struct {
		servers  []raft.Server
		table    []kernel.Member
		caughtUp bool
		want     configurationStep
		needed   bool // whether every voter is needed for quorum
	}{
		"in step":                {[]raft.Server{voter("1", "a:1"), voter("2", "b:2")}, []kernel.Member{one, two}, true, configurationStep{}, false},
		"not set up":             {[]raft.Server{voter("1", "a:1")}, nil, true, configurationStep{}, false},
		"added":                  {[]raft.Server{voter("1", "a:1")}, []kernel.Member{one, two}, true, configurationStep{stepAdd, learner("2", "b:1")}, false},
		"added without an addr":  {[]raft.Server{voter("1", "a:1")}, []kernel.Member{one, started(2, "%")}, true, configurationStep{}, false},
		"caught up":              {[]raft.Server{voter("1", "a:1"), learner("2", "b:1")}, []kernel.Member{one, two}, true, configurationStep{stepPromote, learner("2", "b:1")}, false},
		"behind":                 {[]raft.Server{voter("1", "a:1"), learner("2", "b:1")}, []kernel.Member{one, two}, false, configurationStep{}, false},
		"not started":            {[]raft.Server{voter("1", "a:1"), learner("2", "b:1")}, []kernel.Member{one, {ID: 2, PeerURLs: two.PeerURLs}}, true, configurationStep{}, false},
		"moved":                  {[]raft.Server{voter("1", "a:1"), voter("2", "old:1")}, []kernel.Member{one, two}, true, configurationStep{stepDemote, voter("2", "old:1")}, false},
		"moved, still needed":    {[]raft.Server{voter("1", "a:1"), voter("2", "old:1")}, []kernel.Member{one, two}, true, configurationStep{stepWait, voter("2", "old:1")}, true},
		"swapped":                {[]raft.Server{voter("1", "b:1"), voter("2", "a:1")}, []kernel.Member{one, two}, true, configurationStep{stepAddress, voter("1", "a:1/1")}, false},
		"end of a swap":          {[]raft.Server{voter("2", "b:1/2"), voter("1", "a:1")}, []kernel.Member{one, two}, true, configurationStep{stepAddress, voter("2", "b:1")}, false},
		"moved without a vote":   {[]raft.Server{voter("1", "a:1"), learner("2", "old:1")}, []kernel.Member{one, two}, true, configurationStep{stepAddress, learner("2", "b:1")}, false},
		"this one moved":         {[]raft.Server{voter("1", "old:1"), voter("2", "b:1")}, []kernel.Member{one, two}, true, configurationStep{stepAddress, voter("1", "a:1")}, false},
		"removed":                {[]raft.Server{voter("1", "a:1"), voter("2", "b:1")}, []kernel.Member{one}, true, configurationStep{stepRemove, voter("2", "b:1")}, false},
		"this one removed":       {[]raft.Server{voter("1", "a:1"), voter("2", "b:1")}, []kernel.Member{two}, true, configurationStep{stepTransfer, voter("1", "a:1")}, false},
		"removed before promote": {[]raft.Server{learner("2", "b:1"), voter("3", "c:1"), voter("1", "a:1")}, []kernel.Member{one, two}, true, configurationStep{stepRemove, voter("3", "c:1")}, false},
		"removed, still needed":  {[]raft.Server{voter("1", "a:1"), voter("2", "b:1")}, []kernel.Member{one}, true, configurationStep{stepWait, voter("2", "b:1")}, true},
		"another votes first":    {[]raft.Server{voter("3", "c:1"), voter("1", "a:1"), learner("2", "b:1")}, []kernel.Member{one, two}, true, configurationStep{stepPromote, learner("2", "b:1")}, true},
		"its address is in use":  {[]raft.Server{voter("1", "a:1"), voter("3", "b:1")}, []kernel.Member{one, two}, true, configurationStep{stepWait, voter("3", "b:1")}, true},
		"removed without a vote": {[]raft.Server{voter("1", "a:1"), learner("2", "b:1")}, []kernel.Member{one}, true, configurationStep{stepRemove, learner("2", "b:1")}, true},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, test.want, nextStep(test.servers, test.table, "1", nil, configured, func(*raft.Server) bool { return test.caughtUp }, func(raft.ServerID) bool { return !test.needed }))
		})
	}
}

// A learner in a rack without voters is promoted first.
func TestRacksOrderPromotions(t *testing.T) {
	servers := []raft.Server{{ID: "1"}, {ID: "2", Suffrage: raft.Nonvoter}, {ID: "3", Suffrage: raft.Nonvoter}, {ID: "4", Suffrage: raft.Nonvoter}}
	var table []kernel.Member
	var labels []kernel.Label
	for i, rack := range []string{"a", "A", "b", "a"} {
		id := uint64(i + 1)
		table = append(table, kernel.Member{ID: id, ClientURLs: []string{"http://c:1"}})
		labels = append(labels, kernel.Label{Member: id, Name: kernel.LabelRack, Value: rack})
	}
	yes := func(raft.ServerID) bool { return true }
	next := func() raft.ServerID {
		return nextStep(servers, table, "1", rackSizes(servers, labels), configured, func(*raft.Server) bool { return true }, yes).server.ID
	}
	assert.Equal(t, raft.ServerID("3"), next())
	servers[2].Suffrage = raft.Voter
	assert.Equal(t, raft.ServerID("2"), next())
	labels = nil
	assert.Equal(t, raft.ServerID("2"), next())
}

// A voter can be removed if a majority of the others respond.
func TestCanSpare(t *testing.T) {
	servers := []raft.Server{{ID: "1"}, {ID: "2"}, {ID: "3"}, {ID: "4", Suffrage: raft.Nonvoter}}
	for _, test := range []struct {
		answering []raft.ServerID
		want      bool
	}{
		{[]raft.ServerID{"1", "2", "3"}, true},
		{[]raft.ServerID{"1", "3"}, true},
		{[]raft.ServerID{"1", "2"}, false}, // only one of the two remaining voters responds
		{[]raft.ServerID{"1", "2", "4"}, false},
	} {
		assert.Equal(t, test.want, whyNeeded("2", servers, func(id raft.ServerID) bool { return slices.Contains(test.answering, id) }) == "", "%v", test.answering)
	}
	assert.Contains(t, whyNeeded("1", servers[:1], func(raft.ServerID) bool { return true }), "the only voter")
}
