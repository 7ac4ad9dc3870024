package replica

import (
	"context"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"holdfast/internal/bubble"
	"holdfast/transport/link"
	"holdfast/transport/link/linktest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// servers returns a configuration with a server for each letter. Capital letters are voters.
func servers(letters string) (list []raft.Server) {
	for _, letter := range letters {
		server := raft.Server{ID: raft.ServerID(letter)}
		if unicode.IsLower(letter) {
			server.Suffrage = raft.Nonvoter
		}
		list = append(list, server)
	}
	return list
}

func TestReadRequiresMajorityOfVotersInSameTerm(t *testing.T) {
	for _, row := range []struct {
		servers string
		terms   []uint64 // reported by the first servers
		want    bool
	}{
		{servers: "A", terms: []uint64{5}, want: true},
		{servers: "Abc", terms: []uint64{5}, want: true},
		{servers: "AB", terms: []uint64{5}},
		{servers: "AB", terms: []uint64{5, 5}, want: true},
		{servers: "ABC", terms: []uint64{5, 5}, want: true},
		{servers: "ABC", terms: []uint64{5, 4, 6}},
		{servers: "ABC", terms: []uint64{5, 0, 0}},
		{servers: "AbCD", terms: []uint64{5, 5}},
		{servers: "aBC", terms: []uint64{5, 5}},
		{servers: "ABCD", terms: []uint64{5, 5}},
		{servers: "ABCDE", terms: []uint64{5, 5}},
		{servers: "ABCDE", terms: []uint64{5, 5, 6, 5}, want: true},
	} {
		check := &leaderCheck{term: 5, servers: servers(row.servers)}
		for i, term := range row.terms {
			check.confirm(check.servers[i], term)
			check.confirm(check.servers[i], term) // each voter counts once
		}
		require.Equal(t, row.want, check.hasQuorum(), "%+v", row)
		require.Equal(t, row.want, check.verify() == nil, "%+v", row)
	}
}

// A follower's request replaces the round only if it has the leader's term, comes from a voter, and completes a quorum.
func TestForwardedReadIsItsOwnConfirmation(t *testing.T) {
	for size, suffices := range map[int]bool{2: true, 3: true, 5: false} {
		bubble.Test(t, func(t *testing.T) {
			c := newCluster(t, size, nil)
			lead := c.leader()
			r := c.live[lead]
			c.put(r, "/k", "1")
			term := r.raft.term()
			follower := (lead + 1) % size
			confirms := func(term uint64) bool {
				_, ok := r.readIndexer.forwardedIndex(r.handover.linkTo(c.peers[follower]), term)
				return ok
			}
			require.Equal(t, suffices, confirms(term))
			require.False(t, confirms(term-1))
			require.False(t, confirms(term+1))
			require.False(t, confirms(0))
		})
	}
}

// When the voter that confirms the rounds stops responding, reads are delayed only briefly, and only until a round finds a new
// fastest quorum.
func TestReadsLeaveFastestQuorumWhenItFails(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		r := c.live[lead]
		c.put(r, "/k", "1")
		timeRead := func() time.Duration {
			began := time.Now()
			_, err := r.Linearizable(t.Context())
			require.NoError(t, err)
			return time.Since(began)
		}
		time.Sleep(quorumLifetime)
		require.Zero(t, timeRead())

		fastest := (lead + 1) % 3
		if !slices.Contains(r.readIndexer.fastest.Load().voters, c.server(fastest).ID) {
			fastest = (lead + 2) % 3
		}
		c.isolate(fastest)
		for range quorumLifetime / overlapInterval {
			require.Equal(t, overlapInterval, timeRead())
		}
		require.Zero(t, timeRead(), "this round includes all voters")
		require.Zero(t, timeRead(), "this round starts with the new fastest quorum")
	})
}

// A copy of a voter's data directory has the voter's ID, but does not see the elections in which the original votes.
func TestCopyOfVoterConfirmsNoRead(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		r := c.live[lead]
		c.put(r, "/k", "1")
		id := string(c.server((lead + 1) % 3).ID)
		links, _ := linktest.NewManager(t, c.memory, "copy", id, c.muxes[lead].Identity())
		links.Start()
		l, err := links.Get(t.Context(), c.peers[lead].Addr)
		require.NoError(t, err)
		c.isolate(lead)

		response, err := l.Call(t.Context(), link.KindReadIndex, binary.AppendUvarint(nil, r.raft.term()))
		require.NoError(t, err)
		require.Contains(t, string(response), ErrNoLeader.Error())
	})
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

// A quorum of confirmations is not enough before the leader has applied an entry of its term, or after it has left the term.
func TestReadIndexRequiresSameTermThroughout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		r := c.live[c.leader()]
		c.put(r, "/k", "1")
		ri := r.readIndexer
		check, err := ri.begin()
		require.NoError(t, err)
		require.NoError(t, ri.awaitQuorum(t.Context(), check))
		require.NoError(t, ri.finish(check))

		synctest.Wait()
		r.state.lastCommandTerm.Store(check.term - 1)
		_, err = ri.begin()
		r.state.lastCommandTerm.Store(check.term)
		require.ErrorIs(t, err, ErrNoLeader)

		require.NoError(t, r.TransferLeadership(0))
		require.ErrorIs(t, ri.finish(check), ErrNoLeader)
	})
}

func TestReadRoundAssertionDetectsStaleReads(t *testing.T) {
	round := &readRound{index: 10}
	require.NoError(t, round.verify(10))
	require.ErrorContains(t, round.verify(11), "applied before the read")
}
