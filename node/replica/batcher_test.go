package replica

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A batch is sealed immediately if no entry is in flight. Otherwise a small batch waits, since every entry costs each
// member a sync.
func TestWhenABatchIsSealed(t *testing.T) {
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
		{name: "nothing waits", follow: soon},
		{name: "none on its way", queued: 1, follow: soon, sealed: 1},
		{name: "few", queued: minOverlapCommands - 1, inflight: 1, follow: soon, waits: true},
		{name: "few that have waited", queued: 1, inflight: 1, follow: now, sealed: 1},
		{name: "many", queued: minOverlapCommands, inflight: 1, follow: soon, sealed: minOverlapCommands},
		{name: "long ones", queued: 2, bytes: maxBatchBytes, inflight: 1, follow: soon, sealed: 2},
		{name: "many, while the log syncs", queued: minOverlapCommands, inflight: 1, follow: soon, syncing: true},
		{name: "few that have waited, while the log syncs", queued: 1, inflight: 1, follow: now, syncing: true},
		{name: "as many entries as may be", queued: minOverlapCommands, inflight: maxInflight, follow: now},
	} {
		b := newBatcher(batcherEnv{counters: new(counters)})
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
func TestFewWaitAsLongAsASync(t *testing.T) {
	for _, c := range []struct{ took, minimum, most time.Duration }{
		{took: maxOverlapDelay / 2, minimum: maxOverlapDelay / 2, most: maxOverlapDelay},
		{took: time.Hour, minimum: maxOverlapDelay, most: maxOverlapDelay},
	} {
		b := newBatcher(batcherEnv{counters: new(counters)})
		b.syncing = true
		b.inflight = []*inflightEntry{{sealedAt: time.Now().Add(-c.took)}}
		before := time.Now()
		b.onSynced()
		require.False(t, b.syncing)
		require.False(t, b.overlapAt.Before(before.Add(c.minimum)))
		require.False(t, b.overlapAt.After(time.Now().Add(c.most)))
	}
}

// A small batch is proposed after its delay even if the entry before it is not applied and nothing
// else wakes the batcher.
func TestFollowsAnEntryThatIsNotApplied(t *testing.T) {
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
		_, err := r.Propose(context.Background(), set("/k", "v"))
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
