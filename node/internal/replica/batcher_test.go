package replica

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node/internal/request"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A batch is sealed immediately if no entry is in flight. Otherwise a small batch waits, since every entry costs each
// member a sync.
func TestSmallBatchWaitsOnlyForInflightEntry(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		soon := time.Now().Add(time.Hour)
		now := time.Now()
		for _, c := range []struct {
			name     string
			queued   int
			bytes    int
			inflight int
			follow   time.Time
			syncing  bool
			sealed   int
			waits    bool
		}{
			{name: "empty queue", follow: soon},
			{name: "no entry in flight", queued: 1, follow: soon, sealed: 1},
			{name: "few", queued: minOverlapCommands - 1, inflight: 1, follow: soon, waits: true},
			{name: "few that have waited", queued: 1, inflight: 1, follow: now, sealed: 1},
			{name: "many", queued: minOverlapCommands, inflight: 1, follow: soon, sealed: minOverlapCommands},
			{name: "large commands", queued: 2, bytes: maxBatchBytes, inflight: 1, follow: soon, sealed: 2},
			{name: "many, while the log syncs", queued: minOverlapCommands, inflight: 1, follow: soon, syncing: true},
			{name: "few that have waited, while the log syncs", queued: 1, inflight: 1, follow: now, syncing: true},
			{name: "too many entries in flight", queued: minOverlapCommands, inflight: maxInflight, follow: now},
		} {
			b := newTestBatcher(nil)
			b.leadership = &leadership{}
			b.syncing = c.syncing
			b.overlapAt = c.follow
			b.queue = make([]proposal, c.queued)
			for i := range b.queue {
				b.queue[i].command = make([]byte, c.bytes/c.queued)
			}
			b.bytes = c.bytes
			for range c.inflight {
				b.inflight = append(b.inflight, &inflightEntry{})
			}
			_, batch, wait := b.nextBatch()
			assert.Len(t, batch, c.sealed, c.name)
			assert.Equal(t, c.waits, wait > 0, c.name)
		}
	})
}

// A small batch waits for the duration of the previous sync, up to maxOverlapDelay.
func TestSmallBatchDelayMatchesSyncTime(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, c := range []struct{ took, minimum, maximum time.Duration }{
			{took: maxOverlapDelay / 2, minimum: maxOverlapDelay / 2, maximum: maxOverlapDelay},
			{took: time.Hour, minimum: maxOverlapDelay, maximum: maxOverlapDelay},
		} {
			b := newTestBatcher(nil)
			b.syncing = true
			b.inflight = []*inflightEntry{{sealedAt: time.Now().Add(-c.took)}}
			before := time.Now()
			b.onSynced()
			require.False(t, b.syncing)
			require.False(t, b.overlapAt.Before(before.Add(c.minimum)))
			require.False(t, b.overlapAt.After(time.Now().Add(c.maximum)))
		}
	})
}

// A small batch is proposed after its delay even if the entry before it is not applied and nothing
// else wakes the batcher.
func TestSmallBatchIsProposedAfterDelay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const delay = 20 * time.Millisecond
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
		r.batcher.mu.Lock()
		r.batcher.overlapAt = time.Now().Add(delay)
		r.batcher.mu.Unlock()

		go propose()
		require.EqualValues(t, 1, inflight())
		time.Sleep(delay)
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
			b.setLeadership(&leadership{raft: fake, sealedAt: time.Now()})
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
	return newBatcher(&Config{}, newState(stop), newCounters())
}
