package watch

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"holdfast/kernel/mvcc"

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
	return &fixture{Stream: NewV3Hub().NewStream("client"), t: t, store: mvcc.New()}
}

func (*fixture) HasLease(int64) bool { return false }
func (*fixture) HasSpace(int64) bool { return true }

func (f *fixture) do(ops ...mvcc.Op) {
	r, err := f.store.Do(&mvcc.Txn{Then: ops}, f)
	require.NoError(f.t, err)
	f.log = append(f.log, r.Events...)
	f.hub.Publish(f.store.History())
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

var large = strings.Repeat("v", responseBytes/2)

// client is what the client of a watch has received.
type client struct {
	V3Request
	through int64 // the revision through which it has all events
}

// receive checks that a response contains exactly the events after the previous response.
func (c *client) receive(f *fixture, r V3Response) {
	require.GreaterOrEqual(f.t, r.Revision, max(c.through, c.Start))
	var want []mvcc.Event
	for _, e := range f.log {
		if e.KV.Mod > c.through && e.KV.Mod <= r.Revision && c.Contains(e.KV.Key) &&
			(e.Deleted() && !c.NoDelete || !e.Deleted() && !c.NoPut) {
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
			value := rapid.SampledFrom([]string{"", large}).Draw(t, "value")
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
					clients[id] = &client{V3Request: r, through: cmp.Or(r.Start, revision+1) - 1}
				}
			},
			"cancel": func(t *rapid.T) {
				id := rapid.Int64Range(0, f.nextID).Draw(t, "id")
				require.Equal(t, clients[id] != nil, f.Cancel(id))
				delete(clients, id)
			},
			"compact": func(t *rapid.T) {
				_ = f.store.Compact(rapid.Int64Range(1, f.store.Revision()).Draw(t, "revision")) // fails if it is compacted
				f.hub.Publish(f.store.History())
			},
			"match":    func(*rapid.T) { f.match() },
			"tick":     func(*rapid.T) { f.Tick() },
			"progress": func(*rapid.T) { f.RequestProgress() },
			"poll":     func(*rapid.T) { f.poll(receive) },
			"write during a poll": func(t *rapid.T) {
				f.poll(func(r V3Response) { receive(r); write(t); f.match() })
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
		require.True(t, f.hub.count == 0 && len(f.hub.byKey) == 0 && len(f.hub.spans) == 0)
	})
}

// A compaction ends a watch only if it has missed events.
func TestCompactionEndsOnlyLaggingWatches(t *testing.T) {
	f := newFixture(t)
	for _, key := range []string{"idle", "busy"} {
		_, _, _, err := f.Add(V3Request{Span: mvcc.Span{Key: key}})
		require.NoError(t, err)
	}
	for range 200 {
		f.do(&mvcc.Put{Key: "busy", Value: large})
		f.store.LimitHistory(0)
		f.match()
	}
	f.do(&mvcc.Put{Key: "idle"})
	got := f.drain()
	require.Len(t, got, 2)
	assert.Equal(t, []int64{1, 201}, []int64{got[0].Watch.ID, got[0].Compacted})
	assert.Equal(t, []int64{0, 202}, []int64{got[1].Watch.ID, got[1].Revision})

	before := f.store.History()
	f.store.ResetHistory(1000)
	f.hub.Publish(f.store.History())
	f.hub.Publish(before) // ignored
	got = f.drain()
	require.Len(t, got, 1)
	assert.EqualValues(t, 1000, got[0].Compacted, "a restore ends every watch")
}

func TestInvalidOrExcessV3WatchesAreRejected(t *testing.T) {
	f := newFixture(t)
	add := func(r V3Request) error {
		_, _, _, err := f.Add(r)
		return err
	}
	key := mvcc.Span{Key: "a"}
	assert.Equal(t, ErrEmptySpan, add(V3Request{Span: mvcc.Span{Key: "b", End: "b"}}))
	require.NoError(t, add(V3Request{Span: key, ID: 5}))
	assert.Equal(t, ErrDuplicateID, add(V3Request{Span: key, ID: 5}))
	for range MaxV3Watches * 4 / 5 {
		require.NoError(t, add(V3Request{Span: key}))
	}
	assert.Equal(t, ErrTooManyV3Watches, add(V3Request{Span: key}))
	for _, owner := range "abcdefgh" { // other clients get the rest
		for f.Stream = f.hub.NewStream(string(owner)); add(V3Request{Span: key}) == nil; {
		}
	}
	watches, _ := f.hub.Load()
	assert.Equal(t, MaxV3Watches, watches)
}
