package replica

import (
	"math"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/author"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// timeline writes revisions at a cluster time and a wall-clock time. It implements [mvcc.Env].
type timeline struct {
	kernel.V3
	elapsed   clustertime.Time
	unixMilli int64
}

func newTimeline() *timeline { return &timeline{V3: kernel.V3{Keys: mvcc.New()}} }

func (l *timeline) HasLease(int64) bool { return false }
func (l *timeline) HasSpace(int64) bool { return true }
func (l *timeline) Now() int64          { return int64(l.elapsed) }
func (l *timeline) Stamp() author.Stamp {
	return author.Stamp{UnixMilli: l.unixMilli, Author: new(author.Author)}
}

func (l *timeline) write(unixMilli int64) {
	l.unixMilli = unixMilli
	l.Keys.Write([]mvcc.Op{&mvcc.Put{Key: "a"}}, l)
}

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
		"two small errors add up": {
			writes: []write{{at: 990, stamp: 991.6}, {at: 990.3, stamp: 990.3}}, clocks: Clocks{Behind: 2200 * time.Millisecond},
			moment: 991.5, wantAt: [2]int64{1, 3}, wantAgo: [2]int64{3, 3},
		},
		"small skew across a failover": {
			writes: []write{{at: 993, stamp: 994.2}, {at: 994, stamp: 995.2}, {at: 995.1, stamp: 995.1}, {at: 996, stamp: 996}},
			clocks: Clocks{SessionStart: failover, Ahead: 1200 * time.Millisecond, Skew: 1200 * time.Millisecond, SkewedRevision: math.MaxInt64},
			moment: 995.5, wantAt: [2]int64{4, 4}, wantAgo: [2]int64{4, 4},
		},
	} {
		l := newTimeline()
		for _, w := range tt.writes {
			l.elapsed = clustertime.Time(w.at * float64(clustertime.Second))
			l.write(millis(w.stamp))
		}
		clocks := tt.clocks
		clocks.Now = 1000 * clustertime.Second
		clocks.UnixMilli = millis(1000)
		oldest, newest := clocks.RevisionAt(l.V3, millis(tt.moment))
		assert.Equal(t, tt.wantAt, [2]int64{oldest, newest}, "time: %s", name)
		oldest, newest = clocks.RevisionAgo(l.V3, time.Duration((1000-tt.moment)*float64(time.Second)))
		assert.Equal(t, tt.wantAgo, [2]int64{oldest, newest}, "duration: %s", name)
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

		l := newTimeline()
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
				l.write(now + offset)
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
		check(clocks.RevisionAt(l.V3, moment+client))
		check(clocks.RevisionAgo(l.V3, duration(now-moment)))
	})
}

func TestMomentsBeforeTheHistory(t *testing.T) {
	l := newTimeline()
	expect := func(want map[int64]int64) {
		for second, revision := range want {
			clocks := Clocks{Now: l.elapsed, UnixMilli: time.Duration(l.elapsed).Milliseconds()}
			oldest, newest := clocks.RevisionAt(l.V3, 1000*second)
			assert.Equal(t, [2]int64{revision, revision}, [2]int64{oldest, newest}, "at %d", second)
		}
	}
	write := func(second int64) {
		l.elapsed = clustertime.Time(second) * clustertime.Second
		l.write(1000 * second)
	}
	for second := range int64(1500) { // several blocks
		write(second + 2)
	}
	require.NoError(t, l.Keys.Compact(1000))
	expect(map[int64]int64{999: 0, 1000: 1000, 1100: 1100, 1501: 1501})

	l.Keys.ResetHistory(5000) // as in a restore
	l.ResetUnixMilli = 1600_000
	l.elapsed = 1600 * clustertime.Second
	clocks := Clocks{SessionStart: l.elapsed, Now: l.elapsed + 10*clustertime.Second, UnixMilli: 1610_000}
	for ago, want := range map[time.Duration]int64{time.Second: 5000, time.Minute: 0} {
		oldest, newest := clocks.RevisionAgo(l.V3, ago)
		assert.Equal(t, [2]int64{want, want}, [2]int64{oldest, newest}, "%v ago", ago)
	}
}
