package engine

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A coroutine resumes where it yielded, and exits when it is stopped.
func TestCoroutineResumesWhereItYielded(t *testing.T) {
	var did []string
	var b *coroutine
	b = newCoroutine(func() {
		did = append(did, "one")
		assert.True(t, b.yield())
		did = append(did, "two")
		assert.False(t, b.yield())
		did = append(did, "end")
	})
	assert.Empty(t, did)
	b.resume()
	assert.Equal(t, []string{"one"}, did)
	b.resume()
	assert.Equal(t, []string{"one", "two"}, did)
	b.stop()
	assert.Equal(t, []string{"one", "two", "end"}, did)
}

// A run stops at its wall-clock limit even if a process never yields, as in a wasm loop without host calls.
func TestWallTimeLimitStopsBusyLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		w := NewWorld(ctx, Config{Runtime: &Runtime{}})
		stuck := make(chan struct{})
		entered := make(chan struct{})
		w.At(1, func() {
			close(entered)
			<-stuck
		})
		go func() {
			<-entered
			cancel(context.DeadlineExceeded)
		}()
		began := time.Now()
		err := w.Run(2, nil)
		assert.True(t, errors.Is(err, context.DeadlineExceeded))
		assert.GreaterOrEqual(t, time.Since(began), lostAfter)
		assert.True(t, w.cfg.Runtime.Lost())
		assert.False(t, w.cfg.Runtime.Has(), "the runtime cannot be used again")
		w.Close()
		require.NoError(t, w.cfg.Runtime.Close(ctx), "nothing is freed while the process runs")
		close(stuck)
	})
}
