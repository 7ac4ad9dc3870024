package kernel

import (
	"math"
	"testing"
	"time"

	"holdfast/kernel/clustertime"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestMomentsMapToOneRevisionOrARange(t *testing.T) {
	// All times are in seconds. Revision 2 is the first write, and it is now 1000 by both the cluster's and the leader's clock.
	type write struct{ at, stamp float64 }
	const epoch = 1e6
	millis := func(seconds float64) int64 { return int64((epoch + seconds) * 1000) }
	const failover, skew = 995 * clustertime.Second, 10 * time.Minute
	for name, tt := range map[string]struct {
		writes          []write
		clocks          Clocks
		moment          float64
		wantAt, wantAgo [2]int64
	}{
		"idle": {
			writes: []write{{at: 10, stamp: 10}, {at: 20, stamp: 20}},
			moment: 15, wantAt: [2]int64{2, 2}, wantAgo: [2]int64{2, 2},
		},
		"before the first write": {
			writes: []write{{at: 10, stamp: 10}},
			moment: 5, wantAt: [2]int64{1, 1}, wantAgo: [2]int64{1, 1},
		},
		"time of a stamp": {
			writes: []write{{at: 10.5, stamp: 10}, {at: 20, stamp: 20}},
			moment: 10, wantAt: [2]int64{2, 2}, wantAgo: [2]int64{1, 1},
		},
		"briefly behind": {
			writes: []write{{at: 10, stamp: 10}, {at: 16, stamp: 16}, {at: 17, stamp: -3600}},
			moment: 15, wantAt: [2]int64{2, 4}, wantAgo: [2]int64{2, 2},
		},
		"briefly ahead": {
			writes: []write{{at: 14, stamp: 3600}, {at: 16, stamp: 16}},
			moment: 15, wantAt: [2]int64{1, 2}, wantAgo: [2]int64{2, 2},
		},
		"set forward": {
			writes: []write{{at: 900, stamp: 300}, {at: 990, stamp: 390}},
			moment: 950, wantAt: [2]int64{2, 3}, wantAgo: [2]int64{2, 2},
		},
		"slow leader": {
			writes: []write{{at: 900, stamp: 900}, {at: 990, stamp: 990}}, clocks: Clocks{Ahead: skew},
			moment: 950, wantAt: [2]int64{1, 2}, wantAgo: [2]int64{2, 2},
		},
		"downtime": {
			writes: []write{{at: 900, stamp: 300}, {at: 990, stamp: 390}}, clocks: Clocks{SessionStart: failover},
			moment: 950, wantAt: [2]int64{3, 3}, wantAgo: [2]int64{3, 3},
		},
		"slow former leader": {
			writes: []write{{at: 900, stamp: 300}, {at: 990, stamp: 390}}, clocks: Clocks{SessionStart: failover, Skew: skew, SkewedRevision: 3},
			moment: 950, wantAt: [2]int64{2, 3}, wantAgo: [2]int64{2, 3},
		},
		"set forward after a restart": {
			writes: []write{{at: 900, stamp: 300}, {at: 990, stamp: 390}}, clocks: Clocks{SessionStart: failover, Step: skew},
			moment: 950, wantAt: [2]int64{2, 3}, wantAgo: [2]int64{2, 3},
		},
		"briefly behind before a restart": {
			writes: []write{{at: 10, stamp: 10}, {at: 17, stamp: -3600}}, clocks: Clocks{SessionStart: failover},
			moment: 15, wantAt: [2]int64{2, 3}, wantAgo: [2]int64{2, 3},
		},
		"set back during a restart": {
			writes: []write{{at: 990, stamp: 4000}}, clocks: Clocks{SessionStart: failover},
			moment: 950, wantAt: [2]int64{1, 2}, wantAgo: [2]int64{1, 2},
		},
		"small skew across a failover": {
			writes: []write{{at: 993, stamp: 994.2}, {at: 994, stamp: 995.2}, {at: 995.1, stamp: 995.1}, {at: 996, stamp: 996}},
			clocks: Clocks{SessionStart: failover, Ahead: 1200 * time.Millisecond, Skew: 1200 * time.Millisecond, SkewedRevision: math.MaxInt64},
			moment: 995.5, wantAt: [2]int64{4, 4}, wantAgo: [2]int64{4, 4},
		},
	} {
		l := newLeader(t)
		for _, w := range tt.writes {
			l.elapsed = clustertime.Time(w.at * float64(clustertime.Second))
			l.doAs("", millis(w.stamp), put("a", "", 0))
		}
		clocks := tt.clocks
		clocks.Now = 1000 * clustertime.Second
		clocks.UnixMilli = millis(1000)
		for _, s := range []*State{l.s, restored(t, snapshotBytes(t, l.s))} {
			oldest, newest := s.v3.RevisionAt(millis(tt.moment), clocks)
			assert.Equal(t, tt.wantAt, [2]int64{oldest, newest}, "time: %s", name)
			oldest, newest = s.v3.RevisionAgo(time.Duration((1000-tt.moment)*float64(time.Second)), clocks)
			assert.Equal(t, tt.wantAgo, [2]int64{oldest, newest}, "duration: %s", name)
		}
	}
}

// A busy cluster has steps and failovers. No clock puts a revision outside the range on the wrong side of the moment, and
// clocks that agree within a second always result in one revision.
func TestMomentsAgreeWithTrueTime(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		// All times are in milliseconds, and an offset is how far a clock is ahead of the true time.
		const start = int64(1e9)
		maxOffset := rapid.SampledFrom([]int64{500, 5000, 600_000}).Draw(r, "maxOffset")
		offsets := rapid.OneOf(rapid.Just(int64(0)), rapid.Int64Range(-maxOffset, maxOffset))
		duration := func(millis int64) time.Duration { return time.Duration(millis) * time.Millisecond }

		l := newLeader(t)
		var clocks Clocks
		var written, stampOffsets []int64 // of the revisions from 2 on
		now := start
		offset := offsets.Draw(r, "offset")
		opening := offset
		for range rapid.IntRange(1, 4).Draw(r, "periods") {
			offset = offsets.Draw(r, "offset")
			if rapid.Bool().Draw(r, "failover") {
				now += rapid.Int64Range(0, 1000_000).Draw(r, "downtime")
				opening = offset
				clocks.SessionStart = l.elapsed
				clocks.SkewedRevision = int64(len(written)) + 1
			}
			pause := rapid.SampledFrom([]int64{300, 1000, 60_000}).Draw(r, "pause")
			for range 30 {
				now += pause
				l.elapsed += clustertime.Time(duration(pause))
				l.doAs("", now+offset, put("a", "", 0))
				written = append(written, now)
				stampOffsets = append(stampOffsets, offset)
			}
		}
		clocks.Now = l.elapsed
		clocks.UnixMilli = now + offset
		clocks.Step = duration(offset - opening)
		for _, former := range stampOffsets[:max(clocks.SkewedRevision-1, 0)] {
			clocks.Skew = max(clocks.Skew, duration(former-offset).Abs())
		}
		client := offsets.Draw(r, "client")
		clocks.Compare(duration(client - offset))

		moment := rapid.SampledFrom(written).Draw(r, "near") - rapid.Int64Range(0, 5000).Draw(r, "before")
		check := func(oldest, newest int64) {
			for i, at := range written {
				if revision := int64(i) + 2; revision <= oldest {
					require.LessOrEqual(r, duration(at-moment), ClockTolerance, "revision %d", revision)
				} else if revision > newest {
					require.LessOrEqual(r, duration(moment-at), ClockTolerance, "revision %d", revision)
				}
			}
			if maxOffset == 500 {
				require.Equal(r, oldest, newest)
			}
		}
		check(l.s.v3.RevisionAt(moment+client, clocks))
		check(l.s.v3.RevisionAgo(duration(now-moment), clocks))
	})
}

