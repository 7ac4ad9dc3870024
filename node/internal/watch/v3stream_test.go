package watch

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/fair"
	"holdfast/kernel/author"
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/metric"
	"holdfast/node/load"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// fixture is a store and one stream. It runs no goroutine: a test decides when the hub matches events.
type fixture struct {
	*Stream
	t     require.TestingT
	store *mvcc.Store
	log   []mvcc.Event
}

func newFixture(t require.TestingT) *fixture {
	return &fixture{Stream: NewV3Hub(Limits{}).NewStream(load.Client{}), t: t, store: mvcc.New()}
}

func (*fixture) HasLease(int64) bool { return false }
func (*fixture) HasSpace(int64) bool { return true }
func (*fixture) Now() int64          { return 0 }
func (*fixture) Stamp() author.Stamp { return author.Stamp{} }

func (f *fixture) do(ops ...mvcc.Op) {
	r, err := f.store.Do(&mvcc.Txn{Then: ops}, f)
	require.NoError(f.t, err)
	f.log = append(f.log, r.Events...)
	f.publish()
}

func (f *fixture) publish() {
	f.hub.Publish(f.store.History())
	for trimmed := f.store.Trim(); trimmed != nil; trimmed = f.store.Trim() {
		f.hub.Publish(f.store.History(), trimmed)
	}
}

// putAndCompact writes a key, compacts all earlier revisions, and prunes the backlog.
func (f *fixture) putAndCompact(key, value string) {
	f.do(&mvcc.Put{Key: key, Value: value})
	require.NoError(f.t, f.store.Compact(f.store.Revision()))
	f.publish()
	f.hub.prune()
}

func (f *fixture) watch(span mvcc.Span) {
	_, _, _, err := f.Add(V3Request{Span: span})
	require.NoError(f.t, err)
}

func (f *fixture) match() {
	f.hub.mu.Lock()
	defer f.hub.mu.Unlock()
	f.hub.match()
}

// poll polls the stream if it is ready, as its owner would, and reports whether it was.
func (f *fixture) poll(receive func(V3Response)) bool {
	select {
	case <-f.Ready():
	default:
		return false
	}
	require.NoError(f.t, f.Poll(func(r V3Response) error { receive(r); return nil }))
	return true
}

func (f *fixture) drain() (list []V3Response) {
	for f.match(); f.poll(func(r V3Response) { list = append(list, r) }); {
	}
	return list
}

var digits = strings.Repeat("0123456789", responseBytes)

// large returns a value of half the size of a response. It differs from those for the next nine numbers.
func large(n int64) string { return digits[n%10:][:responseBytes/2] }

// client is what the client of a watch has received.
type client struct {
	V3Request
	through   int64 // the revision through which it has all events
	compacted int64 // the compacted revision when the watch was added
}

// receive checks that a response contains exactly the events after the previous response.
func (c *client) receive(f *fixture, r V3Response) {
	require.GreaterOrEqual(f.t, r.Revision, max(c.through, c.Start))
	var want []mvcc.Event
	for _, e := range f.log {
		if e.KV.Mod > c.through && e.KV.Mod <= r.Revision && c.Contains(e.KV.Key) &&
			(e.Deleted() && !c.NoDelete || !e.Deleted() && !c.NoPut) {
			if e.KV.Mod == c.compacted {
				e.Prev = nil
			}
			want = append(want, e)
		}
	}
	require.True(f.t, slices.Equal(want, r.Events), "watch %d after revision %d: got %d events, want %d",
		c.ID, c.through, len(r.Events), len(want))
	c.through = r.Revision
}

