package replica

import (
	"context"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/internal/timing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func newTestRound(after uint64, voters ...raft.ServerID) *readRound {
	return &readRound{
		term: 5, after: after, voters: voters, quorum: 1,
		responses: map[raft.ServerID]bool{}, confirmed: make(chan struct{}),
	}
}

func isConfirmed(r *readRound) bool {
	select {
	case <-r.confirmed:
		return true
	default:
		return false
	}
}

// A round is confirmed only by voters responding in the same term to requests started after the reads arrived. Each
// case could otherwise allow a stale read.
func TestReadIndexIgnoresStaleResponses(t *testing.T) {
	for _, row := range []struct {
		name         string
		peer         raft.ServerID
		term, number uint64
		want         bool
	}{
		{name: "started before the read arrived", peer: "b", term: 5, number: 7, want: false},
		{name: "an older term", peer: "b", term: 4, number: 8, want: false},
		{name: "a newer term", peer: "b", term: 6, number: 8, want: false},
		{name: "not a voter", peer: "x", term: 5, number: 8, want: false},
		{name: "started after the read arrived", peer: "b", term: 5, number: 8, want: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newTestRound(7, "b", "c")
			ri := &readIndexer{running: r}
			ri.onAppendResponse(row.peer, row.term, row.number)
			require.Equal(t, row.want, isConfirmed(r))
		})
	}
}

// Repeated responses from one voter count once.
func TestReadIndexCountsEachVoterOnce(t *testing.T) {
	r := newTestRound(7, "b", "c", "d", "e")
	r.quorum = 2
	ri := &readIndexer{running: r}
	ri.onAppendResponse("b", 5, 8)
	ri.onAppendResponse("b", 5, 9)
	require.False(t, isConfirmed(r))
	ri.onAppendResponse("d", 5, 9)
	require.True(t, isConfirmed(r))
	ri.onAppendResponse("e", 5, 9)
}

func TestReadIndexRequiresMajorityOfVoters(t *testing.T) {
	server := func(id raft.ServerID, s raft.ServerSuffrage) raft.Server { return raft.Server{ID: id, Suffrage: s} }
	for _, row := range []struct {
		servers []raft.Server
		want    int
	}{
		{[]raft.Server{server("a", raft.Voter)}, 0},
		{[]raft.Server{server("a", raft.Voter), server("b", raft.Voter)}, 1},
		{[]raft.Server{server("a", raft.Voter), server("b", raft.Voter), server("c", raft.Voter)}, 1},
		{[]raft.Server{server("a", raft.Voter), server("b", raft.Voter), server("c", raft.Nonvoter)}, 1},
		{[]raft.Server{server("b", raft.Voter), server("c", raft.Voter)}, 2},
		{
			[]raft.Server{
				server("a", raft.Voter), server("b", raft.Voter), server("c", raft.Voter), server("d", raft.Voter),
				server("e", raft.Voter),
			},
			2,
		},
	} {
		r := &readRound{}
		r.setQuorum(raft.Configuration{Servers: row.servers}, "a")
		require.Equal(t, row.want, r.quorum, "%v", row.servers)
	}
}

// A leader that is the only voter reads without a round.
func TestSoleVoterServesReadIndexWithoutHeartbeats(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		c.put(r, "/k", "1")
		r.readIndexer.mu.Lock() // prevent reads from joining a round
		defer r.readIndexer.mu.Unlock()
		v, err := r.Linearizable(t.Context())
		require.NoError(t, err)
		require.Equal(t, "1", value(v, "/k"))
	})
}

// A read includes everything that was committed when it began, whether or not it was applied by
// then.
func TestReadWaitsForCommittedEntries(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		c.put(r, "/k", "1")
		_, err := r.Local() // populate the cached view
		require.NoError(t, err)
		r.state.mu.Lock() // block the apply goroutine
		before := r.currentRaft().CommitIndex()
		go func() { _, _ = r.Propose(context.Background(), Unprivileged(), set("/k", "2")) }()
		spinUntil(func() bool { return r.currentRaft().CommitIndex() > before })
		got := make(chan string, 1)
		go func() {
			v, err := r.Linearizable(context.Background())
			if err != nil {
				got <- err.Error()
				return
			}
			got <- value(v, "/k")
		}()
		spinUntil(func() bool { return r.state.waiters.len() > 0 || len(got) > 0 })
		r.state.mu.Unlock()
		require.Equal(t, "2", <-got)
	})
}

// A deposed leader whose main loop hangs, so that it does not notice, serves no linearizable read
// from its own state.
func TestHungDeposedLeaderServesNoStaleRead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.leader()
		r := c.live[old]
		c.put(r, "/k", "1")
		hang := make(chan struct{})
		hangs := make(chan struct{})
		r.currentRaft().RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
			if _, ok := o.Data.(raft.PeerObservation); ok {
				close(hangs)
				<-hang
			}
			return false
		}))
		go r.currentRaft().AddNonvoter("77", "n9:2380", 0, 0)
		<-hangs
		c.isolate(old)
		c.put(c.live[(old+1)%3], "/k", "2")
		require.Equal(t, raft.Leader, r.currentRaft().State())
		ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
		defer cancel()
		_, err := r.Linearizable(ctx)
		close(hang)
		require.ErrorIs(t, err, ErrTimeout)
	})
}

// A response to a request started after the read confirms the round, unless the term has changed.
func TestReadIndexFailsAfterTermChange(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		stop := make(chan struct{})
		fake := &fakeRaft{term: 5, commit: 42, servers: []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}}}
		ri := &readIndexer{
			self:      "a",
			cfg:       &Config{},
			state:     newState(stop),
			counters:  newCounters(),
			timing:    timing.NewMonitor(timing.Config{ElectionTimeout: testTimeout}, nil),
			raft:      fake,
			transport: fake,
			wake:      make(chan struct{}, 1),
		}
		ri.state.lastCommandTerm.Store(5)
		var wg sync.WaitGroup
		wg.Go(ri.run)
		defer wg.Wait()
		defer close(stop)
		fake.onVerify = func() { go ri.onAppendResponse("b", 5, 8) }
		index, err := ri.readIndex(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 42, index)
		ri.state.lastCommandTerm.Store(4)
		_, err = ri.readIndex(t.Context())
		require.ErrorIs(t, err, ErrNoLeader, "no entry of this term is applied")
		ri.state.lastCommandTerm.Store(5)
		fake.onVerify = func() { go ri.onAppendResponse("b", 5, fake.LastRequestNumber()) }
		ri.hasOthers.Store(false) // as if the other voters had just been added
		_, err = ri.readIndex(t.Context())
		require.ErrorIs(t, err, ErrNoLeader, "the request was started before the read")
		fake.onVerify = func() {
			fake.mu.Lock()
			fake.term++
			fake.mu.Unlock()
			go ri.onAppendResponse("c", 5, 9)
		}
		_, err = ri.readIndex(t.Context())
		require.ErrorIs(t, err, ErrNoLeader)
	})
}

func TestReadRoundAssertionDetectsStaleReads(t *testing.T) {
	round := newTestRound(7, "b", "c", "d")
	round.index = 10
	round.responses["b"] = true
	round.responses["learner"] = true
	require.ErrorContains(t, round.verify(10), "only 1 of 3")
	round.responses["c"] = true
	require.NoError(t, round.verify(10))
	require.ErrorContains(t, round.verify(11), "applied before the read")
}
