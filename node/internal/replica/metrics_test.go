package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/metric"
	"holdfast/node/internal/request"
	"holdfast/node/internal/watch"
	"holdfast/transport/raftrpc"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestProposalErrorsMapToMetricKinds(t *testing.T) {
	for err, want := range map[error]ProposalKind{
		nil:              ProposalApplied,
		ErrUnknown:       ProposalUnknown,
		ErrBusy:          ProposalBusy,
		ErrNoLeader:      ProposalNoLeader,
		ErrNotReady:      ProposalNotReady,
		ErrStopped:       ProposalNotReady,
		ErrUnreadable:    ProposalUnreadable,
		context.Canceled: ProposalUnreadable,
		fmt.Errorf("%w (%w)", ErrUnknown, ErrStopped): ProposalUnknown,
		fmt.Errorf("%w (%w)", ErrNoLeader, ErrBusy):   ProposalNoLeader,
	} {
		assert.Equal(t, want, proposalKindOf(err), "%v", err)
	}
	for o := range ProposalKind(ProposalKinds) {
		assert.NotEmpty(t, o.String())
	}
}

// Each queue rejects requests when full, and counts the rejections.
func TestQueueRejectionsAreCounted(t *testing.T) {
	b := newTestBatcher(nil)
	counts := b.counters
	b.leadership = &leadership{}
	for range maxQueuedCommands {
		require.NoError(t, b.submit(proposal{}))
	}
	require.ErrorIs(t, b.submit(proposal{}), ErrBusy)
	b.queue = nil
	b.bytes = maxQueuedBytes
	require.ErrorIs(t, b.submit(proposal{command: make([]byte, request.SmallBytes+1)}), ErrBusy)
	require.NoError(t, b.submit(proposal{command: make([]byte, request.SmallBytes)}),
		"large commands leave room for small ones")
	renewals := encoded(&kernel.RenewLeases{IDs: slices.Repeat([]int64{math.MaxInt64}, kernel.MaxRenewals)})
	require.Greater(t, len(renewals), request.SmallBytes)
	require.NoError(t, b.submit(proposal{command: renewals}), "large commands leave room for renewals")
	require.EqualValues(t, 2, counts.queueRejected.Load())

	reads := &readIndexer{counters: counts, state: b.state}
	reads.next = &readRound{reads: maxWaitingReads}
	require.EqualValues(t, maxWaitingReads, reads.waitingReads())
	_, err := reads.joinRound(context.Background())
	require.ErrorIs(t, err, ErrBusy)
	require.EqualValues(t, 1, counts.readsRejected.Load())
}

// A follower counts forwarded requests, and the leader counts batched commands.
func TestForwardedRequestsAreCounted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		follower := c.live[(lead+1)%3]
		before := follower.Metrics()
		leaderBefore := c.live[lead].Metrics()
		for range 3 {
			_, err := follower.Propose(context.Background(), Unprivileged(), set("/k", "v"))
			require.NoError(t, err)
		}
		_, err := follower.Linearizable(context.Background())
		require.NoError(t, err)
		m := follower.Metrics()
		leader := c.live[lead].Metrics()
		require.EqualValues(t, 4, m.ForwardsSent-before.ForwardsSent)
		require.EqualValues(t, 3, m.Proposals[ProposalApplied]-before.Proposals[ProposalApplied])
		require.Equal(t, before.BatchCommands, m.BatchCommands, "a follower seals nothing")
		require.EqualValues(t, 3, leader.BatchCommands.Sum-leaderBefore.BatchCommands.Sum)
		require.Equal(t, leaderBefore.Proposals, leader.Proposals, "forwarded proposals are counted on the follower")
		require.EqualValues(t, 1, leader.ReadRounds-leaderBefore.ReadRounds)
		require.Zero(t, m.Forwards.Now)
		require.Positive(t, leader.Links.InboundConns+m.Links.InboundConns)
		require.Equal(t, "leader", leader.State)
		require.Zero(t, leader.LastContact)
		require.Equal(t, "follower", m.State)
		require.GreaterOrEqual(t, m.LastContact, time.Duration(0))
	})
}

