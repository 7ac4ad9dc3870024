package members

import (
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport"
	"holdfast/transport/link/linktest"
	"holdfast/transport/raftrpc"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

type fakeSource struct {
	Source
	raft *fakeRaft
}

func (s fakeSource) Raft() Raft                   { return s.raft }
func (fakeSource) ElectionTimeout() time.Duration { return time.Second }
func (fakeSource) LastCommandTerm() uint64        { return 1 }

// fakeRaft is a leader that sends no heartbeats of its own. Its snapshot is newer than its log.
type fakeRaft struct {
	Raft
	raft.IndexFuture
	servers     []raft.Server
	commitIndex uint64
}

func (*fakeRaft) VerifyLeader() raft.Future                    { return nil }
func (*fakeRaft) State() raft.RaftState                        { return raft.Leader }
func (*fakeRaft) CurrentTerm() uint64                          { return 2 }
func (f *fakeRaft) CommitIndex() uint64                        { return f.commitIndex }
func (f *fakeRaft) GetConfiguration() raft.ConfigurationFuture { return f }
func (f *fakeRaft) Configuration() raft.Configuration          { return raft.Configuration{Servers: f.servers} }

func (*fakeRaft) Stats() map[string]string {
	return map[string]string{"last_log_term": "1", "last_log_index": "20", "last_snapshot_term": "2", "last_snapshot_index": "10"}
}

// newFakeRaft configures the given number of voters, followed by two learners.
func newFakeRaft(voters uint64) *fakeRaft {
	f := &fakeRaft{}
	for i := range voters + 2 {
		id := ServerID(i + 1)
		f.servers = append(f.servers, raft.Server{ID: id, Address: raft.ServerAddress(id + ":2380")})
		if i >= voters {
			f.servers[i].Suffrage = raft.Nonvoter
		}
	}
	return f
}

func newRoster(rf *fakeRaft) *Roster {
	return &Roster{Source: fakeSource{raft: rf}, Self: Peer{ID: 1, Addr: "1:2380"}}
}

func newTransport(t *testing.T, network *transporttest.Memory, id raft.ServerID) *raftrpc.Transport {
	links, _ := linktest.NewManager(t, network, string(id), string(id), transport.ClusterIdentity{})
	rpc, err := raftrpc.New(raftrpc.Config{
		LocalID:      id,
		Links:        links,
		AppliedIndex: func() uint64 { return 0 },
	})
	require.NoError(t, err)
	links.Start()
	t.Cleanup(rpc.Close)
	return rpc
}

// newLeader returns the roster of member 1, and a function that makes a follower acknowledge an index in term 1.
func newLeader(t *testing.T, rf *fakeRaft) (*Roster, func(raft.ServerID, uint64)) {
	network := transporttest.NewMemory()
	transports := map[raft.ServerID]*raftrpc.Transport{}
	for _, s := range rf.servers {
		transports[s.ID] = newTransport(t, network, s.ID)
	}
	roster := newRoster(rf)
	roster.Transport = transports["1"]
	leader := roster.Transport.Raft()
	return roster, func(id raft.ServerID, index uint64) {
		follower := transports[id].Raft()
		go func() {
			rpc := <-follower.Consumer()
			rpc.Respond(&raft.AppendEntriesResponse{Term: 1, LastLog: index, Success: true}, nil)
		}()
		request := &raft.AppendEntriesRequest{
			RPCHeader:    raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("1"), Addr: []byte("1:2380")},
			Term:         1,
			PrevLogEntry: index,
			PrevLogTerm:  min(index, 1),
		}
		require.NoError(t, leader.AppendEntries(id, follower.LocalAddr(), request, new(raft.AppendEntriesResponse)))
	}
}

// The clock of a synctest bubble stands still, so only the order of the requests distinguishes the two responses.
func TestPollIgnoresEarlierResponseAtSameClockReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		roster, acknowledge := newLeader(t, newFakeRaft(2))
		acknowledge("2", 0)
		responded := roster.Poll()
		require.Equal(t, time.Now(), roster.Progress(2).Responded)
		require.True(t, responded("1"), "the leader itself")
		require.False(t, responded("2"))
		acknowledge("2", 0)
		require.True(t, responded("2"))
	})
}

func TestMembershipChangesRequireCurrentProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rf := newFakeRaft(3)
		roster, acknowledge := newLeader(t, rf)
		r := NewReconciler(t.Context(), roster, nil, time.Second, time.Second, nil)
		learner := &rf.servers[3]
		rf.commitIndex = 10
		acknowledge("4", 9)
		require.False(t, r.followerCaughtUp(learner, 1), "behind")
		rf.commitIndex = 20
		acknowledge("4", 10)
		require.True(t, r.followerCaughtUp(learner, 1), "the target is fixed during a round")
		require.False(t, r.followerCaughtUp(learner, 2), "another term")
		require.False(t, r.followerCaughtUp(&raft.Server{ID: "4", Address: "new:1"}, 1), "another address")
		time.Sleep(roster.ElectionTimeout() + 1)
		require.False(t, r.followerCaughtUp(learner, 1), "a new round")

		acknowledge("2", 19)
		acknowledge("3", 18)
		acknowledge("4", 20)
		successor, _ := roster.Successor(rf.servers)
		require.Equal(t, rf.servers[1], successor)
		require.False(t, r.canSpare("3", rf.servers), "member 2 may have failed since it responded")
		time.Sleep(roster.ElectionTimeout())
		require.False(t, r.followerCaughtUp(learner, 1), "unresponsive")
		acknowledge("3", 18)
		successor, _ = roster.Successor(rf.servers)
		require.Equal(t, rf.servers[2], successor)

		possible, _ := r.Reconcile()
		require.False(t, possible, "the table may be stale until a command of this term is applied")
	})
}
