package replica

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
)

// keep makes a cluster of one member whose event history contains a number of events.
func keep(t *testing.T, events int) (*trio, *Replica) {
	c := newCluster(t, 1, nil)
	r := c.live[0]
	command, err := kernel.AppendCommand(nil, &kernel.Command{Op: kernel.OpSetting, Path: kernel.SettingHistoryEvents, Value: fmt.Sprint(events)})
	require.NoError(t, err)
	_, err = r.ProposeSetup(context.Background(), command)
	require.NoError(t, err)
	return c, r
}

func (c *trio) write(r *Replica, path string, n int, value string) {
	for range n {
		_, err := r.Propose(context.Background(), set(path, value))
		require.NoError(c.t, err)
	}
}

// A watch gets the events that were in the history when it began, however much is written before
// its client takes them.
func TestReplayIsNotDiscarded(t *testing.T) {
	t.Parallel()
	for _, kept := range []int{kernel.DefaultHistoryEvents, 5000} {
		t.Run(fmt.Sprint(kept), func(t *testing.T) {
			c, r := keep(t, kept)
			first := c.put(r, "/k", "v").Event.Index
			c.write(r, "/k", kept-1, "v")
			w, err := r.Watch("/k", false, true, first, nil)
			require.NoError(t, err)
			c.write(r, "/k", 2*MaxQueuedEvents, "v")
			got := collect(t, w, kept)
			w.Close()
			require.GreaterOrEqual(t, len(got), kept)
			for i, shared := range got {
				require.Equal(t, first+kernel.StoreIndex(i), shared.Index)
			}
		})
	}
}

// A slow watcher reads the event history. When its next event is no longer there, the watch ends
// without an error, and without a gap before its end.
func TestSlowWatcherReadsTheHistory(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		kept, events int
		size, want   int
	}{
		{5000, 3 * MaxQueuedEvents, 1, 3 * MaxQueuedEvents},
		{1000, 3 * MaxQueuedEvents, 1, MaxQueuedEvents + 1},
		{100, 50, 1 << 20, 50},
	} {
		t.Run(fmt.Sprint(row), func(t *testing.T) {
			c, r := keep(t, row.kept)
			w, err := r.Watch("/k", false, true, 0, nil)
			require.NoError(t, err)
			g := &gate{entered: make(chan int), leave: make(chan struct{})}
			w.Deliver(g)
			c.write(r, "/k", 1, "v")
			got := <-g.entered
			c.write(r, "/k", row.events-1, strings.Repeat("v", row.size))
			c.eventually("all were brought", func() bool { return r.Metrics().EventQueue.Now == 0 })
			r.hub.mu.Lock()
			w.mu.Lock()
			waits := 0
			for _, shared := range w.queue {
				waits += shared.size()
			}
			w.mu.Unlock()
			r.hub.mu.Unlock()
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
			require.Zero(t, r.Watchers())
		})
	}
}

// The memory of all queued events is limited, also for watchers whose keys no longer change.
func TestQueuedEventsAreLimited(t *testing.T) {
	h := newHub(nil)
	defer h.close()
	var all []*Watcher
	value := strings.Repeat("v", 1<<20)
	for i := range 100 {
		w := &Watcher{path: fmt.Sprint("/", i), stream: true, hub: h, begun: i != 0}
		require.NoError(t, h.add(w, new(kernel.Access)))
		all = append(all, w)
		h.mu.Lock()
		h.dispatch(&kernel.Event{Action: kernel.ActionSet, Index: 1, Node: &kernel.Node{Path: w.path, Value: value}})
		h.trimQueues()
		h.mu.Unlock()
		waits := 0
		for _, w := range all[1:] {
			for _, shared := range w.queue {
				waits += shared.size()
			}
		}
		require.LessOrEqual(t, waits, maxQueuedEventBytes+len(value))
	}
	require.Len(t, all[0].queue, 1, "nobody has come yet to take it")
	require.True(t, all[1].readsHistory)
	require.False(t, all[99].readsHistory)

	one := all[99].queue[0]
	for range 2 {
		one.Encoded(func(*kernel.Event) []byte { return make([]byte, 2*maxQueuedEventBytes) })
	}
	h.mu.Lock()
	h.trimQueues()
	h.mu.Unlock()
	require.True(t, all[99].readsHistory, "its encoded form counts")
}