// Every watch receives its events in order, without gaps or duplicates, however the hub, the writes and the polls
// interleave.
func TestWatchesReceiveAllEventsInOrder(t *testing.T) {
	keys := rapid.SampledFrom([]string{"a", "b", "c", "d"})
	rapid.Check(t, func(t *rapid.T) {
		f := newFixture(t)
		clients := map[int64]*client{}
		progressed := false
		write := func(t *rapid.T) {
			key := keys.Draw(t, "key")
			value := rapid.SampledFrom([]string{"", large(f.store.Revision())}).Draw(t, "value")
			if rapid.Bool().Draw(t, "put") {
				f.do(&mvcc.Put{Key: key, Value: value}, &mvcc.Put{Key: key + "2", Value: value})
			} else {
				f.do(&mvcc.Delete{Span: mvcc.Span{Key: key, End: mvcc.Unbounded}})
			}
		}
		receive := func(r V3Response) {
			switch c := clients[r.Watch.ID]; {
			case r.Watch.ID == AllWatches:
				progressed = true
				for _, c := range clients {
					c.receive(f, r)
				}
			case r.Compacted != 0:
				require.Less(t, c.through+1, r.Compacted)
				require.Greater(t, len(f.log)*len(large(0)), maxV3BacklogBytes)
				delete(clients, c.ID)
			default:
				require.True(t, len(r.Events) > 0 || c.Progress)
				c.receive(f, r)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"write1": write, "write2": write,
			"add": func(t *rapid.T) {
				r := V3Request{
					Span: mvcc.Span{
						Key: keys.Draw(t, "key"),
						End: rapid.SampledFrom([]string{"", "d2", mvcc.Unbounded}).Draw(t, "end"),
					},
					Start:    rapid.Int64Range(0, f.store.Revision()+2).Draw(t, "start"),
					Progress: rapid.Bool().Draw(t, "progress"),
				}
				filter := rapid.IntRange(0, 4).Draw(t, "filter")
				r.NoPut = filter == 3
				r.NoDelete = filter == 4
				id, revision, compacted, err := f.Add(r)
				require.NoError(t, err)
				require.Equal(t, f.store.Revision(), revision)
				require.Equal(t, r.Start != 0 && r.Start < f.store.History().Compacted, compacted != 0)
				if compacted == 0 {
					r.ID = id
					clients[id] = &client{V3Request: r, through: cmp.Or(r.Start, revision+1) - 1, compacted: f.store.History().Compacted}
				}
			},
			"cancel": func(t *rapid.T) {
				id := rapid.Int64Range(0, f.nextID).Draw(t, "id")
				require.Equal(t, clients[id] != nil, f.Cancel(id))
				delete(clients, id)
			},
			"compact": func(t *rapid.T) {
				_ = f.store.Compact(rapid.Int64Range(1, f.store.Revision()).Draw(t, "revision")) // fails if it is compacted
				f.publish()
			},
			"prune":    func(*rapid.T) { f.hub.prune() },
			"match":    func(*rapid.T) { f.match() },
			"tick":     func(*rapid.T) { f.Tick() },
			"progress": func(*rapid.T) { f.RequestProgress() },
			"poll":     func(*rapid.T) { f.poll(receive) },
			"write during a poll": func(t *rapid.T) {
				f.poll(func(r V3Response) {
					receive(r)
					write(t)
					_ = f.store.Compact(f.store.Revision()) // fails if nothing was written
					f.publish()
					f.hub.prune()
				})
			},
		})
		f.do(&mvcc.Put{Key: "z"})
		f.do(&mvcc.Put{Key: "z"}) // reaches every start revision
		for _, r := range f.drain() {
			receive(r)
		}
		progressed = false
		f.RequestProgress()
		for _, r := range f.drain() {
			receive(r)
		}
		require.Equal(t, len(clients) > 0, progressed)
		for _, c := range clients {
			require.Equal(t, f.store.Revision(), c.through)
		}
		f.Close()
		f.hub.prune()
		require.Zero(t, f.hub.count)
		require.Empty(t, f.hub.index.groups)
		require.Empty(t, f.hub.latest.Load().backlog)
	})
}

// However much the store compacts, a watch ends only if it is far behind with its own events.
func TestCompactionEndsOnlyLaggingWatches(t *testing.T) {
	f := newFixture(t)
	const idle, quiet, busy = 0, 1, 2
	for _, key := range []string{"idle", "quiet", "busy"} {
		f.watch(mvcc.Span{Key: key})
	}
	const writes = 4 * maxV3BacklogBytes / (responseBytes / 2)
	for i := range int64(writes) {
		f.putAndCompact("busy", large(i))
		f.putAndCompact("quiet", "")
		require.LessOrEqual(t, f.hub.latest.Load().backlog.size(), int64(2*maxV3BacklogBytes))
	}
	f.do(&mvcc.Put{Key: "idle"})
	events := map[int64]int{}
	var ended []int64
	for _, r := range f.drain() {
		events[r.Watch.ID] += len(r.Events)
		if r.Compacted != 0 {
			ended = append(ended, r.Watch.ID)
		}
	}
	assert.Equal(t, []int64{busy}, ended)
	assert.Equal(t, map[int64]int{idle: 1, quiet: writes, busy: 0}, events)
}

// A revision that is larger than the backlog is compacted before any watch has read it, while another watch on the same
// keys is far behind.
func TestUpToDateWatchesReceiveLargeRevision(t *testing.T) {
	const keys, watches = 3 * maxV3BacklogBytes / (responseBytes / 2), 50
	span := mvcc.Span{Key: "a", End: "b"}
	f := newFixture(t)
	f.watch(span)
	stalled := f.Stream
	for i := range keys {
		f.do(&mvcc.Put{Key: fmt.Sprint("a", i), Value: large(0)})
		f.do(&mvcc.Put{Key: fmt.Sprint("a", i), Value: large(1)})
	}
	f.Stream = f.hub.NewStream(load.Client{})
	for range watches {
		f.watch(span)
	}
	f.do(&mvcc.Delete{Span: span})
	for i := range int64(keys) {
		f.putAndCompact("other", large(i))
	}
	responses := f.drain()
	require.Len(t, responses, watches)
	for _, r := range responses {
		assert.Equal(t, keys, len(r.Events))
	}
	f.Stream = stalled
	assert.NotZero(t, f.drain()[0].Compacted)
}

