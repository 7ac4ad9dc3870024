package members

import (
	"testing"

	"holdfast/kernel"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
)

func configured(s raft.Server) raft.ServerAddress { return raftrpc.HostPort(s.Address) }

// The next step depends only on the difference between the configuration and the table.
func TestRaftConfigurationConvergesToMemberTable(t *testing.T) {
	voter := func(id, addr string) raft.Server {
		return raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(addr)}
	}
	learner := func(id, addr string) raft.Server {
		return raft.Server{Suffrage: raft.Nonvoter, ID: raft.ServerID(id), Address: raft.ServerAddress(addr)}
	}
	started := func(id uint64, peerURLs ...string) kernel.Member {
		return kernel.Member{ID: id, PeerURLs: peerURLs, ClientURLs: []string{"http://c:1"}}
	}
	one := started(1, "http://a:1")
	two := started(2, "http://b:1", "http://b:2")
	for name, test := range map[string]struct {
		servers  []raft.Server
		table    []kernel.Member
		caughtUp bool
		want     configurationStep
		needed   bool // whether every voter is needed for quorum
	}{
		"up to date": {
			servers:  []raft.Server{voter("1", "a:1"), voter("2", "b:2")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{},
		},
		"not set up": {servers: []raft.Server{voter("1", "a:1")}, caughtUp: true, want: configurationStep{}},
		"added": {
			servers:  []raft.Server{voter("1", "a:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepAdd, server: learner("2", "b:1")},
		},
		"added without an addr": {
			servers:  []raft.Server{voter("1", "a:1")},
			table:    []kernel.Member{one, started(2, "%")},
			caughtUp: true,
			want:     configurationStep{},
		},
		"caught up": {
			servers:  []raft.Server{voter("1", "a:1"), learner("2", "b:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepPromote, server: learner("2", "b:1")},
		},
		"behind": {
			servers: []raft.Server{voter("1", "a:1"), learner("2", "b:1")},
			table:   []kernel.Member{one, two},
			want:    configurationStep{},
		},
		"not started": {
			servers:  []raft.Server{voter("1", "a:1"), learner("2", "b:1")},
			table:    []kernel.Member{one, {ID: 2, PeerURLs: two.PeerURLs}},
			caughtUp: true,
			want:     configurationStep{},
		},
		"moved": {
			servers:  []raft.Server{voter("1", "a:1"), voter("2", "old:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepDemote, server: voter("2", "old:1")},
		},
		"moved, still needed": {
			servers:  []raft.Server{voter("1", "a:1"), voter("2", "old:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepWait, server: voter("2", "old:1")},
			needed:   true,
		},
		"swapped": {
			servers:  []raft.Server{voter("1", "b:1"), voter("2", "a:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepAddress, server: voter("1", "a:1/1")},
		},
		"end of a swap": {
			servers:  []raft.Server{voter("2", "b:1/2"), voter("1", "a:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepAddress, server: voter("2", "b:1")},
		},
		"moved without a vote": {
			servers:  []raft.Server{voter("1", "a:1"), learner("2", "old:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepAddress, server: learner("2", "b:1")},
		},
		"this one moved": {
			servers:  []raft.Server{voter("1", "old:1"), voter("2", "b:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepAddress, server: voter("1", "a:1")},
		},
		"removed": {
			servers:  []raft.Server{voter("1", "a:1"), voter("2", "b:1")},
			table:    []kernel.Member{one},
			caughtUp: true,
			want:     configurationStep{kind: stepRemove, server: voter("2", "b:1")},
		},
		"leader removed": {
			servers:  []raft.Server{voter("1", "a:1"), voter("2", "b:1")},
			table:    []kernel.Member{two},
			caughtUp: true,
			want:     configurationStep{kind: stepTransfer, server: voter("1", "a:1")},
		},
		"removed before promote": {
			servers:  []raft.Server{learner("2", "b:1"), voter("3", "c:1"), voter("1", "a:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepRemove, server: voter("3", "c:1")},
		},
		"removed, still needed": {
			servers:  []raft.Server{voter("1", "a:1"), voter("2", "b:1")},
			table:    []kernel.Member{one},
			caughtUp: true,
			want:     configurationStep{kind: stepWait, server: voter("2", "b:1")},
			needed:   true,
		},
		"another votes first": {
			servers:  []raft.Server{voter("3", "c:1"), voter("1", "a:1"), learner("2", "b:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepPromote, server: learner("2", "b:1")},
			needed:   true,
		},
		"its address is in use": {
			servers:  []raft.Server{voter("1", "a:1"), voter("3", "b:1")},
			table:    []kernel.Member{one, two},
			caughtUp: true,
			want:     configurationStep{kind: stepWait, server: voter("3", "b:1")},
			needed:   true,
		},
		"removed without a vote": {
			servers:  []raft.Server{voter("1", "a:1"), learner("2", "b:1")},
			table:    []kernel.Member{one},
			caughtUp: true,
			want:     configurationStep{kind: stepRemove, server: learner("2", "b:1")},
			needed:   true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, test.want, nextStep(test.servers, test.table, "1", nil, configured,
				func(*raft.Server) bool { return test.caughtUp }, func(raft.ServerID) bool { return !test.needed }))
		})
	}
}

// A learner in a rack without voters is promoted first.
func TestPromotionPrefersEmptyRack(t *testing.T) {
	servers := []raft.Server{
		{ID: "1"},
		{ID: "2", Suffrage: raft.Nonvoter},
		{ID: "3", Suffrage: raft.Nonvoter},
		{ID: "4", Suffrage: raft.Nonvoter},
	}
	var table []kernel.Member
	var labels []kernel.Label
	for i, rack := range []string{"a", "A", "b", "a"} {
		id := uint64(i + 1)
		table = append(table, kernel.Member{ID: id, ClientURLs: []string{"http://c:1"}})
		labels = append(labels, kernel.Label{Member: id, Name: kernel.LabelRack, Value: rack})
	}
	yes := func(raft.ServerID) bool { return true }
	next := func() raft.ServerID {
		return nextStep(servers, table, "1", rackSizes(servers, labels), configured,
			func(*raft.Server) bool { return true }, yes).server.ID
	}
	assert.Equal(t, raft.ServerID("3"), next())
	servers[2].Suffrage = raft.Voter
	assert.Equal(t, raft.ServerID("2"), next())
	labels = nil
	assert.Equal(t, raft.ServerID("2"), next())
}
