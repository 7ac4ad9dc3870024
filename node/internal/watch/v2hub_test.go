package watch

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	goleak.VerifyTestMain(m)
}

// v2Store applies commands to a kernel and publishes their events, like a replica.
type v2Store struct {
	t     *testing.T
	state *kernel.State
	hub   *V2Hub
}

// runV2 runs a test in a synctest bubble, with a store whose history holds a number of events.
func runV2(t *testing.T, historyEvents int, test func(*testing.T, *v2Store)) {
	synctest.Test(t, func(t *testing.T) {
		s := &v2Store{t: t, state: kernel.New()}
		s.hub = NewV2Hub(s.state, Limits{})
		go s.hub.Run(t.Context().Done())
		s.setHistoryEvents(historyEvents)
		test(t, s)
		s.hub.Close()
		synctest.Wait()
		require.Zero(t, s.hub.byPath.Len())
		require.Equal(t, []int{0, 0, 0}, []int{s.hub.waiting, s.hub.pending, s.hub.behind})
		require.Zero(t, s.hub.Stats().BacklogBytes)
	})
}

func (s *v2Store) setHistoryEvents(events int) {
	s.publish(&kernel.AddMember{Member: kernel.Member{ID: 1}})
	s.publish(&kernel.PublishSettings{
		ID:            1,
		Capacity:      kernel.Capacity{Memory: kernel.MaxQuotaBytes, Disk: kernel.MaxQuotaBytes},
		QuotaBytes:    kernel.MaxQuotaBytes,
		HistoryEvents: events,
	})
}

func (s *v2Store) apply(c kernel.Command) []*tree.Event {
	command, err := kernel.AppendCommand(nil, c)
	require.NoError(s.t, err)
	k := s.state
	applied, err := k.Apply(k.AppliedIndex()+1, kernel.AppendBatch(nil, k.ClockSession(), 0, 0, [][]byte{command}))
	require.NoError(s.t, err)
	return applied.Events
}

// publish applies a command, and waits until all deliveries have finished or are blocked.
func (s *v2Store) publish(c kernel.Command) {
	s.hub.Publish(s.state, s.apply(c))
	synctest.Wait()
}

func (s *v2Store) setKey(path string, valueBytes int) kernel.Command {
	return &kernel.KeyCommand{
		Op:             kernel.OpSet,
		Path:           path,
		Value:          strings.Repeat("v", valueBytes),
		AccessRevision: s.state.Access().Revision,
	}
}

// write sets a key n times, and returns the store indices. It takes long enough that a stalled watcher counts as slow
// when it reaches MaxBacklogEvents.
func (s *v2Store) write(path string, n, valueBytes int) []tree.Index {
	var indices []tree.Index
	for range n {
		time.Sleep(2 * catchUpTimeout / MaxBacklogEvents)
		s.publish(s.setKey(path, valueBytes))
		indices = append(indices, s.state.Index())
	}
	return indices
}

// recorder is the owner of a watcher. Its client does not read until resume is called.
type recorder struct {
	watcher *Watcher
	reading chan struct{}
	events  []*SharedEvent
	calls   int
	ended   bool
}

func record(w *Watcher) *recorder {
	r := &recorder{watcher: w, reading: make(chan struct{})}
	go func() {
		for !r.ended {
			<-w.Ready()
			events, ended := w.Poll()
			<-r.reading
			r.events = append(r.events, events...)
			r.ended = ended
			r.calls++
		}
	}()
	synctest.Wait()
	return r
}

func (r *recorder) resume() *recorder {
	close(r.reading)
	synctest.Wait()
	return r
}

func (r *recorder) indices() []tree.Index {
	var indices []tree.Index
	for _, e := range r.events {
		indices = append(indices, e.Index)
	}
	return indices
}

func (s *v2Store) watch(request V2Request) *recorder {
	w, err := s.hub.Watch(request)
	require.NoError(s.t, err)
	return record(w)
}

func (s *v2Store) stream(path string) *recorder { return s.watch(V2Request{Path: path, Stream: true}) }