// A watch is pending from its creation until its stream is polled, even if it has no events.
func TestFullBacklogDoesNotEndWatchWithoutEvents(t *testing.T) {
	const keys = 2 * maxV3BacklogBytes / (responseBytes / 2)
	f := newFixture(t)
	spans := []mvcc.Span{{Key: "a", End: "b"}, {Key: "b", End: "c"}}
	for _, span := range spans {
		for i := range keys {
			f.do(&mvcc.Put{Key: fmt.Sprint(span.Key, i), Value: large(0)})
		}
	}
	idle, _, _, err := f.Add(V3Request{Span: mvcc.Span{Key: "idle"}, Start: 1})
	require.NoError(t, err)
	for _, span := range spans {
		f.watch(span)
		f.do(&mvcc.Delete{Span: span})
	}
	f.putAndCompact("other", "")
	var ended []int64
	for _, r := range f.drain() {
		if r.Compacted != 0 {
			ended = append(ended, r.Watch.ID)
		}
	}
	assert.Len(t, ended, 1, "only one of the deletions fits")
	assert.NotContains(t, ended, idle)
}

func TestBacklogOverflowCancelsOnlyTheLargestWatch(t *testing.T) {
	f := newFixture(t)
	const small = 1
	f.watch(mvcc.Span{Key: "large"})
	f.watch(mvcc.Span{Key: "small"})
	for range 2 * maxComparedEvents {
		f.do(&mvcc.Put{Key: "small"})
	}
	for i := range int64(3 * maxV3BacklogBytes / (responseBytes / 2)) {
		f.putAndCompact("large", large(i))
	}
	events := 0
	for _, r := range f.drain() {
		require.Equal(t, r.Watch.ID != small, r.Compacted != 0)
		events += len(r.Events)
	}
	assert.Equal(t, 2*maxComparedEvents, events)
	assert.EqualValues(t, 1, f.hub.Backlog().Rejected)
}

func TestRestoreEndsEveryV3Watch(t *testing.T) {
	f := newFixture(t)
	f.watch(mvcc.Span{Key: "idle"})
	f.do(&mvcc.Put{Key: "other"})
	before := f.store.History()
	f.store.ResetHistory(1000)
	f.publish()
	f.hub.Publish(before) // ignored
	got := f.drain()
	require.Len(t, got, 1)
	assert.EqualValues(t, 1000, got[0].Compacted)
}

// The member loads a snapshot that is compacted at the next revision of its watches.
func TestRunningWatchNeverLacksPreviousVersion(t *testing.T) {
	for name, c := range map[string]struct {
		op           mvcc.Op
		prevKV, ends bool
	}{
		"delete":         {op: &mvcc.Delete{Span: mvcc.Span{Key: "a"}}, prevKV: true, ends: true},
		"update":         {op: &mvcc.Put{Key: "a"}, prevKV: true, ends: true},
		"create":         {op: &mvcc.Put{Key: "b"}, prevKV: true},
		"without PrevKV": {op: &mvcc.Delete{Span: mvcc.Span{Key: "a"}}},
	} {
		f := newFixture(t)
		f.do(&mvcc.Put{Key: "a", Value: "1"})
		request := V3Request{Span: mvcc.All, Start: 3, PrevKV: c.prevKV}
		_, _, _, err := f.Add(request)
		require.NoError(t, err)

		_, err = f.store.Do(&mvcc.Txn{Then: []mvcc.Op{c.op}}, f)
		require.NoError(t, err)
		require.NoError(t, f.store.Compact(3))
		loaded := mvcc.NewAt(3, 3)
		for _, key := range []string{"a", "b"} {
			if kv := f.store.Get(key); kv != nil {
				require.NoError(t, loaded.Load(kv))
			}
		}
		loader := loaded.LoadHistory()
		saved := f.store.History()
		for change := range saved.Changes() {
			require.NoError(t, loader.Add(change))
		}
		loader.Finish()
		f.hub.Publish(loaded.History())

		got := f.drain()
		require.Len(t, got, 1, name)
		assert.Equal(t, c.ends, got[0].Compacted == 3, name)
		assert.Equal(t, c.ends, len(got[0].Events) == 0, name)

		_, _, _, err = f.Add(request) // as in etcd, a new watch receives the event without the version
		require.NoError(t, err)
		got = f.drain()
		require.Len(t, got, 1, name)
		assert.Len(t, got[0].Events, 1, name)
	}
}

