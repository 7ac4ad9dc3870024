package kernel

import (
	"bytes"
	"fmt"
	"testing"

	"holdfast/kernel/clustertime"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func (l *leader) raiseTo(level int) { l.must(&RaiseFeatureLevel{Level: level, Lineage: Lineage{1}}) }

func TestLevelTwoDoublesOnlyWhatMemoryLimits(t *testing.T) {
	for name, c := range map[string]struct {
		settings      MemberSettings
		before, after int64
	}{
		"memory":            {settings: MemberSettings{Capacity: Capacity{Memory: 32 * mib}}, before: 32 * mib, after: 64 * mib},
		"memory, then disk": {settings: MemberSettings{Capacity: Capacity{Memory: 32 * mib, Disk: 40 * mib}}, before: 32 * mib, after: 40 * mib},
		"disk":              {settings: MemberSettings{Capacity: Capacity{Memory: 32 * mib, Disk: 20 * mib}}, before: 20 * mib, after: 20 * mib},
		"flag":              {settings: MemberSettings{Capacity: Capacity{Memory: 32 * mib}, QuotaBytes: 24 * mib}, before: 24 * mib, after: 24 * mib},
		"no limit":          {before: MaxQuotaBytes, after: MaxQuotaBytes},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t)
			l.raiseTo(1)
			c.settings.ID = 1
			l.publish(c.settings)
			assert.Equal(t, c.before, l.s.Usage().Quota)
			l.raiseTo(2)
			assert.Equal(t, c.after, l.s.Usage().Quota)
			assert.Equal(t, l.s.Settings(), restored(t, snapshotBytes(t, l.s)).Settings())
		})
	}
}

// Whatever limits the quota, a store that fitted at level 1 keeps both histories, and can be restored from any snapshot that
// fitted. At any size, the data stays within what the memory has been promised to hold.
func TestLevelTwoTakesNothingAway(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.Int64Range(32*mib, 256*mib)
		s := New()
		s.level = 1
		for id := range uint64(rapid.IntRange(1, 5).Draw(t, "voters")) {
			require.Nil(t, s.cluster.add(Member{ID: id + 1}))
			capacity := Capacity{Memory: size.Draw(t, "memory"), Disk: size.Draw(t, "disk")}
			settings := PublishSettings{ID: id + 1, Capacity: capacity, QuotaBytes: size.Draw(t, "flag"), HistoryEvents: 1}
			require.Nil(t, settings.apply(s).Err)
		}
		s.updateSettings()
		before, v2Before := s.Usage(), s.history.Limits().Bytes
		s.level = 2
		s.updateSettings()
		after, v2After := s.Usage(), s.history.Limits().Bytes

		before.Size = rapid.Int64Range(0, before.Quota).Draw(t, "size")
		after.Size = before.Size
		staged := rapid.Int64Range(0, before.Quota).Draw(t, "staged")
		require.Nil(t, after.CheckRestore(staged))
		after.Staged = staged
		require.GreaterOrEqual(t, after.V3HistoryLimit(), before.V3HistoryLimit())
		require.GreaterOrEqual(t, v2After, v2Before)

		after.Size = rapid.Int64Range(0, after.Quota).Draw(t, "larger size")
		after.Staged = rapid.Int64Range(0, after.Quota).Draw(t, "more staged")
		if after.CheckRestore(after.Staged) != nil {
			after.Staged = 0
		}
		require.LessOrEqual(t, after.Size+after.Staged+after.V3HistoryLimit()+v2After, after.Memory*19/16)
	})
}

// storeOfMiBs returns a state with the given number of values of 1 MiB.
func storeOfMiBs(t *testing.T, count int) *State {
	l := newLeader(t)
	l.writeMiBs(count, false /* overwrite */)
	return l.s
}

