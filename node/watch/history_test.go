package watch

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
)

// store applies commands to a kernel and publishes their events, like a replica.
type store struct {
	t     *testing.T
	mu    sync.Mutex
	state *kernel.State
	hub   *Hub
}

func (s *store) Acquire() *kernel.State {
	s.mu.Lock()
	return s.state
}

func (s *store) Release() { s.mu.Unlock() }

// newStore returns a store whose event history holds a number of events.
func newStore(t *testing.T, events int) (*store, *Hub) {
	s := &store{t: t, state: kernel.New()}
	s.hub = NewHub(s, func() uint64 { return 1 })
	t.Cleanup(s.hub.Close)
	s.apply(&kernel.SetHistoryEvents{Events: events})
	return s, s.hub
}

func (s *store) apply(c kernel.Command) tree.Index {
	command, err := kernel.AppendCommand(nil, c)
	require.NoError(s.t, err)
	k := s.Acquire()
	applied, err := k.Apply(k.AppliedIndex()+1, kernel.AppendBatch(nil, k.ClockSession(), 0, [][]byte{command}))
	index := k.Index()
	s.Release()
	require.NoError(s.t, err)
	s.hub.Publish(applied.Events)
	return index
}

// write sets a key n times, and returns the last store index.
func (s *store) write(path string, n int, value string) (last tree.Index) {
	for range n {
		last = s.apply(&kernel.KeyCommand{Op: kernel.OpSet, Path: path, Value: value})
	}
	return last
}

// A watch receives the events that were in the history when it started, regardless of later writes.
func TestReplayIsNotDiscarded(t *testing.T) {
	t.Parallel()
	for _, kept := range []int{kernel.DefaultHistoryEvents, 5000} {
		t.Run(fmt.Sprint(kept), func(t *testing.T) {
			s, h := newStore(t, kept)
			first := s.write("/k", 1, "v")
			s.write("/k", kept-1, "v")
			w, err := h.Watch(Request{Path: "/k", Stream: true, Since: first})
			require.NoError(t, err)
			s.write("/k", 2*MaxQueuedEvents, "v")
			got := collect(t, w, kept)
			w.Close()
			require.GreaterOrEqual(t, len(got), kept)
			for i, shared := range got {
				require.Equal(t, first+tree.Index(i), shared.Index)
			}
		})
	}
}

// A slow watcher falls back to the event history. If its next event has been evicted, the watch terminates without an
// error or a gap.
func TestSlowWatcherReadsTheHistory(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		kept, events int
		size, want   int
	}{
		{kept: 5000, events: 3 * MaxQueuedEvents, size: 1, want: 3 * MaxQueuedEvents},
		{kept: 1000, events: 3 * MaxQueuedEvents, size: 1, want: MaxQueuedEvents + 1},
		{kept: 100, events: 50, size: 1 << 20, want: 50},
	} {
		t.Run(fmt.Sprint(row), func(t *testing.T) {
			s, h := newStore(t, row.kept)
			w, err := h.Watch(Request{Path: "/k", Stream: true})
			require.NoError(t, err)
			g := &gate{entered: make(chan int), leave: make(chan struct{})}
			w.Deliver(g)
			s.write("/k", 1, "v")
			got := <-g.entered
			s.write("/k", row.events-1, strings.Repeat("v", row.size))
			require.Eventually(t, func() bool { return h.Stats().Pending == 0 }, limit, time.Millisecond)
			h.mu.Lock()
			w.mu.Lock()
			waits := 0
			for _, shared := range w.queue {
				waits += shared.size()
			}
			w.mu.Unlock()
			h.mu.Unlock()
			require.LessOrEqual(t, waits, maxQueuedEventBytes)
			for got < row.want {
				g.leave <- struct{}{}
				got += <-g.entered
			}
			require.Equal(t, row.want, got)
			g.leave <- struct{}{}
			if row.want < row.events {
				require.Zero(t, <-g.entered, "the end")
				g.leave <- struct{}{}
			}
			w.Close()
			require.Zero(t, h.Len())
		})
	}
}
