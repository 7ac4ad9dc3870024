package replica

import (
	"context"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/link/linktest"
	"holdfast/transport/peer"

	"github.com/stretchr/testify/require"
)

// A command that cannot be read never reaches the log, where it would stop every member.
func TestUnreadableCommandIsNotProposed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		before := c.live[lead].currentRaft().LastIndex()
		follower := c.live[(lead+1)%3]
		_, err := follower.commitOnLeader(context.Background(), 1, []byte{99, 1, 0, 0}, func() bool { return true })
		require.ErrorIs(t, err, ErrUnreadable)
		_, err = c.live[lead].Propose(context.Background(), Unprivileged(), set("no slash", ""))
		require.ErrorIs(t, err, kernel.ErrMalformed)
		require.Equal(t, before, c.live[lead].currentRaft().LastIndex())
	})
}

// A peer that has not identified itself as a member may only query the members.
func TestUnidentifiedPeerCannotPropose(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[c.leader()]
		self := r.cfg.Mux.Identity()
		self.Lineage = kernel.Lineage{1}
		r.cfg.Mux.SetIdentity(self)
		outsider := peer.Client{Network: c.memory.Host("other"), Identity: transport.ClusterIdentity{FeatureLevel: 1}}
		for _, name := range []string{"hash", "last-committed", "move", "health", "replication", "transfer-leadership"} {
			_, err := rawMethod(name).Call(t.Context(), outsider, c.peers[0].Addr, nil)
			require.ErrorContains(t, err, "only members of this cluster", name)
		}
		info, err := QueryClusterInfo(t.Context(), outsider.Network, c.peers[0].Addr)
		require.NoError(t, err)
		require.Equal(t, ClusterInfo{
			Member:    c.peers[0].ID,
			ClusterID: 99,
			Lineage:   self.Lineage,
			Freshness: UpToDate,
			Members:   r.Applied().Members,
			Process:   r.cfg.links.Process(),
		}, info)

		links, _ := linktest.NewManager(t, c.memory, "other", "2", outsider.Identity)
		links.Start()
		_, err = links.Get(t.Context(), c.peers[0].Addr)
		require.Error(t, err)
		require.Empty(t, r.cfg.links.All())
	})
}

// rawMethod returns an untyped RPC method between members.
func rawMethod(name string) peer.Method[any, any] {
	return peer.Method[any, any]{Service: members.Service, Name: name}
}

// Followers apply a single write as soon as it is acknowledged, not with raft's next request.
func TestCommitNoticeReachesIdleFollowers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		for i := range 20 {
			time.Sleep(time.Duration(i%7) * 17 * time.Millisecond) // vary the timing relative to raft's requests
			at := c.put(c.live[(lead+i)%3], "/k", "v").LogIndex
			began := time.Now()
			for _, r := range c.live {
				c.eventually("seen", func() bool { return r.state.appliedIndex.Load() >= uint64(at) })
			}
			require.Less(t, time.Since(began), 10*time.Millisecond)
		}
	})
}
