package memory

import (
	"context"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Memory is released only when the member is idle and the gain is worth the cost.
func TestMemoryIsReleasedOnlyIfWorthwhile(t *testing.T) {
	start := time.Unix(1000, 0)
	base := usage{collections: 5, allocated: 1 << 30, goroutines: 50}
	for _, row := range []struct {
		name  string
		cost  float64       // CPU seconds used by the last release
		after time.Duration // time since the last release
		now   usage
		most  uint64 // peak goroutine count since the last release
		want  bool
	}{
		{name: "nothing happened", after: time.Hour, now: base, most: 50, want: false},
		{
			name:  "little was allocated",
			after: time.Hour,
			now:   usage{collections: 5, allocated: 1<<30 + 1<<20, goroutines: 50, gcSeconds: 0},
			most:  50,
			want:  false,
		},
		{
			name:  "much was allocated",
			cost:  0.01,
			after: 10 * time.Second,
			now:   usage{collections: 5, allocated: 1<<30 + 100<<20, goroutines: 50, gcSeconds: 0},
			most:  50,
			want:  true,
		},
		{
			name:  "much, but the heap is being collected",
			cost:  0.01,
			after: 10 * time.Second,
			now:   usage{collections: 6, allocated: 1<<30 + 100<<20, goroutines: 50, gcSeconds: 0},
			most:  50,
			want:  false,
		},
		{
			name:  "ten thousand clients have left",
			cost:  0.1,
			after: idleTime,
			now:   usage{collections: 5, allocated: 1 << 30, goroutines: 50, gcSeconds: 0},
			most:  20_000,
			want:  true,
		},
		{
			name:  "they are still there",
			cost:  0.1,
			after: idleTime,
			now:   usage{collections: 5, allocated: 1 << 30, goroutines: 20_000, gcSeconds: 0},
			most:  20_000,
			want:  false,
		},
		{
			name:  "some was allocated, a large store",
			cost:  1,
			after: 10 * time.Second,
			now:   usage{collections: 5, allocated: 1<<30 + 100<<20, goroutines: 50, gcSeconds: 0},
			most:  50,
			want:  false,
		},
		{
			name:  "the same, later",
			cost:  1,
			after: 100 * time.Second,
			now:   usage{collections: 5, allocated: 1<<30 + 100<<20, goroutines: 50, gcSeconds: 0},
			most:  50,
			want:  true,
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			var p policy
			p.released(start, row.cost, base)
			p.maxGoroutines = row.most
			// Nothing was allocated since the previous check.
			before := row.now
			before.collections = base.collections
			assert.False(t, p.due(start, before))
			assert.Equal(t, row.want, p.due(start.Add(row.after), row.now))
		})
	}
}

// Memory is not released under load, even if collections are rare, but is released afterward.
func TestMemoryIsNotReleasedUnderLoad(t *testing.T) {
	at := time.Unix(1000, 0)
	u := usage{collections: 5, allocated: 1 << 30, goroutines: 50}
	var p policy
	p.released(at, 0, u)
	for range 60 {
		at = at.Add(checkInterval)
		u.allocated += idleBytes
		require.False(t, p.due(at, u))
	}
	require.False(t, p.due(at.Add(checkInterval), u))
	require.True(t, p.due(at.Add(idleTime), u))
}

// kept keeps a test's allocations reachable until it is set to nil.
var kept [][]byte

// Garbage is collected promptly even if nothing else is allocated.
func TestMemoryIsReleasedWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer debug.SetGCPercent(debug.SetGCPercent(-1)) // disable automatic collection
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			ReleaseWhenIdle(ctx)
		}()
		before := readUsage()
		for range 64 {
			kept = append(kept, make([]byte, 1<<20))
		}
		kept = nil
		time.Sleep(2 * idleTime)
		assert.Greater(t, readUsage().collections, before.collections)
		cancel()
		<-done
	})
}