// A write whose leader was lost counts as unknown. A new leader counts as a change. The same leader
// in the same term does not count again.
func TestLeaderChangesAreCounted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.leader()
		before := c.live[old].Metrics()
		c.isolate(old)
		ctx, cancel := context.WithTimeout(context.Background(), 400*time.Millisecond)
		defer cancel()
		_, err := c.live[old].Propose(ctx, Unprivileged(), set("/k", "lost"))
		require.ErrorIs(t, err, ErrUnknown)
		c.put(c.live[(old+1)%3], "/k", "2")
		c.memory.HealAll()
		c.eventually("another leader is seen", func() bool {
			return c.live[old].Metrics().LeaderChanges > before.LeaderChanges
		})
		require.EqualValues(t, 1, c.live[old].Metrics().Proposals[ProposalUnknown]-before.Proposals[ProposalUnknown])

		var l leaderTracker
		for _, one := range []struct {
			id    raft.ServerID
			term  uint64
			begun bool
		}{
			{"", 1, false},
			{"a", 1, true},
			{"", 1, false},
			{"a", 1, false},
			{"a", 2, true},
			{"b", 3, true},
			{"b", 3, false},
		} {
			require.Equal(t, one.begun, l.recordIfNew(leaderTerm{id: one.id, term: one.term}), one)
		}
	})
}

// requireMonotonic checks that no counter has decreased.
func requireMonotonic(t *testing.T, before, after Metrics) {
	t.Helper()
	require.NoError(t, checkMonotonic(before, after))
}

func checkMonotonic(before, after Metrics) (err error) {
	counts := func(m *Metrics) []uint64 {
		list := append([]uint64{
			m.LeaderChanges, m.SnapshotsTaken, m.SnapshotsInstalled, m.RaftRestarts, m.ReadRounds, m.ReadRoundsFailed,
			m.ForwardsSent,
			m.QueuedCommands.Rejected, m.WaitingReads.Rejected, m.Forwards.Rejected, m.ForwardUnsent.Rejected,
			m.V3Watches.Rejected, m.WatchersLagged, m.Log.EntriesWritten, m.Log.BytesWritten,
			m.Links.RejectedConns, m.Mux.Accepted,
		}, m.Proposals[:]...)
		for _, h := range []metric.Histogram{m.BatchCommands, m.BatchBytes, m.CommitTime, m.ApplyTime, m.SyncTime} {
			list = append(append(list, h.Sum), h.Counts...)
		}
		return list
	}
	was := counts(&before)
	is := counts(&after)
	for i := range was {
		if is[i] < was[i] {
			err = errors.Join(err, fmt.Errorf("count %d went back from %d to %d", i, was[i], is[i]))
		}
	}
	return err
}

func TestDecreasingCountersAreDetected(t *testing.T) {
	before := Metrics{ApplyTime: metric.Histogram{Counts: []uint64{1, 2}}, RaftRestarts: 1}
	require.NoError(t, checkMonotonic(before, before))
	require.Error(t, checkMonotonic(before, Metrics{ApplyTime: before.ApplyTime}))
	require.Error(t, checkMonotonic(before, Metrics{ApplyTime: metric.Histogram{Counts: []uint64{1, 1}}, RaftRestarts: 1}))
}

// A snapshot that a member takes itself, or starts from, does not count as installed by a leader.
func TestSnapshotsAreCounted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.SnapshotEntries = 10
			cfg.SnapshotBytes = 1 << 20
			cfg.TrailingBytes = 1
			cfg.SnapshotCheck = 10 * time.Millisecond
		})
		for i := range 12 {
			c.put(c.live[0], "/k", fmt.Sprint(i))
		}
		c.eventually("a snapshot", func() bool { return c.live[0].Metrics().SnapshotsTaken > 0 })
		m := c.live[0].Metrics()
		require.Equal(t, c.live[0].stores.newestSnapshotIndex(), m.SnapshotIndex)
		require.GreaterOrEqual(t, m.LastLogIndex, m.SnapshotIndex)
		require.Zero(t, m.SnapshotsInstalled)
		require.Equal(t, 1, m.Store.Nodes)
		c.stop(0)
		c.start(0)
		require.Zero(t, c.live[0].Metrics().SnapshotsInstalled)
		c.eventually("ready", func() bool { return c.live[0].gate.checkServing() == nil })
		m = c.live[0].Metrics()
		require.Equal(t, 1, m.Store.Nodes)
		require.Zero(t, m.SnapshotsTaken+m.RaftRestarts)
	})
}

func TestSlowOperationsAreLoggedOnce(t *testing.T) {
	var out strings.Builder
	r := &Replica{
		cfg:      Config{Log: logs.New(logs.Options{Output: &out, NoTime: true})},
		counters: newCounters(),
		state:    newState(nil, watch.Limits{}),
	}
	for _, took := range []time.Duration{SlowThreshold - 1, 190 * time.Millisecond, time.Second} {
		r.observeSync(took)
		r.observeAppend(members.ServerID(2), "10.0.0.2:2380", raftrpc.ClassAppend, took, nil)
	}
	require.Equal(t, "[INFO]  slow fsync: writing the log took 190ms; the disk may be overloaded\n"+
		"[INFO]  slow replication to member 2 (10.0.0.2): a round trip took 190ms; check that member's disk, CPU and network\n", out.String())
}