func TestSlowWatcherDoesNotDelayOthers(t *testing.T) {
	runV2(t, 1000, func(t *testing.T, s *v2Store) {
		slow, closed := s.stream("/k"), s.stream("/k")
		fast, other := s.stream("/k").resume(), s.stream("/other").resume()
		written := s.write("/k", 100, 1)
		require.Equal(t, written, fast.indices())
		require.Zero(t, other.calls)

		require.Equal(t, written, slow.resume().indices())
		require.Equal(t, 2, slow.calls, "the first event, and then the others together")
		for i, e := range slow.events {
			require.Same(t, fast.events[i], e, "the encoding is shared")
		}
		closed.watcher.Close()
		require.Equal(t, written[:1], closed.resume().indices())
	})
}

// A client that stops reading later receives the event in flight, MaxBacklogEvents more and the store's history. If
// there were more events, its watch ends without a gap.
func TestSlowWatcherReceivesEvictedEvents(t *testing.T) {
	for _, test := range []struct{ history, events, valueBytes, want int }{
		{history: 5000, events: 3000, valueBytes: 1, want: 3000},
		{history: 1000, events: 1 + MaxBacklogEvents + 1000, valueBytes: 1, want: 1 + MaxBacklogEvents + 1000},
		{history: 1000, events: 3000, valueBytes: 1, want: 1 + MaxBacklogEvents},
		{history: 1, events: 1000, valueBytes: 7000, want: 1000},
		{history: 100, events: 50, valueBytes: 1 << 20, want: 50},
		{history: 1, events: 9, valueBytes: 1 << 20, want: 9},
		{history: 1, events: 20, valueBytes: 1 << 20, want: 7}, // exceeds maxBacklogBytes
	} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			runV2(t, test.history, func(t *testing.T, s *v2Store) {
				slow := s.stream("/k")
				written := s.write("/k", test.events, test.valueBytes)
				require.LessOrEqual(t, s.hub.Stats().BacklogBytes, uint64(maxBacklogBytes))
				require.Equal(t, written[:test.want], slow.resume().indices())
				require.Equal(t, test.want < test.events, slow.ended)
			})
		})
	}
}

// Neither unwatched events nor another slow watcher displace the events of a quiet key.
func TestWritesToOtherKeysDoNotEvictWatchedEvents(t *testing.T) {
	runV2(t, 10, func(t *testing.T, s *v2Store) {
		quiet, busy := s.stream("/quiet"), s.stream("/busy")
		poll := s.watch(V2Request{Path: "/poll"}).resume()
		var written []tree.Index
		for range 4 {
			written = append(written, s.write("/quiet", 3, 1)...)
			s.write("/busy", 1000, 4000)
			s.write("/unwatched", 20, 1<<19)
		}
		require.Equal(t, written, quiet.resume().indices())
		require.False(t, quiet.ended)
		require.True(t, busy.resume().ended)
		require.Equal(t, s.write("/poll", 2, 1)[:1], poll.indices())
		require.True(t, poll.ended)
	})
}

func TestLargeValuesDoNotDisplaceEventsOfOtherWatchers(t *testing.T) {
	runV2(t, 10, func(t *testing.T, s *v2Store) {
		quiet, busy := s.stream("/quiet"), s.stream("/busy")
		written := s.write("/quiet", 3, 1)
		s.write("/busy", 400, 64<<10)
		require.Equal(t, written, quiet.resume().indices())
		require.False(t, quiet.ended)
		require.True(t, busy.resume().ended)
	})
}

// Each event contains the new and the previous value, so each busy key needs about 10 MiB.
func TestBacklogOverflowKeepsEventsOfRarelyWrittenKey(t *testing.T) {
	runV2(t, 1, func(t *testing.T, s *v2Store) {
		quiet := s.stream("/quiet")
		written := s.write("/quiet", 3, 1)
		for _, path := range []string{"/a", "/b", "/c"} {
			busy := s.stream(path)
			defer busy.resume()
			s.write(path, 80, 64<<10)
			require.LessOrEqual(t, s.hub.Stats().BacklogBytes, uint64(maxBacklogBytes))
		}
		require.Equal(t, written, quiet.resume().indices())
		require.False(t, quiet.ended)
	})
}