func TestV3IndexFindsExactlyTheMatchingWatches(t *testing.T) {
	long := strings.Repeat("a", maxPrefixBytes-1)
	keys := rapid.Custom(func(t *rapid.T) string {
		suffix := rapid.SliceOfN(rapid.SampledFrom([]byte("\x00ab\xff")), 1, 3).Draw(t, "suffix")
		return rapid.SampledFrom([]string{"", long}).Draw(t, "prefix") + string(suffix)
	})
	rapid.Check(t, func(t *rapid.T) {
		index := v3Index{groups: map[string]*v3Group{}}
		changed := rapid.SliceOfN(keys, 1, 4).Draw(t, "changed")
		slices.Sort(changed)
		var want []*v3Watch
		for range 20 {
			w := new(v3Watch)
			w.Span = mvcc.Span{Key: keys.Draw(t, "key"), End: rapid.OneOf(rapid.Just(""), keys).Draw(t, "end")}
			index.add(w)
			if rapid.Bool().Draw(t, "remove") {
				index.remove(w)
			} else if slices.ContainsFunc(changed, w.Contains) {
				want = append(want, w)
			}
		}
		require.ElementsMatch(t, want, slices.Collect(index.matching(changed)))
	})
}

func TestInvalidV3WatchesAreRejected(t *testing.T) {
	f := newFixture(t)
	add := func(r V3Request) error {
		_, _, _, err := f.Add(r)
		return err
	}
	key := mvcc.Span{Key: "a"}
	assert.Equal(t, ErrEmptySpan, add(V3Request{Span: mvcc.Span{Key: "b", End: "b"}}))
	require.NoError(t, add(V3Request{Span: key, ID: 5}))
	assert.Equal(t, ErrDuplicateID, add(V3Request{Span: key, ID: 5}))
}

func TestV3WatchesAreLimitedByTheirMemory(t *testing.T) {
	key := mvcc.Span{Key: "a"}
	hub := NewV3Hub(Limits{V3Bytes: 64 * (&V3Request{Span: key}).size()})
	fill := func(client fair.Client, span mvcc.Span) (s *Stream, watches int) {
		s = hub.NewStream(load.NewClient(client, ""))
		for {
			if _, _, _, err := s.Add(V3Request{Span: span}); err != nil {
				require.Equal(t, ErrTooManyV3Watches, err)
				return s, watches
			}
			watches++
		}
	}
	stream, watches := fill(fair.Client{Host: "agent", Origin: "a"}, mvcc.Span{Key: strings.Repeat("a", 8<<10)})
	assert.Equal(t, 2, watches)
	stream.Close()

	_, watches = fill(fair.Client{Host: "agent", Origin: "a"}, key)
	assert.Equal(t, 56, watches)
	_, watches = fill(fair.Client{Host: "agent", Origin: "b"}, key)
	assert.Equal(t, 4, watches, "another client of the same agent")
	assert.Equal(t, metric.Gauge{Now: 60, Limit: 64, Rejected: 3}, hub.Load())
}

// Pruning runs many times per second under the hub's lock, so it must not visit the idle watches.
func TestOnlyWatchesWithEventsAreTracked(t *testing.T) {
	f := newFixture(t)
	for _, key := range []string{"idle", "busy", "busy"} {
		f.watch(mvcc.Span{Key: key})
	}
	f.putAndCompact("busy", "")
	require.Len(t, f.hub.marked, 2)
	require.True(t, f.Cancel(1))
	assert.Len(t, f.pending, 1, "a canceled watch no longer counts, so its stream must not retain it")
	var delivered []int64
	f.poll(func(r V3Response) { delivered = append(delivered, r.Watch.ID) })
	assert.Equal(t, []int64{2}, delivered, "a canceled watch receives no events")
	f.hub.prune()
	assert.Empty(t, f.hub.marked)
}

func TestOnlyWatchesWithUnreadEventsLag(t *testing.T) {
	f := newFixture(t)
	f.watch(mvcc.Span{Key: "busy"})
	f.watch(mvcc.Span{Key: "idle"})
	lags := func() map[string]int64 {
		byKey := map[string]int64{}
		for _, w := range f.hub.Watches() {
			byKey[w.Key] = w.Lag
		}
		return byKey
	}
	for range 3 {
		f.do(&mvcc.Put{Key: "busy"})
	}
	require.Equal(t, map[string]int64{"busy": 3, "idle": 0}, lags())
	require.NoError(t, f.Poll(func(V3Response) error { return nil }))
	require.Equal(t, map[string]int64{"busy": 0, "idle": 0}, lags())
}
