package watch

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/kernel/access"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

const limit = time.Minute

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// seen is a receiver that records its events.
type seen struct {
	mu     sync.Mutex
	events []*SharedEvent
	ended  bool
	inside bool // a call is in progress
	twice  bool // two calls overlapped
}

func (s *seen) Receive(events []*SharedEvent, ended, _ bool) bool {
	s.mu.Lock()
	s.twice = s.twice || s.inside || s.ended
	s.inside = true
	s.mu.Unlock()
	runtime.Gosched() // give a concurrent call a chance to start
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, events...)
	s.ended = ended
	s.inside = false
	return true
}

func (s *seen) look() (events []*SharedEvent, ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.events), s.ended
}

func (s *seen) cameTwice() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.twice
}

// collect reads a watcher until n events have come or it ends.
func collect(t *testing.T, w *Watcher, n int) []*SharedEvent {
	t.Helper()
	s := new(seen)
	events, ended := w.Take()
	s.events = append(s.events, events...)
	if ended {
		return s.events
	}
	w.Deliver(s)
	require.Eventually(t, func() bool {
		events, ended := s.look()
		return len(events) >= n || ended
	}, limit, time.Millisecond)
	require.False(t, s.cameTwice())
	events, _ = s.look()
	return events
}

// gate is a receiver that blocks in each call until the test lets it return.
type gate struct {
	entered chan int
	leave   chan struct{}
	calls   int
}

func (g *gate) Receive(events []*SharedEvent, _, mayWait bool) bool {
	if !mayWait {
		return false
	}
	g.calls++
	g.entered <- len(events)
	<-g.leave
	return true
}

// A slow receiver gets the next events together in one call. It does not delay other receivers. No
// event is delivered after the end or after Close.
func TestDelivery(t *testing.T) {
	h := NewHub(nil, nil)
	defer h.Close()
	slow := &gate{entered: make(chan int), leave: make(chan struct{})}
	fast := new(seen)
	var watchers []*Watcher
	for _, to := range []Receiver{slow, fast} {
		w := &Watcher{path: "/k", stream: true, hub: h}
		require.NoError(t, h.add(w, new(access.Access)))
		w.Deliver(to)
		watchers = append(watchers, w)
	}
	publish := func(n int) {
		for range n {
			h.Publish([]*tree.Event{{Action: tree.ActionSet, Index: 1, Node: &tree.Node{Path: "/k"}}})
		}
	}
	has := func(n int) {
		require.Eventually(t, func() bool {
			events, _ := fast.look()
			return len(events) == n
		}, limit, time.Millisecond)
	}
	publish(1)
	require.Equal(t, 1, <-slow.entered)
	publish(99)
	has(100)
	slow.leave <- struct{}{}
	require.Equal(t, 99, <-slow.entered, "all that had gathered")
	publish(1)
	has(101)
	watchers[0].Close()
	slow.leave <- struct{}{}
	watchers[1].end()
	require.Eventually(t, func() bool {
		_, ended := fast.look()
		return ended
	}, limit, time.Millisecond)
	publish(1)
	h.Close()
	require.False(t, fast.twice)
	events, _ := fast.look()
	require.Len(t, events, 101)
	require.Equal(t, 2, slow.calls, "what came before Close and was not handed out is not")
}

// An archive restore terminates watches after the preceding events, and delivers no later events to them.
func TestRestoreEndsWatches(t *testing.T) {
	h := NewHub(nil, nil)
	defer h.Close()
	to := new(seen)
	w := &Watcher{path: "/k", stream: true, hub: h}
	require.NoError(t, h.add(w, nil))
	w.Deliver(to)
	set := func(index tree.Index) *tree.Event {
		return &tree.Event{Action: tree.ActionSet, Index: index, Node: &tree.Node{Path: "/k"}}
	}
	h.Publish([]*tree.Event{set(1), set(2), endWatchers, set(4)})
	require.Eventually(t, func() bool {
		_, ended := to.look()
		return ended
	}, limit, time.Millisecond)
	events, _ := to.look()
	require.Len(t, events, 2)
}

// The memory of all queued events is limited, also for watchers whose keys no longer change.
func TestQueuedEventsAreLimited(t *testing.T) {
	h := NewHub(nil, nil)
	defer h.Close()
	var all []*Watcher
	value := strings.Repeat("v", 1<<20)
	for i := range 100 {
		w := &Watcher{path: fmt.Sprint("/", i), stream: true, hub: h, begun: i != 0}
		require.NoError(t, h.add(w, new(access.Access)))
		all = append(all, w)
		h.mu.Lock()
		h.dispatch(&tree.Event{Action: tree.ActionSet, Index: 1, Node: &tree.Node{Path: w.path, Value: value}})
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
		one.Encoded(func(*tree.Event) []byte { return make([]byte, 2*maxQueuedEventBytes) })
	}
	h.mu.Lock()
	h.trimQueues()
	h.mu.Unlock()
	require.True(t, all[99].readsHistory, "its encoded form counts")
}

func TestLimitsAreCounted(t *testing.T) {
	h := NewHub(nil, nil)
	defer h.Close()
	h.count = MaxWatchers
	require.ErrorIs(t, h.add(&Watcher{}, new(access.Access)), ErrTooManyWatchers)
	w := &Watcher{hub: h, stream: true}
	for range MaxQueuedEvents {
		require.True(t, w.push(&SharedEvent{Event: new(tree.Event)}))
	}
	require.Zero(t, h.lagged)
	require.True(t, w.push(&SharedEvent{Event: new(tree.Event)}))
	require.True(t, w.readsHistory)
	s := h.Stats()
	require.Equal(t, []uint64{MaxWatchers, 1, 1}, []uint64{s.Watchers, s.Rejected, s.Lagged})
	h.count = 0
}