// The watchers that stalled last keep their events, even though they need the most. Shared events count once.
func TestBacklogOverflowEndsWatcherThatStalledFirst(t *testing.T) {
	runV2(t, 1, func(t *testing.T, s *v2Store) {
		early := s.stream("/early")
		late, alsoLate := s.stream("/late"), s.stream("/late")
		writtenEarly := s.write("/early", 2, 1)
		written := s.write("/late", 80, 64<<10)
		writtenEarly = append(writtenEarly, s.write("/early", 64, 64<<10)...)
		require.Equal(t, writtenEarly[:35], early.resume().indices(), "the events that fit in the remaining 4 MiB")
		require.True(t, early.ended)
		for _, r := range []*recorder{late, alsoLate} {
			require.Equal(t, written, r.resume().indices())
			require.False(t, r.ended)
		}
	})
}

// The events that streams share count once, even after a stream that stalled later has overflowed.
func TestBacklogOverflowKeepsWatchersThatShareEvents(t *testing.T) {
	runV2(t, 1, func(t *testing.T, s *v2Store) {
		var sharing []*recorder
		for i := range 200 {
			sharing = append(sharing, s.watch(V2Request{Path: "/shared", Recursive: i%2 == 0, Stream: true}))
		}
		written := s.write("/shared", 51, 1<<10)
		busy := s.stream("/busy")
		s.write("/busy", 20, 1<<20)
		busy.resume()
		for _, r := range sharing {
			r.resume()
		}
		require.True(t, busy.ended)
		for _, r := range sharing {
			require.Equal(t, written, r.indices())
			require.False(t, r.ended)
		}
	})
}

// The remaining events of a watch that has overflowed give way to a watch that can continue.
func TestOverflowedWatcherDoesNotDisplaceOthers(t *testing.T) {
	runV2(t, 1, func(t *testing.T, s *v2Store) {
		early, late := s.stream("/early"), s.stream("/late")
		written := s.write("/early", 2, 1)
		writtenLate := s.write("/late", 20, 1<<20)
		written = append(written, s.write("/early", 5, 1<<20)...)
		s.write("/unwatched", 1, 1)
		late.resume()
		require.Equal(t, written, early.resume().indices())
		require.False(t, early.ended)
		require.Equal(t, writtenLate[:len(late.events)], late.indices())
		require.True(t, late.ended)
	})
}

func TestStalledReplayReceivesEventsThatFitInBacklog(t *testing.T) {
	runV2(t, 200, func(t *testing.T, s *v2Store) {
		written := s.write("/k", 200, 64<<10)
		slow := s.watch(V2Request{Path: "/k", Stream: true, Since: written[0]})
		s.write("/other", 200, 1)
		require.Equal(t, written[:1+111], slow.resume().indices(), "one chunk in flight, and 14 MiB")
		require.True(t, slow.ended)
	})
}

func TestWatcherReceivesStartOfBatchLargerThanBacklog(t *testing.T) {
	runV2(t, 1, func(t *testing.T, s *v2Store) {
		stream := s.stream("/k").resume()
		var events []*tree.Event
		for range 2 * MaxBacklogEvents {
			events = append(events, s.apply(s.setKey("/k", 5000))...)
		}
		s.hub.Publish(s.state, events)
		synctest.Wait()
		require.Greater(t, len(stream.events), MaxBacklogEvents)
		for i, e := range stream.events {
			require.Same(t, events[i], e.Event)
		}
		require.True(t, stream.ended)
	})
}

// Otherwise a trim would hold the hub's lock for a time in proportion to watchers times events.
func TestBacklogTrimVisitsSharedEventsOncePerGroup(t *testing.T) {
	runV2(t, 1, func(t *testing.T, s *v2Store) {
		for range 100 {
			slow := s.watch(V2Request{Path: "/", Recursive: true, Stream: true})
			defer slow.resume()
			s.write("/k", 3, 1)
		}
		s.hub.mu.Lock()
		defer s.hub.mu.Unlock()
		watchers := s.hub.watchersBehind()
		trim := newBacklogTrim(s.hub, watchers, maxBacklogBytes)
		group := trim.group(watchers[0])
		visited := 0
		for _, w := range watchers {
			require.Same(t, group, trim.group(w))
			from, to := trim.unread(w, group.unkept)
			visited += to - from
			trim.keep(w)
		}
		require.Equal(t, len(trim.backlog), visited)
	})
}

