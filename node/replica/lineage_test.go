package replica

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/node/internal/bubble"
	"holdfast/node/logs"
	"holdfast/node/members"
	"holdfast/transport"
	"holdfast/transport/raftrpc"
)

// raft may delete all entries except committed ones that are in no snapshot.
func TestLogStoreKeepsCommittedEntries(t *testing.T) {
	for _, tt := range []struct {
		name                          string
		covered, committed, from, end uint64 // the log has ten entries; from and end are the range to delete
		kept                          uint64 // expected last index after the deletion
		rejected                      bool
	}{
		{name: "a suffix that nobody committed", committed: 6, from: 7, end: 10, kept: 6},
		{name: "a suffix with a committed entry", committed: 7, from: 7, end: 10, kept: 10, rejected: true},
		{name: "all of it, committed", committed: 10, from: 1, end: 10, kept: 10, rejected: true},
		{name: "all of it, behind a snapshot of all", covered: 10, committed: 10, from: 1, end: 10},
		{name: "all of it, behind a snapshot of what is committed", covered: 8, committed: 8, from: 1, end: 10},
		{name: "all of it, behind a snapshot of less", covered: 5, committed: 8, from: 1, end: 10, kept: 10},
		{name: "a prefix behind a snapshot", covered: 5, committed: 8, from: 1, end: 5, kept: 10},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, 1, nil)
			r := c.live[0]
			require.NoError(t, r.log.Reset(1))
			for i := range uint64(10) {
				require.NoError(t, r.log.StoreLog(&raft.Log{Index: i + 1, Term: 1}))
			}
			s := r.logStore(nil)
			var conflict error
			s.conflict = func(err error) { conflict = err }
			s.appliedSnapshotEnd = func() (uint64, uint64) { return tt.covered, 1 }
			s.commitIndex = func() uint64 { return tt.committed }
			err := s.DeleteRange(tt.from, tt.end)
			last, lastErr := r.log.LastIndex()
			require.NoError(t, lastErr)
			require.Equal(t, tt.kept, last)
			if tt.rejected {
				require.ErrorIs(t, err, ErrCommitted)
				require.Equal(t, err, conflict)
				return
			}
			require.NoError(t, err)
			require.NoError(t, conflict)
		})
	}
}

// If a leader tries to delete committed entries, the member stops serving clients but keeps running.
func TestLogConflict(t *testing.T) {
	c := newCluster(t, 1, nil)
	r := c.live[0]
	require.NoError(t, r.checkServing())
	require.ErrorIs(t, r.logStore(nil).DeleteRange(1, 1<<60), ErrCommitted)
	require.ErrorIs(t, r.checkServing(), ErrNotReady)
	require.ErrorIs(t, r.checkServing(), ErrCommitted)
	_, err := r.Local()
	require.ErrorIs(t, err, ErrNotReady)
	r.noteConflict(nil) // the legitimate leader resumes replication
	require.NoError(t, r.checkServing())
}

// A copy of a member's directory that runs at another address gets no votes.
func TestNoVoteForACopy(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		conn, other := net.Pipe()
		defer conn.Close()
		defer other.Close()
		r := c.live[0]
		member := raft.RPCHeader{ID: []byte(members.ServerID(c.peers[1].ID)), Addr: []byte(c.peers[1].Addr)}
		moved := raft.RPCHeader{ID: member.ID, Addr: []byte("elsewhere:2380")}
		require.NoError(t, r.admit(conn, raftrpc.ClassVote, member))
		require.ErrorIs(t, r.admit(conn, raftrpc.ClassVote, moved), errOtherAddress)
		require.NoError(t, r.admit(conn, raftrpc.ClassAppend, moved), "who leads was elected")
	})
}

// A member that has lost its log is excluded from raft. New members and members with their log are not.
func TestNoPartWithoutTheLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		var saved []uint64
		notes := &peerGuard{cfg: &Config{SaveHadLog: func(ids []uint64) error { saved = ids; return nil }}}
		notes.hadLog.members.Store(new([]uint64))
		k := kernel.New()
		apply := func(cmd kernel.Command) {
			command, err := kernel.AppendCommand(nil, cmd)
			require.NoError(t, err)
			_, err = k.Apply(k.AppliedIndex()+1, kernel.AppendBatch(nil, kernel.ClockSession{}, 0, [][]byte{command}))
			require.NoError(t, err)
			require.NoError(t, notes.noteMembers(k))
		}
		apply(&kernel.RaiseFeatureLevel{Level: 1, Lineage: kernel.Lineage{1}})
		for i, p := range c.peers {
			apply(&kernel.AddMember{Member: kernel.Member{ID: p.ID, PeerURLs: []string{"http://" + p.Addr}}})
			if i < 2 {
				apply(&kernel.PublishMember{ID: p.ID, Name: "n", ClientURLs: []string{"http://c"}})
			}
		}
		require.Equal(t, []uint64{c.peers[0].ID, c.peers[1].ID}, saved)
		k = kernel.New()
		apply(&kernel.RaiseFeatureLevel{Level: 1, Lineage: kernel.Lineage{1}}) // simulate log replay
		require.Len(t, saved, 2)

		r := c.live[0]
		lineage := kernel.Lineage{1}
		r.cfg.Mux.SetIdentity(transport.ClusterIdentity{Lineage: lineage})
		r.hadLog.members.Store(&saved)
		empty := transport.ClusterIdentity{}
		require.ErrorIs(t, r.checkPeerLog(c.peers[1].Addr, empty), errLostLog)
		require.NoError(t, r.checkPeerLog(c.peers[2].Addr, empty))
		require.NoError(t, r.checkPeerLog(c.peers[1].Addr, transport.ClusterIdentity{Lineage: lineage}))
	})
}