func TestRestoreMustFitBesideStore(t *testing.T) {
	for name, c := range map[string]struct {
		stored, restored int
		quota            int64
		want             Code
	}{
		"both at the base":       {stored: 7, restored: 7},
		"full into empty":        {stored: 0, restored: 15},
		"small into large":       {stored: 12, restored: 3},
		"too much together":      {stored: 12, restored: 5, want: CodeRestoreTooLarge},
		"above the quota":        {stored: 0, restored: 17, want: CodeQuotaExceeded},
		"at the operator's risk": {stored: 12, restored: 5, quota: 18 * mib},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t)
			l.raiseTo(2)
			l.publishCapacities(8)
			l.must(&SetQuota{Bytes: c.quota})
			l.writeMiBs(c.stored, false /* overwrite */)
			var got Code
			for _, command := range restoreCommands(t, "id", storeOfMiBs(t, c.restored), Swap{}) {
				if failure := l.do(command).Err; failure != nil {
					got = failure.Code
					break
				}
			}
			assert.Equal(t, c.want, got)
			wantKeys := c.restored
			if c.want != 0 {
				wantKeys = c.stored
			}
			assert.Equal(t, wantKeys, l.s.Sizes().V3Keys)
			assert.Zero(t, l.s.Usage().Staged)
		})
	}
}

func TestStalledRestoreYieldsToGrowingStore(t *testing.T) {
	l := newLeader(t)
	l.raiseTo(2)
	l.publish(MemberSettings{ID: 1, Capacity: Capacity{Memory: 8 * mib}, Retention: Retention{Time: 1e6 * clustertime.Second}})
	l.writeMiBs(9, true /* overwrite */)
	require.Greater(t, l.s.Sizes().V3HistoryBytes, int64(7*mib))
	commands := restoreCommands(t, "id", storeOfMiBs(t, 13), Swap{})
	for _, chunk := range commands[:len(commands)-1] {
		l.must(chunk)
	}
	assert.Less(t, l.s.Sizes().V3HistoryBytes, int64(4*mib), "the history has made room")
	assert.Equal(t, l.s.Usage(), restored(t, snapshotBytes(t, l.s)).Usage())

	l.writeMiBs(1, false /* overwrite */)
	assert.Equal(t, "id", l.s.Restoring().ID)
	l.writeMiBs(2, false /* overwrite */)
	assert.Equal(t, CodeRestoreEnded, l.do(commands[len(commands)-1]).Err.Code)
}

// The loader must count memory and not the bytes of the snapshot, which are far fewer for small keys.
func TestLoadMakesRoomOnlyIfNeeded(t *testing.T) {
	for name, write := range map[string]func(l *leader, i int){
		"v3 keys":    func(l *leader, i int) { l.v3(put(fmt.Sprint(i), filler(900, i), 0)) },
		"v3 history": func(l *leader, i int) { l.v3(put("k", fmt.Sprint(i), 0)) },
		"v2 keys":    func(l *leader, i int) { l.must(set(fmt.Sprint("/", i), "")) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t)
			for i := range 500 {
				write(l, i)
			}
			for room, wantCalls := range map[int64]int{l.s.DataBytes() * 99 / 100: 1, l.s.DataBytes(): 0} {
				calls := 0
				loaded, err := LoadSnapshotWithin(bytes.NewReader(snapshotBytes(t, l.s)), room, func() { calls++ })
				require.NoError(t, err)
				assert.Equal(t, wantCalls, calls)
				assert.Equal(t, l.s.DataBytes(), loaded.DataBytes())
			}
		})
	}
}

func TestDroppedStateKeepsClusterAndAppliesNothing(t *testing.T) {
	l := newLeader(t)
	l.publishCapacities(8)
	l.writeMiBs(2, false /* overwrite */)
	before := l.s.View()
	l.s.DropData()

	after := l.s.View()
	assert.True(t, after.DataDropped)
	assert.Zero(t, after.Keys())
	assert.Equal(t, before.Usage, after.Usage)
	assert.Equal(t, before.Members, after.Members)
	assert.Equal(t, before.V3.Keys.Revision(), after.V3.Keys.Revision())
	assert.Equal(t, 2, before.V3.Keys.Len(), "earlier views are unaffected")
	_, err := l.s.Apply(l.s.AppliedIndex()+1, batch(t, l.session, l.elapsed, put("k", "v", 0)))
	assert.ErrorContains(t, err, "dropped")
}
