package replica

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/transport/raftrpc"
)

func configured(s raft.Server) raft.ServerAddress { return raftrpc.HostPort(s.Address) }

// The next change follows from the difference between configuration and table alone.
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
		needed   bool // each voter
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

// Of the members that have caught up, one in a rack without voters votes first.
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
		return nextStep(servers, table, "1", crowds(servers, labels), configured, func(*raft.Server) bool { return true }, yes).server.ID
	}
	assert.Equal(t, raft.ServerID("3"), next())
	servers[2].Suffrage = raft.Voter
	assert.Equal(t, raft.ServerID("2"), next())
	labels = nil
	assert.Equal(t, raft.ServerID("2"), next())
}

// The cluster can spare a voter if most of the others answer.
func TestCanSpare(t *testing.T) {
	servers := []raft.Server{{ID: "1"}, {ID: "2"}, {ID: "3"}, {ID: "4", Suffrage: raft.Nonvoter}}
	for _, test := range []struct {
		answering []raft.ServerID
		want      bool
	}{
		{[]raft.ServerID{"1", "2", "3"}, true},
		{[]raft.ServerID{"1", "3"}, true},
		{[]raft.ServerID{"1", "2"}, false}, // one of two that would be left
		{[]raft.ServerID{"1", "2", "4"}, false},
	} {
		assert.Equal(t, test.want, whyNeeded("2", servers, func(id raft.ServerID) bool { return slices.Contains(test.answering, id) }) == "", "%v", test.answering)
	}
	assert.Contains(t, whyNeeded("1", servers[:1], func(raft.ServerID) bool { return true }), "the only voter")
}

// newRemovableCluster starts a cluster whose members may be removed. The channel gets the id of one that stops because of that.
func newRemovableCluster(t *testing.T, n int) (c *trio, stopped chan uint64) {
	stopped = make(chan uint64, 1)
	return newCluster(t, n, func(cfg *Config) {
		fatal, id := cfg.Fatal, cfg.ID
		cfg.Fatal = func(err error) {
			if errors.Is(err, ErrRemoved) {
				stopped <- id
				return
			}
			fatal(err)
		}
	}), stopped
}

// A removed member goes on until it has answered its clients. If its disk fails meanwhile, that is still fatal. Otherwise
// raft would panic.
func TestFailureAfterRemovalIsFatal(t *testing.T) {
	t.Parallel()
	reported := make(chan error, 2)
	c := newCluster(t, 3, func(cfg *Config) { cfg.Fatal = func(err error) { reported <- err } })
	leader := c.leader()
	removed := c.live[(leader+1)%3]
	command := &kernel.RemoveMember{ID: removed.cfg.ID}
	c.eventually("the removal is reported", func() bool {
		_, _ = c.live[leader].Propose(t.Context(), command) // refused until all have answered, and after it is done
		return len(reported) > 0
	})
	require.ErrorIs(t, <-reported, ErrRemoved)

	failure := errors.New("the disk has failed")
	removed.fatal(failure)
	require.Len(t, reported, 1)
	require.Equal(t, failure, <-reported)
}

// A member is removed from the table, and then another one fails, before the leader has taken the vote of the first. The
// two that are left still need it. It goes when the failed one is back.
func TestRemovedMemberVotesWhileNeeded(t *testing.T) {
	t.Parallel()
	c, stopped := newRemovableCluster(t, 3)
	leader := c.leader()
	r, removed, failed := c.live[leader], c.peers[(leader+1)%3], (leader+2)%3
	c.stop(failed)
	c.eventually("the leader notices that one does not answer", func() bool { return !r.answers(serverID(c.peers[failed].ID)) })
	command, err := kernel.AppendCommand(nil, &kernel.RemoveMember{ID: removed.ID})
	require.NoError(t, err)
	inTable := make(chan error, 1)
	// Past the check, which would refuse it.
	require.NoError(t, r.batcher.submit(proposal{command: command, done: func(_ ProposeResult, err error) { inTable <- err }}))
	require.NoError(t, <-inTable)
	for i, began := 0, time.Now(); time.Since(began) < 3*r.cfg.ElectionTimeout; i++ { // some rounds of manageMembers
		c.put(r, fmt.Sprintf("/k%d", i%10), "1")
	}
	require.True(t, slices.ContainsFunc(r.Servers(), func(s Server) bool { return s.ID == removed.ID }), "it still votes")

	c.start(failed)
	select {
	case id := <-stopped:
		require.Equal(t, removed.ID, id)
	case <-time.After(limit):
		t.Fatal("the removed member does not stop")
	}
	c.put(c.live[c.leader()], "/after", "1")
}

// The leader is killed when a removal is in the table and not yet in the configuration. The next
// leader completes it. The removed member votes until then, and stops afterwards.
func TestLeaderKilledBetweenTableAndConfiguration(t *testing.T) {
	c, stopped := newRemovableCluster(t, 4)
	leader := c.leader()
	r, removed := c.live[leader], c.peers[(leader+1)%4]
	has := func(r *Replica) bool {
		return slices.ContainsFunc(r.Servers(), func(s Server) bool { return s.ID == removed.ID })
	}

	// An unreadable change is refused by the goroutine that would change the configuration.
	held, release := make(chan struct{}), make(chan struct{})
	require.NoError(t, r.submit(proposal{command: encoded(&kernel.RemoveMember{ID: 1})[:2], done: func(_ ProposeResult, err error) {
		assert.ErrorIs(t, err, ErrUnreadable)
		close(held)
		<-release
	}}))
	<-held
	command, err := kernel.AppendCommand(nil, &kernel.RemoveMember{ID: removed.ID})
	require.NoError(t, err)
	inTable := make(chan error, 1)
	require.NoError(t, r.batcher.submit(proposal{command: command, done: func(_ ProposeResult, err error) { inTable <- err }}))
	require.NoError(t, <-inTable)
	require.True(t, has(r))
	go func() {
		<-r.currentRaft().stopped
		close(release)
	}()
	c.stop(leader)

	other := c.live[(leader+2)%4]
	c.eventually("the next leader removes it from the configuration", func() bool { return !has(other) })
	select {
	case id := <-stopped:
		require.Equal(t, removed.ID, id)
	case <-time.After(limit):
		t.Fatal("the removed member does not stop")
	}
	c.put(other, "/after", "1")
}

// A change that takes a vote away is rejected even if another voter has died only a moment ago, without a failed request.
func TestChangesNeedFreshResponses(t *testing.T) {
	for _, name := range []string{"update", "remove"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				leader := c.leader()
				r := c.live[leader]
				time.Sleep(time.Millisecond) // the clock of a bubble stands still otherwise
				c.memory.Cut(fmt.Sprint("n", leader), fmt.Sprint("n", (leader+2)%3))
				for _, i := range []int{(leader + 1) % 3, leader} {
					var change kernel.Command = &kernel.RemoveMember{ID: c.peers[i].ID}
					if name == "update" {
						change = &kernel.UpdateMember{ID: c.peers[i].ID, PeerURLs: []string{"http://elsewhere:2380"}}
					}
					result, err := r.Propose(t.Context(), change)
					require.NoError(t, err)
					require.NotNil(t, result.Err)
					require.Contains(t, result.Err.Cause, "only 1 of 2 voters would be reachable")
				}
				require.ElementsMatch(t, c.peers, r.Voters())
				c.put(r, "/k", "v")
			})
		})
	}
}
