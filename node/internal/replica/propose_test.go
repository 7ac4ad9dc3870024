package replica

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// An outcome that arrives after the timeout is dropped, and does not reach a later call.
func TestLateResultIsDiscarded(t *testing.T) {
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
func TestCanceledProposalHasUnknownOutcome(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := waiters.Get().(*waiter).wait(ctx, time.Hour)
	require.ErrorIs(t, err, ErrUnknown)
	require.ErrorIs(t, err, context.Canceled)
}
