package kernel

import (
	"math"
	"testing"

	"holdfast/kernel/clustertime"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestClusterTimeAdvancesOnlyWithCurrentLeaderClock checks the rules by which cluster time advances.
func TestClusterTimeAdvancesOnlyWithCurrentLeaderClock(t *testing.T) {
	s := New()
	index := LogIndex(0)
	apply := func(entry []byte) {
		index++
		_, err := s.Apply(index, entry)
		require.NoError(t, err)
	}
	tick := func(session ClockSession, elapsed clustertime.Time) {
		apply(AppendBatch(nil, session, elapsed, 0, nil))
	}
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

// TestClusterTimeCannotOverflow: no entry can make cluster time or a deadline overflow int64, or so large
// that a snapshot of it cannot be restored.
func TestClusterTimeCannotOverflow(t *testing.T) {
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

	_, err := New().Apply(1, AppendBatch(nil, ClockSession{Term: 1}, clustertime.Max+1, 0, nil))
	assert.ErrorIs(t, err, ErrMalformed)
	_, err = New().Apply(1, AppendBatch(nil, ClockSession{Term: 1}, math.MaxInt64, 0, nil))
	assert.ErrorIs(t, err, ErrMalformed)
}

func TestTTLSecondsRoundsUp(t *testing.T) {
	for _, test := range []struct {
		deadline clustertime.Time
		want     int64
	}{
		{100, 0},
		{101, 1},
		{100 + clustertime.Second, 1},
		{101 + clustertime.Second, 2},
		{100 + 5*clustertime.Second, 5},
		{99, 0},
		{100 - 2*clustertime.Second, -2},
	} {
		assert.Equal(t, test.want, clustertime.Clock{Now: 100}.TTLSeconds(test.deadline), "deadline %d", test.deadline)
	}
	assert.EqualValues(t, 1500, clustertime.Clock{Now: 100, WallOffset: 1000}.UnixNano(500))
}

func TestExpirationTimesFollowLeaderWallClock(t *testing.T) {
	const milli = int64(clustertime.Second / 1000)
	session := ClockSession{Term: 2}
	for name, tt := range map[string]struct {
		session         ClockSession
		unixMilli, want int64
	}{
		"small difference": {session: session, unixMilli: 11_999, want: 11_000},
		"stall":            {session: session, unixMilli: 14_000, want: 14_000},
		"clock set back":   {session: session, unixMilli: 5000, want: 5000},
		"deposed leader":   {session: ClockSession{Term: 1}, unixMilli: 14_000, want: 10_000},
	} {
		s := New()
		_, err := s.Apply(1, AppendOpening(nil, session, 10_000*milli))
		require.NoError(t, err)
		_, err = s.Apply(2, AppendBatch(nil, tt.session, clustertime.Second, tt.unixMilli, nil))
		require.NoError(t, err)
		assert.Equal(t, tt.want*milli, s.View().Clock.UnixNano(s.Now()), name)
	}
}
