package bench

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A blocked attempt does not delay later attempts. All attempts have finished when firstSuccess returns.
func TestBlockedAttemptDoesNotDelayOthers(t *testing.T) {
	var running atomic.Int64
	_, err := firstSuccess(t.Context(), time.Millisecond, func(ctx context.Context, n int) error {
		running.Add(1)
		defer running.Add(-1)
		switch n {
		case 0:
			<-ctx.Done()
			return ctx.Err()
		case 1:
			return errors.New("rejected")
		}
		return nil
	})
	require.NoError(t, err)
	assert.Zero(t, running.Load())
}

// The error includes both the cancellation cause and the last attempt's error.
func TestCanceledRetryLoopReportsLastError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		rejected := errors.New("rejected")
		gone := errors.New("the process exited")
		_, err := firstSuccess(ctx, time.Millisecond, func(_ context.Context, n int) error {
			if n == 3 {
				cancel(gone)
			}
			return rejected
		})
		require.ErrorIs(t, err, gone)
		require.ErrorIs(t, err, rejected)
	})
}

// The number of concurrent attempts is limited. When an attempt finishes, another starts.
func TestConcurrentAttemptsAreBounded(t *testing.T) {
	var running, peak atomic.Int64
	full := make(chan struct{})
	_, err := firstSuccess(t.Context(), time.Microsecond, func(ctx context.Context, n int) error {
		now := running.Add(1)
		defer running.Add(-1)
		for seen := peak.Load(); now > seen && !peak.CompareAndSwap(seen, now); seen = peak.Load() {
		}
		switch n {
		case 0:
			<-full
			return errors.New("rejected")
		case maxAttempts - 1:
			for running.Load() < maxAttempts { // the last to start need not be the last to run
				runtime.Gosched()
			}
			// Wait long enough for further attempts to start if the limit were not enforced.
			<-time.After(20 * time.Millisecond)
			close(full)
		case maxAttempts:
			return nil
		}
		<-ctx.Done()
		return ctx.Err()
	})
	require.NoError(t, err)
	assert.Equal(t, int64(maxAttempts), peak.Load())
}
