package replica

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/request"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/watch"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A batch is sealed immediately if no entry is in flight. Otherwise it waits for overlapInterval unless it is full.
func TestBatchWaitsOnlyForInflightEntry(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name                    string
			queued, bytes           int
			inflight, inflightBytes int
			sinceSealed             time.Duration
			storing                 bool
			sealed                  int
			delay                   time.Duration
		}{
			{name: "empty queue"},
			{name: "no entry in flight", queued: 1, sealed: 1},
			{name: "just after an entry", queued: 100, inflight: 1, sinceSealed: 1, delay: overlapInterval - 1},
			{name: "after the interval", queued: 1, inflight: maxInflight - 1, sinceSealed: overlapInterval, sealed: 1},
			{name: "a full batch", queued: 2, bytes: maxBatchBytes, inflight: 1, sealed: 2},
			{name: "while raft stores an entry", queued: 1, inflight: 1, sinceSealed: time.Hour, storing: true},
			{name: "too many entries in flight", queued: 1, inflight: maxInflight, sinceSealed: time.Hour},
			{name: "too many bytes in flight", queued: 1, inflight: 1, inflightBytes: maxInflightBytes, sinceSealed: time.Hour},
		} {
			b := newTestBatcher(nil)
			b.leadership = &leadership{}
			b.storing = c.storing
			b.queue = make([]proposal, c.queued)
			for i := range b.queue {
				b.queue[i].command = make([]byte, c.bytes/c.queued)
			}
			b.bytes = c.bytes
			b.inflightBytes = c.inflightBytes
			for range c.inflight {
				b.inflight = append(b.inflight, &inflightEntry{sealedAt: time.Now().Add(-c.sinceSealed)})
			}
			_, batch, delay := b.nextBatch()
			assert.Len(t, batch, c.sealed, c.name)
			assert.Equal(t, c.delay, delay, c.name)
		}
	})
}

// A batch is proposed after its delay even if the entry before it is not applied and nothing else wakes the batcher.
func TestBatchIsProposedAfterDelay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		r := c.live[lead]
		c.isolate(lead) // keep the entries in flight
		responses := make(chan error, 2)
		propose := func() {
			_, err := r.Propose(t.Context(), Unprivileged(), set("/k", "v"))
			responses <- err
		}
		inflight := func() uint64 {
			synctest.Wait()
			return r.Metrics().InflightEntries.Now
		}
		go propose()
		require.EqualValues(t, 1, inflight())
		go propose()
		require.EqualValues(t, 1, inflight())
		time.Sleep(overlapInterval)
		require.EqualValues(t, 2, inflight())
		c.memory.HealAll()
		require.NoError(t, <-responses)
		require.NoError(t, <-responses)
	})
}

// A standalone batcher submits entries to raft and returns their outcomes.
func TestBatcherTranslatesRaftErrors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			err  error
			want error
		}{
			{err: raft.ErrNotLeader, want: ErrNoLeader},
			{err: raft.ErrLeadershipLost, want: ErrUnknown},
			{err: raft.ErrRaftShutdown, want: ErrUnknown},
			{err: raft.ErrEnqueueTimeout, want: ErrNoLeader},
			{err: raft.ErrLeadershipTransferInProgress, want: ErrNoLeader},
			{err: nil, want: ErrUnknown}, // committed, but not applied
		} {
			stop := make(chan struct{})
			b := newTestBatcher(stop)
			var wg sync.WaitGroup
			wg.Go(b.run)
			outcome := make(chan error, 1)
			done := func(_ request.Receipt, err error) { outcome <- err }
			require.ErrorIs(t, b.submit(proposal{command: encoded(set("/k", "v")), done: done}), ErrNoLeader)
			fake := &fakeRaft{entries: make(chan []byte, 1), err: c.err}
			b.setLeadership(&leadership{raft: fake, timing: timing.NewMonitor(timing.Config{}), sealedAt: time.Now()})
			require.NoError(t, b.submit(proposal{command: encoded(set("/k", "v")), done: done}))
			require.NotEmpty(t, <-fake.entries)
			require.ErrorIs(t, <-outcome, c.want)
			require.True(t, b.isDrained(), "a failed entry does not block the next batch")
			b.close()
			close(stop)
			wg.Wait()
		}
	})
}

func newTestBatcher(stop <-chan struct{}) *batcher {
	return newBatcher(&Config{}, newState(stop, watch.Limits{}), newCounters())
}

// The burst is several times the size of the queue, and one of its writes alone exceeds that size.
func TestBurstWaitsForSmallQueue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) { cfg.BufferBytes = 1 })
		leader := c.live[c.leader()]
		queueBytes := int(leader.Metrics().QueuedBytes.Limit)
		require.Less(t, queueBytes, maxQueuedBytes)

		resume := leader.batcher.pause()
		var writers sync.WaitGroup
		for _, r := range c.live {
			for _, size := range []int{queueBytes / 4, queueBytes + 1} {
				writers.Go(func() {
					write := &kernel.V3Write{Op: &mvcc.Put{Key: "k", Value: strings.Repeat("v", size)}}
					assert.NoError(t, proposalError(r.Propose(t.Context(), Unprivileged(), write)))
				})
			}
		}
		time.Sleep(maxBusyPause)
		assert.Positive(t, leader.Metrics().QueuedCommands.Rejected)
		resume()
		writers.Wait()
	})
}

func TestProposerCanStopRetrying(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) { cfg.BufferBytes = 1 })
		leader := c.live[c.leader()]
		write := &kernel.V3Write{Op: &mvcc.Put{Key: "k", Value: strings.Repeat("v", int(leader.Metrics().QueuedBytes.Limit))}}
		resume := leader.batcher.pause()
		var filler sync.WaitGroup
		filler.Go(func() { assert.NoError(t, proposalError(leader.Propose(t.Context(), Unprivileged(), write))) })
		synctest.Wait()

		calls := 0
		_, err := leader.ProposeWhile(t.Context(), Unprivileged(), write, func() bool {
			calls++
			return calls < 3
		})
		assert.ErrorIs(t, err, ErrBusy)
		assert.Equal(t, 3, calls)
		resume()
		filler.Wait()
	})
}