func TestMomentsBeforeTheHistory(t *testing.T) {
	l := newLeader(t)
	expect := func(want map[int64]int64) {
		for second, revision := range want {
			clocks := Clocks{Now: l.elapsed, UnixMilli: time.Duration(l.elapsed).Milliseconds()}
			oldest, newest := restored(t, snapshotBytes(t, l.s)).v3.RevisionAt(1000*second, clocks)
			assert.Equal(t, [2]int64{revision, revision}, [2]int64{oldest, newest}, "at %d", second)
		}
	}
	write := func(second int64) {
		l.elapsed = clustertime.Time(second) * clustertime.Second
		l.doAs("", 1000*second, put("a", "", 0))
	}
	for second := range int64(1500) { // several blocks
		write(second + 2)
	}
	l.v3(&Compact{Revision: 1000})
	expect(map[int64]int64{999: 0, 1000: 1000, 1100: 1100, 1501: 1501})

	l.s.v3.Keys.ResetHistory(5000) // as in a restore
	l.s.v3.ResetUnixMilli = 1600_000
	l.s.clock.restart(1600 * clustertime.Second)
	clocks := Clocks{SessionStart: l.s.Now(), Now: l.s.Now() + 10*clustertime.Second, UnixMilli: 1610_000}
	for ago, want := range map[time.Duration]int64{time.Second: 5000, time.Minute: 0} {
		oldest, newest := l.s.v3.RevisionAgo(ago, clocks)
		assert.Equal(t, [2]int64{want, want}, [2]int64{oldest, newest}, "%v ago", ago)
	}
}