// Rejecting a member of another cluster is logged, unless that member has no lineage yet.
func TestForeignLog(t *testing.T) {
	self := transport.ClusterIdentity{Cluster: 1, Lineage: [16]byte{1}}
	for _, tt := range []struct {
		peer transport.ClusterIdentity
		told int
	}{
		{transport.ClusterIdentity{Cluster: 1, Lineage: [16]byte{2}}, 1},
		{transport.ClusterIdentity{Cluster: 2}, 1},
		{transport.ClusterIdentity{Cluster: 1}, 0},
	} {
		var told strings.Builder
		log := logs.New(logs.Options{Output: &told})
		for range 3 {
			logForeign(log, "peer refused", self.Check(tt.peer, transport.ProtoRaft))
		}
		require.Equal(t, tt.told, strings.Count(told.String(), "\n"), "%v", tt.peer)
	}
}

// A new address is used for elections only if there is no leader, and it cannot belong to a copy of a running member.
func TestWhenANewAddressVotes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		r := c.live[0]
		second := members.Sighting{Server: Server{ID: 2, Addr: "b:1"}}
		third := members.Sighting{Server: Server{ID: 3, Addr: "c:1"}}
		for name, test := range map[string]struct {
			seen              []members.Sighting
			leaderless, votes bool
		}{
			"one, whose old address is silent": {[]members.Sighting{second}, true, false},
			"one, whose old address is vacant": {
				[]members.Sighting{{Server: second.Server, Vacated: true}},
				true,
				true,
			},
			"one, whose newer log has the address": {
				[]members.Sighting{{Server: second.Server, Registered: members.LogPosition{Term: 1 << 40}}},
				true,
				true,
			},
			"one, whose older log has the address": {
				[]members.Sighting{{Server: second.Server, Registered: members.LogPosition{Index: 1 << 40}}},
				true,
				false,
			},
			"a majority": {[]members.Sighting{second, third}, true, true},
			"there is a leader": {
				[]members.Sighting{{Server: second.Server, Vacated: true}, third},
				false,
				false,
			},
		} {
			r.Addresses().NoteSightings(test.seen, nil, test.leaderless)
			require.Equal(t, test.votes, r.checkAddress("2", "b:1") == nil, name)
			require.Equal(t, !test.votes, r.checkAddress("2", raft.ServerAddress(c.peers[1].Addr)) == nil, name)
			r.Addresses().NoteSightings([]members.Sighting{{Server: c.peers[1]}, {Server: c.peers[2]}}, nil, false)
		}
	})
}

// A vote is not granted again in its term to another member that has taken the candidate's address.
func TestVoteBelongsToAnID(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.stop(1)
		c.stop(2)
		r := c.live[0]
		granted := func(id uint64) bool {
			const addr = "reused:2380"
			r.Addresses().NoteSightings([]members.Sighting{{Server: Server{ID: id, Addr: addr}, Vacated: true}}, nil, true)
			ln, err := c.memory.Host("reused").Listen(addr)
			require.NoError(t, err)
			candidate, err := raftrpc.New(raftrpc.Config{
				LocalID:      members.ServerID(id),
				LocalAddr:    addr,
				Listener:     ln,
				AppliedIndex: func() uint64 { return 0 },
				VoteTimeout:  limit,
				Dial: func(ctx context.Context, addr string) (net.Conn, error) {
					return r.dial(ctx, addr, transport.ProtoRaft)
				},
			})
			require.NoError(t, err)
			defer candidate.Close()
			var resp raft.RequestVoteResponse
			require.NoError(t,
				candidate.Raft().RequestVote("1", raft.ServerAddress(c.peers[0].Addr), &raft.RequestVoteRequest{
					RPCHeader: raft.RPCHeader{
						ProtocolVersion: raft.ProtocolVersionMax,
						ID:              []byte(members.ServerID(id)),
						Addr:            []byte(addr),
					},
					Term: 1000, LastLogIndex: 1000, LastLogTerm: 999, LeadershipTransfer: true,
				}, &resp))
			return resp.Granted
		}
		require.True(t, granted(2))
		require.False(t, granted(3))
	})
}