// Otherwise a large batch would cost time in proportion to long polls times events.
func TestLongPollIsNotMatchedAfterItsEvent(t *testing.T) {
	runV2(t, 1, func(t *testing.T, s *v2Store) {
		w, err := s.hub.Watch(V2Request{Path: "/k"})
		require.NoError(t, err)
		written := s.write("/k", 5, 1)
		require.Zero(t, s.hub.byPath.Len())
		require.Zero(t, s.hub.Stats().BacklogBytes)

		require.Equal(t, written[:1], record(w).resume().indices())
	})
}

func TestWatcherReceivesBatchLargerThanHistory(t *testing.T) {
	runV2(t, 10, func(t *testing.T, s *v2Store) {
		stream := s.stream("/k").resume()
		poll := s.watch(V2Request{Path: "/k"}).resume()
		var events []*tree.Event
		for range maxUnmatchedEvents + 1 {
			events = append(events, s.apply(s.setKey("/k", 1))...)
		}
		s.hub.Publish(s.state, events)
		synctest.Wait()
		require.Len(t, stream.events, len(events))
		require.False(t, stream.ended)
		require.Equal(t, []tree.Index{events[0].Index}, poll.indices())
	})
}

// A watcher may be in the middle of a write when a large batch arrives, and further writes may follow immediately.
func TestWatcherHasTimeToCatchUpWithLargeBatch(t *testing.T) {
	runV2(t, 1, func(t *testing.T, s *v2Store) {
		fast, slow := s.stream("/k"), s.stream("/k")
		s.write("/k", 1, 1)
		var events []*tree.Event
		for range 2 * MaxBacklogEvents {
			events = append(events, s.apply(s.setKey("/k", 1))...)
		}
		s.hub.Publish(s.state, events)
		s.write("/k", 1, 1)
		fast.resume()
		time.Sleep(catchUpTimeout)
		s.write("/k", 1, 1)
		slow.resume()

		require.Len(t, fast.events, 1+len(events)+2)
		require.False(t, fast.ended)
		require.Equal(t, fast.indices()[:1+len(events)], slow.indices())
		require.True(t, slow.ended)
	})
}

// A watch receives the events that were in the history when it started, regardless of later writes.
func TestWatchReceivesPastEventsDespiteLaterWrites(t *testing.T) {
	runV2(t, 5000, func(t *testing.T, s *v2Store) {
		written := s.write("/k", 5000, 1)
		slow := s.watch(V2Request{Path: "/k", Stream: true, Since: written[0]})
		s.write("/other", 5000, 1)
		require.Equal(t, written, slow.resume().indices())

		_, err := s.hub.Watch(V2Request{Path: "/k", Since: written[0]})
		var cleared *kernel.Error
		require.ErrorAs(t, err, &cleared)
		require.Equal(t, kernel.CodeEventCleared, cleared.Code)
	})
}

func TestWatchFromFutureIndexSkipsEarlierEvents(t *testing.T) {
	runV2(t, 10, func(t *testing.T, s *v2Store) {
		stream := s.watch(V2Request{Path: "/k", Stream: true, Since: s.state.Index() + 51})
		written := s.write("/k", 100, 1)
		require.Equal(t, written[50:], stream.resume().indices())
	})
}

// Watches end after the events of the previous store, even if the new store reuses their indices.
func TestReplacingStoreEndsWatches(t *testing.T) {
	runV2(t, 1000, func(t *testing.T, s *v2Store) {
		before, idle := s.stream("/k"), s.stream("/idle").resume()
		written := s.write("/k", 5, 1)
		lastEvents := s.apply(s.setKey("/k", 1))
		written = append(written, s.state.Index())
		s.state = kernel.New()
		s.hub.Reset(s.state, lastEvents)

		s.setHistoryEvents(1)
		after := s.stream("/k")
		rewritten := s.write("/k", 20, 1)
		require.Equal(t, written, before.resume().indices())
		require.True(t, before.ended)
		require.True(t, idle.ended)
		require.Equal(t, rewritten, after.resume().indices())
		require.False(t, after.ended)
	})
}

