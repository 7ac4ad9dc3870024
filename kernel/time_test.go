package kernel

import (
	"fmt"
	"math"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestClusterTime checks the rules by which cluster time advances.
func TestClusterTime(t *testing.T) {
	s := New()
	index := LogIndex(0)
	apply := func(entry []byte) {
		index++
		_, err := s.Apply(index, entry)
		require.NoError(t, err)
	}
	tick := func(session ClockSession, elapsed clustertime.Time) { apply(AppendBatch(nil, session, elapsed, nil)) }
	first := ClockSession{Term: 2}
	second := ClockSession{Term: 5}
	third := ClockSession{Term: 5, ArchiveRestores: 1}

	tick(ClockSession{}, 5)
	assert.EqualValues(t, 0, s.Now(), "before any opening time stands still")
	tick(first, 5)
	assert.EqualValues(t, 0, s.Now(), "a session that was not opened moves nothing")
	apply(AppendOpening(nil, first, 1000))
	assert.Equal(t, first, s.ClockSession())
	tick(first, 10)
	assert.EqualValues(t, 10, s.Now(), "the same session advances")
	tick(first, 4)
	assert.EqualValues(t, 10, s.Now(), "never backwards")
	tick(first, -4)
	assert.EqualValues(t, 10, s.Now(), "a negative span counts as none")
	apply(AppendOpening(nil, second, 500))
	assert.EqualValues(t, 10, s.Now(), "opening keeps the time, whatever the wall clock says")
	assert.Equal(t, clustertime.Clock{Now: 10, WallOffset: 490}, s.View().Clock)
	tick(first, 99)
	assert.EqualValues(t, 10, s.Now(), "a deposed leader's clock moves nothing")
	tick(second, 7)
	assert.EqualValues(t, 17, s.Now(), "the new session counts from its opening")
	tick(third, 99)
	assert.EqualValues(t, 17, s.Now(), "the restore count belongs to the session")
	apply(AppendOpening(nil, third, 0))
	tick(third, 1)
	assert.EqualValues(t, 18, s.Now())
	apply(AppendOpening(nil, third, 0))
	tick(third, 1)
	assert.EqualValues(t, 18, s.Now(), "a session opened twice counts from its first opening")
	assert.EqualValues(t, 18, restored(t, snapshotBytes(t, s)).Now())
}

// TestTimeIsBounded: no entry can make cluster time or a deadline overflow int64, or so large
// that a snapshot of it cannot be restored.
func TestTimeIsBounded(t *testing.T) {
	l := newLeader(t)
	l.advance(clustertime.Max / 2)
	l.must(withTTL(set("/a", ""), clustertime.MaxTTLSeconds))
	assert.Equal(t, clustertime.Max/2, l.s.Now())
	l.open(ClockSession{Term: 2})
	l.advance(clustertime.Max)
	l.must(set("/c", ""))
	assert.Equal(t, clustertime.Max, l.s.Now())
	l.open(ClockSession{Term: 3})
	l.advance(clustertime.Max)
	l.must(withTTL(set("/b", ""), clustertime.MaxTTLSeconds))
	assert.Equal(t, clustertime.Max, l.s.Now())
	n, _ := l.s.View().Get("/b")
	assert.Equal(t, clustertime.MaxDeadline, n.Deadline)
	assert.EqualValues(t, clustertime.MaxTTLSeconds, l.s.View().Clock.TTLSeconds(n.Deadline))
	snapshot := snapshotBytes(t, l.s)
	assert.Equal(t, snapshot, snapshotBytes(t, restored(t, snapshot)))

	_, err := New().Apply(1, AppendBatch(nil, ClockSession{Term: 1}, clustertime.Max+1, nil))
	assert.ErrorIs(t, err, ErrMalformed)
	_, err = New().Apply(1, AppendBatch(nil, ClockSession{Term: 1}, math.MaxInt64, nil))
	assert.ErrorIs(t, err, ErrMalformed)
}

func TestTTLSecondsRoundsUp(t *testing.T) {
	for _, test := range []struct {
		deadline clustertime.Time
		want     int64
	}{{100, 0}, {101, 1}, {100 + clustertime.Second, 1}, {101 + clustertime.Second, 2}, {100 + 5*clustertime.Second, 5}, {99, 0}, {100 - 2*clustertime.Second, -2}} {
		assert.Equal(t, test.want, clustertime.Clock{Now: 100}.TTLSeconds(test.deadline), "deadline %d", test.deadline)
	}
	assert.EqualValues(t, 1500, clustertime.Clock{Now: 100, WallOffset: 1000}.UnixNano(500))
}

// TestExpiry: nodes expire in the order of their deadlines and then of their paths. Each has
// its own event and index. Parent directories stay.
func TestExpiry(t *testing.T) {
	l := newLeader(t)
	l.must(withTTL(set("/late", "1"), 3))
	l.must(withTTL(set("/dir/b", "2"), 2))
	l.must(withTTL(set("/dir/a", "3"), 2))
	l.must(withTTL(set("/soon", "4"), 1))
	l.must(withTTL(set("/now", "5"), 0))
	next, ok := l.s.NextDeadline()
	assert.True(t, ok)
	assert.EqualValues(t, 1, next)

	assert.Empty(t, l.expire(0), "a deadline of 0 would mean none: due at the next nanosecond")
	events := l.expire(2 * clustertime.Second)
	gone := []string{}
	for i, e := range events {
		assert.Equal(t, tree.ActionExpire, e.Action)
		assert.Equal(t, tree.Index(6+i), e.Index)
		assert.Equal(t, tree.Node{Path: e.Prev.Path, Created: e.Prev.Created, Modified: e.Index}, *e.Node)
		assert.Equal(t, 2*clustertime.Second, e.Clock.Now)
		gone = append(gone, e.Node.Path)
	}
	assert.Equal(t, []string{"/now", "/soon", "/dir/a", "/dir/b"}, gone)
	assert.Equal(t, "4", events[1].Prev.Value)
	assert.Equal(t, []string{"/dir", "/late"}, paths(l.s.View()))
	next, ok = l.s.NextDeadline()
	assert.True(t, ok)
	assert.Equal(t, 3*clustertime.Second, next)
	assert.Empty(t, l.expire(clustertime.Second-1), "not a nanosecond early")
	assert.Len(t, l.expire(1), 1)
	_, ok = l.s.NextDeadline()
	assert.False(t, ok)
	checkState(t, l.s)
}

// TestDirectoryExpiry: an expired directory is removed with its descendants in one event,
// whatever their deadlines.
func TestDirectoryExpiry(t *testing.T) {
	l := newLeader(t)
	l.must(withTTL(mkdir("/d"), 5))
	l.must(set("/d/forever", ""))
	l.must(withTTL(set("/d/same", ""), 5))
	l.must(withTTL(set("/d/e/later", ""), 50))
	l.must(withTTL(set("/d/sooner", ""), 2))
	assert.Len(t, l.expire(2*clustertime.Second), 1)
	events := l.expire(3 * clustertime.Second)
	require.Len(t, events, 1)
	assert.Equal(t, &tree.Node{Path: "/d", Dir: true, Created: 1, Modified: 7}, events[0].Node)
	assert.Equal(t, &tree.Node{Path: "/d", Dir: true, Created: 1, Modified: 1, Deadline: 5 * clustertime.Second}, events[0].Prev)
	assert.Empty(t, paths(l.s.View()))
	assert.Empty(t, l.expire(100*clustertime.Second))
	checkState(t, l.s)
}

// TestRefreshAgainstExpiry: a refresh before the expire command in the log keeps the key; after it,
// the refresh fails.
func TestRefreshAgainstExpiry(t *testing.T) {
	refresh := withTTL(&KeyCommand{Op: OpUpdate, Path: "/k", Refresh: true}, 10)
	expire := &Expire{}

	l := newLeader(t)
	l.must(withTTL(set("/k", "v"), 1))
	l.advance(clustertime.Second)
	out := l.batch(expire, refresh)
	assert.Equal(t, &Error{Code: CodeKeyNotFound, Cause: "/k", Index: 2}, out.Results[1].Err)

	l = newLeader(t)
	l.must(withTTL(set("/k", "v"), 1))
	l.advance(clustertime.Second)
	out = l.batch(refresh, expire)
	assert.Nil(t, out.Results[0].Err)
	n, _ := l.s.View().Get("/k")
	assert.Equal(t, 11*clustertime.Second, n.Deadline, "counted from the time at which the refresh applied")
}

// TestOverdueKeyIsReadable: a key whose deadline has passed can be read and written until the
// next expire command.
func TestOverdueKeyIsReadable(t *testing.T) {
	l := newLeader(t)
	l.must(withTTL(set("/k", "v"), 1))
	l.advance(5 * clustertime.Second)
	l.must(set("/other", ""))
	n, failure := l.s.View().Get("/k")
	require.Nil(t, failure)
	assert.EqualValues(t, -4, l.s.View().Clock.TTLSeconds(n.Deadline))
	l.must(&KeyCommand{Op: OpCompareAndSwap, Path: "/k", Value: "w", PrevValue: "v"})
	assert.Empty(t, l.expire(0))
}

func TestExpiryIsBounded(t *testing.T) {
	l := newLeader(t)
	const keys = 2*MaxExpirePerCommand + 1
	list := make([]Command, keys)
	for i := range list {
		list[i] = withTTL(set(fmt.Sprintf("/d%d/k%d", i%7, i), ""), 1)
	}
	l.batch(list...)
	l.advance(clustertime.Second)
	out := l.batch(&Expire{}, set("/between", ""), &Expire{})
	assert.Len(t, out.Events, 2*MaxExpirePerCommand+1)
	assert.Equal(t, "/between", out.Events[MaxExpirePerCommand].Node.Path)
	assert.Equal(t, []Result{{}, {Event: out.Events[MaxExpirePerCommand]}, {}}, out.Results)
	assert.Len(t, l.expire(0), 1)
	assert.Empty(t, l.expire(0))
	checkState(t, l.s)
}
