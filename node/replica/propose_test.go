package replica

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/kernel"
)

// An outcome that arrives after the timeout is dropped, and does not reach a later call.
func TestLateOutcomeReachesNobody(t *testing.T) {
	for range 100 {
		w := waiters.Get().(*waiter)
		_, err := w.wait(context.Background(), time.Nanosecond)
		require.ErrorIs(t, err, ErrUnknown)
		next := waiters.Get().(*waiter)
		require.NotSame(t, w, next)
		w.done(ProposeResult{LogIndex: 7}, nil)
		next.done(ProposeResult{LogIndex: 8}, nil)
		got, err := next.wait(context.Background(), time.Hour)
		require.NoError(t, err)
		require.EqualValues(t, 8, got.LogIndex)
	}
}

// Canceling the caller's context returns an unknown outcome.
func TestWaitEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := waiters.Get().(*waiter).wait(ctx, time.Hour)
	require.ErrorIs(t, err, ErrUnknown)
	require.ErrorIs(t, err, context.Canceled)
}

// Each proposal completes exactly once, with either the result for the submitted buffer or raft's error.
func TestInflightEntryIsAnsweredOnce(t *testing.T) {
	var got []error
	done := func(_ ProposeResult, err error) { got = append(got, err) }
	entry := []byte("entry")
	b := newBatcher(batcherEnv{counters: new(counters)})
	b.inflight = []*inflightEntry{{data: entry, proposals: []proposal{{done: done}}}}
	applied := &appliedEntry{results: make([]kernel.Result, 1), index: 9, term: 2}

	b.entryApplied([]byte("entry"), applied) // same length, but a different buffer
	assert.Empty(t, got)
	b.entryApplied(entry, applied)
	assert.Equal(t, []error{nil}, got)
	b.entryApplied(entry, applied)
	assert.Len(t, got, 1)
	assert.Empty(t, b.inflight)
	assert.Nil(t, b.removeInflight(func(*inflightEntry) bool { return true }), "what raft says comes too late")
}
