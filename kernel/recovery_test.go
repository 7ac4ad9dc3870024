package kernel

import (
	"cmp"
	"math"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
)

// A copy has the same results for later entries as the original, and neither changes the other.
func TestStateCopyIsIndependent(t *testing.T) {
	l := settled(t)
	before := snapshotBytes(t, l.s)
	other := &leader{t: t, s: l.s.Copy(), index: l.index, session: l.session, elapsed: l.elapsed}
	commands := append(someCommands(), &RemoveMember{ID: 9}, &Expire{}, set("/a", "1"))
	apply := func(to *leader) {
		for _, c := range commands {
			to.advance(4 * clustertime.Second)
			to.batch(c)
		}
	}
	apply(other)
	require.Equal(t, before, snapshotBytes(t, l.s))
	after := snapshotBytes(t, other.s)
	l.must(&RemoveMember{ID: 2})
	require.Equal(t, after, snapshotBytes(t, other.s))

	again := &leader{
		t:       t,
		s:       restored(t, before),
		index:   other.index - LogIndex(len(commands)),
		session: l.session,
		elapsed: 0,
	}
	again.elapsed = other.elapsed - clustertime.Time(len(commands))*4*clustertime.Second
	apply(again)
	require.Equal(t, after, snapshotBytes(t, again.s))
}

// After a recovery there is one member, the ids of the others cannot come back, and everything that
// clients had stored is there. The result can be saved and restored.
func TestRecoveryKeepsOneMemberAndAllData(t *testing.T) {
	l := settled(t)
	nodes := l.s.Snapshot().StateHash()
	index := l.s.Index()
	l.s.KeepOnlyMember(Member{ID: 9}, 0, Lineage{8}, l.index+1, someMicros)
	s := restored(t, snapshotBytes(t, l.s))
	require.Equal(t, nodes, s.Snapshot().StateHash())
	require.Equal(t, l.index+1, s.AppliedIndex())
	require.Equal(t, clockIndex(someMicros), s.Index())
	require.EqualValues(t, clockIndex(someMicros), s.Sizes().Revision)
	require.Equal(t, CodeEventCleared, s.Replay(index+50, nil).Code, "a watch from an index that only the lost members had")
	require.Equal(t, Lineage{8}, s.Lineage())
	require.Len(t, s.Members(), 1)
	require.Equal(t, uint64(9), s.Members()[0].ID)
	require.True(t, s.MemberRemoved(2))
	require.Equal(t, 3, s.View().Keys(), "/a, /d/e/k and the v3 key k")
}

func TestStateRecordsLatestRecoveries(t *testing.T) {
	s := settled(t).s
	var want []Recovery
	for i := range MaxRecoveries + 1 {
		formerID := uint64(i % 2)
		want = append(want, Recovery{From: s.Lineage(), Survivor: cmp.Or(formerID, 9)})
		s.KeepOnlyMember(Member{ID: 9}, formerID, Lineage{8, byte(i)}, s.AppliedIndex()+1, someMicros)
	}
	require.Equal(t, want[1:], restored(t, snapshotBytes(t, s)).View().Recoveries)

	copied, err := s.Restored([]Member{{ID: 9, PeerURLs: []string{"http://a:1"}}})
	require.NoError(t, err)
	require.Empty(t, copied.View().Recoveries, "a restored cluster replaces no other")
}

// someMicros is a wall time in 2027, in Unix microseconds.
const someMicros = 1_800_000_000_000_000

func TestRecoveredClusterIndexExceedsOldClusterIndex(t *testing.T) {
	const minute = 60_000_000
	ahead := clockIndex(someMicros) + indexStep
	for name, c := range map[string]struct {
		index   tree.Index
		savedAt int64
		now     int64
	}{
		"a young cluster":             {50, someMicros - minute, someMicros},
		"an index ahead of the clock": {ahead, someMicros - minute, someMicros},
		"a clock in 1970":             {ahead, someMicros, 0},
		"a clock before 1970":         {50, -minute, math.MinInt64},
		"saved in 1970":               {4 * ahead, 0, someMicros},
		"a clock in the far future":   {50, someMicros, math.MaxInt64},
	} {
		next := SuccessorIndex(c.index, c.savedAt, c.now)
		require.GreaterOrEqual(t, next, c.index+indexStep, name)
		require.GreaterOrEqual(t, next, clockIndex(c.now), name)
		require.Less(t, next, tree.Index(1e14), name)
		if c.now == someMicros && c.savedAt > 0 {
			require.Equal(t, next+60*50_000, SuccessorIndex(c.index, c.savedAt, c.now+minute),
				"%s, restored again later", name)
		}
	}
}

// A busy cluster loses a day of writes every day for 50 years. Its indices never repeat, and keep 14 digits.
func TestStoreIndexStaysWithin14DigitsAfterManyRecoveries(t *testing.T) {
	const (
		day          = 86_400_000_000
		writesPerDay = 86_400 * 40_000
	)
	index := tree.Index(1)
	for savedAt := int64(someMicros); savedAt < someMicros+50*365*day; savedAt += day {
		next := SuccessorIndex(index, savedAt, savedAt+day)
		require.Greater(t, next, index+writesPerDay)
		index = next
	}
	require.Less(t, index, tree.Index(1e14))
}
