package replica

import (
	"context"
	"sync"
	"testing"
	"time"

	"holdfast/kernel"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A batch is sealed immediately if no entry is in flight. Otherwise a small batch waits, since every entry costs each
// member a sync.
func TestSmallBatchWaitsOnlyForInflightEntry(t *testing.T) {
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
		b.bytes = c.bytes
		for range c.inflight {
			b.inflight = append(b.inflight, &inflightEntry{})
		}
		_, batch, wait := b.nextBatch()
		assert.Len(t, batch, c.sealed, c.name)
		assert.Equal(t, c.waits, wait > 0, c.name)
	}
}

// A small batch waits for the duration of the previous sync, up to maxOverlapDelay.
func TestSmallBatchDelayMatchesSyncTime(t *testing.T) {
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
}

// A small batch is proposed after its delay even if the entry before it is not applied and nothing
// else wakes the batcher.
func TestSmallBatchIsProposedAfterDelay(t *testing.T) {
	c := newCluster(t, 1, nil)
	r := c.live[0]
	c.put(r, "/k", "0")
	inflight := func(n int) func() bool {
		return func() bool {
			r.batcher.mu.Lock()
			defer r.batcher.mu.Unlock()
			return len(r.batcher.inflight) == n
		}
	}
	c.eventually("all are applied", inflight(0))
	r.state.mu.Lock() // block the apply loop
	apply := sync.OnceFunc(r.state.mu.Unlock)
	defer apply()
	responses := make(chan error, 2)
	propose := func() {
		_, err := r.Propose(context.Background(), Unprivileged(), set("/k", "v"))
		responses <- err
	}
	go propose()
	c.eventually("sealed and synced", func() bool {
		r.batcher.mu.Lock()
		defer r.batcher.mu.Unlock()
		r.batcher.overlapAt = time.Now().Add(20 * time.Millisecond)
		return len(r.batcher.inflight) == 1 && !r.batcher.syncing
	})
	go propose()
	c.eventually("followed", inflight(2))
	apply()
	require.NoError(t, <-responses)
	require.NoError(t, <-responses)
}

// A standalone batcher submits entries to raft and returns their outcomes.
func TestBatcherTranslatesRaftErrors(t *testing.T) {
	for _, c := range []struct {
		err  error
		want error
	}{
		{raft.ErrNotLeader, ErrNoLeader},
		{raft.ErrLeadershipLost, ErrUnknown},
	} {
		stop := make(chan struct{})
		b := newTestBatcher(stop)
		var wg sync.WaitGroup
		wg.Go(b.run)
		w := waiters.Get().(*waiter)
		require.ErrorIs(t, b.submit(proposal{command: encoded(set("/k", "v")), done: w.done}), ErrNoLeader)
		fake := &fakeRaft{entries: make(chan []byte, 1), err: c.err}
		b.setLeadership(&leadership{raft: fake, sealedAt: time.Now()})
		require.NoError(t, b.submit(proposal{command: encoded(set("/k", "v")), done: w.done}))
		require.NotEmpty(t, <-fake.entries)
		_, err := w.wait(t.Context(), testTimeout)
		require.ErrorIs(t, err, c.want)
		b.close()
		close(stop)
		wg.Wait()
	}
}

// Each proposal completes exactly once, with either the result for the submitted buffer or raft's error.
func TestInflightEntryCompletesOnce(t *testing.T) {
	var got []error
	done := func(_ ProposeResult, err error) { got = append(got, err) }
	entry := []byte("entry")
	b := newTestBatcher(nil)
	b.inflight = []*inflightEntry{{data: entry, proposals: []proposal{{done: done}}}}
	applied := &appliedEntry{results: make([]kernel.Result, 1), index: 9, term: 2}

	b.entryApplied([]byte("entry"), applied) // same length, but a different buffer
	assert.Empty(t, got)
	b.entryApplied(entry, applied)
	assert.Equal(t, []error{nil}, got)
	b.entryApplied(entry, applied)
	assert.Len(t, got, 1)
	assert.Empty(t, b.inflight)
	assert.Nil(t, b.removeInflight(func(*inflightEntry) bool { return true }), "the entry was already removed")
}

func newTestBatcher(stop <-chan struct{}) *batcher {
	return newBatcher(&Config{}, newState(stop), newCounters(), nil)
}