func TestRevocationEndsWatchAfterEarlierEvents(t *testing.T) {
	runV2(t, 2, func(t *testing.T, s *v2Store) {
		denied := s.stream("/k")
		allowed := s.watch(V2Request{Path: "/k", Stream: true, Allowed: func(*access.Access) bool { return true }})
		written := s.write("/k", 5, 1)
		enabled := (&access.Access{Enabled: true}).WithUser(access.User{Name: access.RootName, Password: "hash"})
		events := s.apply(kernel.NewReplaceAccess(enabled))
		s.hub.Publish(s.state, append(events, s.apply(s.setKey("/k", 1))...))
		s.write("/k", 5, 1)
		require.Equal(t, written, denied.resume().indices())
		require.True(t, denied.ended)
		require.Len(t, allowed.resume().events, 11)
		_, err := s.hub.Watch(V2Request{Path: "/k"})
		require.ErrorIs(t, err, ErrForbidden)
	})
}

// Publishing is on the path of every write, and most events match no watcher.
func TestEventMatchingDoesNotAllocate(t *testing.T) {
	runV2(t, 10, func(t *testing.T, s *v2Store) {
		s.stream("/a").resume()
		events := s.apply(s.setKey("/a/b/c", 1))
		require.Zero(t, testing.AllocsPerRun(100, func() {
			s.hub.Publish(s.state, events)
			s.hub.mu.Lock()
			defer s.hub.mu.Unlock()
			s.hub.match()
		}))
	})
}

func TestEventCacheSizeIncludesEncodedEvents(t *testing.T) {
	var cache eventCache
	first := cache.share(new(tree.Event))
	first.Encoded(func(*tree.Event) []byte { return make([]byte, maxCachedBytes) })
	cache.share(new(tree.Event)).Encoded(func(*tree.Event) []byte { return make([]byte, maxCachedBytes) })
	require.Same(t, first, cache.share(first.Event))
	cache.share(new(tree.Event))
	require.NotSame(t, first, cache.share(first.Event))
}

func TestTableRestoreInterruptsOnlyItsWatches(t *testing.T) {
	runV2(t, 100, func(t *testing.T, s *v2Store) {
		inside := s.stream("/a/k").resume()
		everything := s.watch(V2Request{Path: "/", Recursive: true, Stream: true}).resume()
		outside := s.stream("/b/k").resume()
		before := s.write("/a/k", 1, 1)
		poll := s.watch(V2Request{Path: "/a/k"}).resume()

		// The restore is published together with a later write to its table.
		var events []*tree.Event
		stager := kernel.NewStager("id", func(c kernel.Command) error {
			events = append(events, s.apply(c)...)
			return nil
		})
		require.NoError(t, stager.Swap(kernel.Swap{Table: "a", Overwrite: true}))
		restore := s.state.Index()
		s.hub.Publish(s.state, append(events, s.apply(s.setKey("/a/k", 1))...))
		after := s.write("/b/k", 1, 1)

		replayed := s.watch(V2Request{Path: "/a/k", Since: before[0], Stream: true}).resume()
		for _, r := range []*recorder{inside, everything, replayed} {
			require.True(t, r.ended)
			require.Equal(t, before, r.indices())
		}
		require.True(t, poll.ended)
		require.Empty(t, poll.events)
		_, err := s.hub.Watch(V2Request{Path: "/a/k", Since: restore})
		require.Equal(t, kernel.HistoryCleared(restore, restore+1, after[0]), err)

		require.False(t, outside.ended)
		require.Equal(t, after, outside.indices())
		require.Equal(t, after, s.watch(V2Request{Path: "/b/k", Since: before[0]}).resume().indices())
	})
}

func TestHubAssertionDetectsLeakedWatcher(t *testing.T) {
	h := NewV2Hub(kernel.New(), Limits{})
	w, err := h.Watch(V2Request{Path: "/k"})
	require.NoError(t, err)
	h.waiting++
	require.Panics(t, w.Close)
}
