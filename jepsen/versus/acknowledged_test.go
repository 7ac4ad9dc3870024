//go:build gate

package versus

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A waiting attempt does not delay later ones. All attempts have ended when the first success is
// returned.
func TestFirstAcknowledged(t *testing.T) {
	var under atomic.Int64
	_, err := firstAcknowledged(t.Context(), time.Millisecond, func(ctx context.Context, n int) error {
		under.Add(1)
		defer under.Add(-1)
		switch n {
		case 0:
			<-ctx.Done()
			return ctx.Err()
		case 1:
			return errors.New("refused")
		}
		return nil
	})
	require.NoError(t, err)
	assert.Zero(t, under.Load())
}

// The error has both what ended the search and the last refusal.
func TestNeverAcknowledged(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	refused, gone := errors.New("refused"), errors.New("the process exited")
	_, err := firstAcknowledged(ctx, time.Millisecond, func(_ context.Context, n int) error {
		if n == 3 {
			cancel(gone)
		}
		return refused
	})
	require.ErrorIs(t, err, gone)
	require.ErrorIs(t, err, refused)
}

// The number of waiting attempts is limited. When one ends another starts.
func TestAttemptsAreBounded(t *testing.T) {
	var under, most atomic.Int64
	full := make(chan struct{})
	_, err := firstAcknowledged(t.Context(), time.Microsecond, func(ctx context.Context, n int) error {
		now := under.Add(1)
		defer under.Add(-1)
		for seen := most.Load(); now > seen && !most.CompareAndSwap(seen, now); seen = most.Load() {
		}
		switch n {
		case 0:
			<-full
			return errors.New("refused")
		case maxUnderWay - 1:
			for under.Load() < maxUnderWay { // the last to start need not be the last to run
				runtime.Gosched()
			}
			// The limit is reached. Without it more attempts would start during this time.
			<-time.After(20 * time.Millisecond)
			close(full)
		case maxUnderWay:
			return nil
		}
		<-ctx.Done()
		return ctx.Err()
	})
	require.NoError(t, err)
	assert.Equal(t, int64(maxUnderWay), most.Load())
}
