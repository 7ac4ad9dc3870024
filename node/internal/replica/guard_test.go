package replica

import (
	"slices"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/internal/guard"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/link/linktest"
	"holdfast/transport/peer"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// requestVote starts a process on the given host that claims to be a member at addr, and requests the vote of the first
// member with a log that would win.
func (c *testCluster) requestVote(host string, id uint64, addr string) (granted bool, err error) {
	links, stop := linktest.NewManager(c.t, c.memory, host, string(members.ServerID(id)), c.live[0].Identity())
	defer stop()
	candidate, err := raftrpc.New(raftrpc.Config{
		LocalID:      members.ServerID(id),
		Links:        links,
		AppliedIndex: func() uint64 { return 0 },
		VoteTimeout:  testTimeout,
	})
	require.NoError(c.t, err)
	links.Start()
	var resp raft.RequestVoteResponse
	err = candidate.Raft().RequestVote("1", raft.ServerAddress(c.peers[0].Addr), &raft.RequestVoteRequest{
		RPCHeader:          raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(members.ServerID(id)), Addr: []byte(addr)},
		Term:               1000,
		LastLogIndex:       1000,
		LastLogTerm:        999,
		LeadershipTransfer: true,
	}, &resp)
	return resp.Granted, err
}

// A copy of a member's directory gets no votes, whichever address it advertises, and whether or not the original runs.
func TestCopyGetsNoVote(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		original := c.peers[1]
		_, err := c.requestVote("copy1", original.ID, "copy1:2380")
		require.ErrorContains(t, err, guard.ErrOtherAddress.Error())
		_, err = c.requestVote("copy2", original.ID, original.Addr)
		require.ErrorContains(t, err, link.ErrOtherProcess.Error())

		c.isolate(1)
		time.Sleep(10 * time.Second)
		_, err = c.requestVote("copy3", original.ID, original.Addr)
		require.ErrorContains(t, err, "cannot verify")

		c.memory.HealAll()
		c.stop(1)
		_, err = c.requestVote("copy4", original.ID, original.Addr)
		require.ErrorContains(t, err, "cannot verify")
	})
}

// A new address is used for elections only if there is no leader, and it cannot belong to a copy of a running member.
func TestElectionUsesNewAddress(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		r := c.live[0]
		second := members.Sighting{Peer: members.Peer{ID: 2, Addr: "b:1"}}
		third := members.Sighting{Peer: members.Peer{ID: 3, Addr: "c:1"}}
		for name, test := range map[string]struct {
			seen              []members.Sighting
			leaderless, votes bool
		}{
			"one, whose old address is silent": {[]members.Sighting{second}, true, false},
			"one, whose old address is vacant": {
				[]members.Sighting{{Peer: second.Peer, Vacated: true}},
				true,
				true,
			},
			"one, whose newer log has the address": {
				[]members.Sighting{{Peer: second.Peer, Registered: members.LogPosition{Term: 1 << 40}}},
				true,
				true,
			},
			"one, whose older log has the address": {
				[]members.Sighting{{Peer: second.Peer, Registered: members.LogPosition{Index: 1 << 40}}},
				true,
				false,
			},
			"a majority": {[]members.Sighting{second, third}, true, true},
			"there is a leader": {
				[]members.Sighting{{Peer: second.Peer, Vacated: true}, third},
				false,
				false,
			},
		} {
			r.Addresses().NoteSightings(test.seen, nil, test.leaderless)
			require.Equal(t, test.votes, r.peers.CheckAddress("2", "b:1") == nil, name)
			require.Equal(t, !test.votes, r.peers.CheckAddress("2", raft.ServerAddress(c.peers[1].Addr)) == nil, name)
			r.Addresses().NoteSightings([]members.Sighting{{Peer: c.peers[1]}, {Peer: c.peers[2]}}, nil, false)
		}
	})
}

// A vote is not granted again in its term to another member that has taken the candidate's address.
func TestVoteIsNotRegrantedToReusedAddress(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.stop(1)
		c.stop(2)
		r := c.live[0]
		granted := func(id uint64) bool {
			const addr = "reused:2380"
			r.Addresses().NoteSightings([]members.Sighting{{Peer: members.Peer{ID: id, Addr: addr}, Vacated: true}}, nil, true)
			granted, err := c.requestVote("reused", id, addr)
			require.NoError(t, err)
			return granted
		}
		require.True(t, granted(2))
		require.False(t, granted(3))
	})
}

func TestLastCommittedEntryAdvancesWithWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		result := c.put(r, "/a", "1")
		want := members.LogPosition{Index: uint64(result.LogIndex), Term: result.Term}
		require.Equal(t, want, guardedMember{r: r}.LastCommitted())
	})
}

// A restarted member protects its committed entries before any leader has told raft the commit index.
func TestCommitIndexSurvivesRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, nil)
		lead := c.leader()
		first := c.put(c.live[lead], "/k", "1")
		index := uint64(first.LogIndex)
		c.put(c.live[lead], "/k", "2")
		c.stop(lead)
		c.stop(1 - lead)
		c.start(lead)
		r := c.live[lead]
		assert.Equal(t, members.LogPosition{Index: index, Term: first.Term}, guardedMember{r: r}.LastCommitted())
		assert.Equal(t, &members.LogPosition{Index: index + 1, Term: first.Term}, r.gate.catchUpTo.Load())
		assert.ErrorIs(t, r.newLogStore(noRaft()).DeleteRange(index, index+1), ErrCommitted)
		c.start(1 - lead)
		c.eventually("a new entry ends the conflict", r.Ready)
	})
}

// A copy of a member's directory cannot take over while the member responds. The member reclaims its address later.
func TestMoveRequiresSilentOldAddress(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		i := (lead + 1) % 3
		leader, r := c.live[lead], c.live[i]
		move := moveRequest{Member: r.cfg.ID, PeerURLs: []string{"http://copy:2380"}}
		require.ErrorContains(t, r.mover.Announce(t.Context(), move.PeerURLs, false), ErrOldAddressInUse.Error())
		require.NoError(t, r.mover.Announce(t.Context(), []string{"http://" + r.cfg.Addr}, false))

		c.stop(i)
		time.Sleep(time.Second)
		_, err := leader.mover.serveMove(t.Context(), peer.Caller{}, move)
		require.ErrorIs(t, err, transport.ErrForeign)
		_, err = leader.mover.serveMove(t.Context(), peer.Caller{Identity: r.Identity()}, move)
		require.NoError(t, err)
		require.NotContains(t, leader.Voters(), c.peers[i])
		c.start(i)
		c.eventually("reclaimed", func() bool { return slices.Contains(leader.Voters(), c.peers[i]) })
	})
}
