package load

import (
	"testing"
	"time"

	"holdfast/jepsen/figures"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// turns returns slices with these seconds, counts and, unless negative, CPU seconds.
func turns(rows ...[3]float64) Result {
	r := Result{Target: "t"}
	for _, row := range rows {
		s := Slice{Seconds: row[0], Count: int64(row[1])}
		if row[2] >= 0 {
			s.CPUSeconds = &row[2]
		}
		r.Slices = append(r.Slices, s)
	}
	return r
}

func TestRatio(t *testing.T) {
	for name, row := range map[string]struct {
		first, other Result
		pairs        []float64
		second, cpu  *figures.Spread
	}{
		"pair by pair": {
			turns([3]float64{1, 100, 0.5}, [3]float64{1, 300, 0.5}, [3]float64{1, 100, 1}),
			turns([3]float64{1, 100, 0.25}, [3]float64{1, 100, 0.5}, [3]float64{1, 50, 1}),
			[]float64{1, 3, 2}, &figures.Spread{Min: 1, Median: 2, Max: 3}, &figures.Spread{Min: 0.5, Median: 2, Max: 3},
		},
		"seconds count": {turns([3]float64{2, 100, -1}), turns([3]float64{1, 100, -1}), []float64{0.5}, &figures.Spread{Min: 0.5, Median: 0.5, Max: 0.5}, nil},
		"no partner": {
			turns([3]float64{1, 100, 1}, [3]float64{1, 900, 1}), turns([3]float64{1, 50, 1}),
			[]float64{2}, &figures.Spread{Min: 2, Median: 2, Max: 2}, &figures.Spread{Min: 2, Median: 2, Max: 2},
		},
		"the other did nothing": {turns([3]float64{1, 100, 1}), turns([3]float64{1, 0, 1}), []float64{}, nil, nil},
		"the first did nothing": {turns([3]float64{1, 0, 1}), turns([3]float64{1, 100, 1}), []float64{0}, &figures.Spread{}, &figures.Spread{}},
		"too little CPU":        {turns([3]float64{1, 100, 0}), turns([3]float64{1, 100, 1}), []float64{1}, &figures.Spread{Min: 1, Median: 1, Max: 1}, nil},
		"CPU of one only":       {turns([3]float64{1, 100, 1}), turns([3]float64{1, 100, -1}), []float64{1}, &figures.Spread{Min: 1, Median: 1, Max: 1}, nil},
	} {
		got := ratioOf(row.first, row.other)
		assert.Equal(t, row.pairs, got.Pairs, name)
		assert.Equal(t, row.second, got.PerSecond, name)
		assert.Equal(t, row.cpu, got.PerCPU, name)
	}
}

// Misses compares only the median, and reports ratios that could not be measured.
func TestFloor(t *testing.T) {
	ratio := Ratio{Of: "a", Over: "b", PerSecond: &figures.Spread{Min: 0.5, Median: 1.5, Max: 9}, PerCPU: &figures.Spread{Min: 2, Median: 3, Max: 4}}
	report := func(r Ratio) Report {
		return Report{Runs: []Run{{Workload: CAS, Connections: 8, Counts: "wins", Ratios: []Ratio{r}}}}
	}
	assert.Empty(t, Floor{}.Misses(report(ratio)))
	assert.Empty(t, Floor{1.5, 3}.Misses(report(ratio)))
	assert.Equal(t, []string{"cas, 8 connections: a/b, wins per second: the median ratio 1.500 is below 1.510"}, Floor{1.51, 3}.Misses(report(ratio)))
	assert.Equal(t, []string{"cas, 8 connections: a/b, wins per server CPU second: the median ratio 3.000 is below 3.010"}, Floor{1, 3.01}.Misses(report(ratio)))
	assert.Len(t, Floor{2, 4}.Misses(report(ratio)), 2)
	assert.Equal(t, []string{"cas, 8 connections: a/b, wins per second: nothing to compare"}, Floor{PerSecond: 1}.Misses(report(Ratio{Of: "a", Over: "b"})))
	assert.Empty(t, Floor{}.Misses(Report{Interrupted: true}))
	assert.Equal(t, []string{"interrupted before the measurement was complete"}, Floor{PerSecond: 1}.Misses(Report{Interrupted: true}))
}

func TestLatency(t *testing.T) {
	h := newHistogram()
	for i := range 1000 {
		record(h, time.Duration(i+1)*time.Millisecond)
	}
	l := latencyOf(h)
	for _, row := range [][2]float64{{500, l.P50}, {900, l.P90}, {990, l.P99}, {999, l.P999}, {1000, l.Max}} {
		assert.InEpsilon(t, row[0], row[1], 0.001)
	}
	require.Len(t, l.Curve, 30, "three nines of ten points each")
	assert.InEpsilon(t, 90, l.Curve[9].Percentile, 1e-9)
	assert.InEpsilon(t, 99.9, l.Curve[29].Percentile, 1e-9)

	record(h, time.Hour)
	assert.InEpsilon(t, 100_000, latencyOf(h).Max, 0.001, "the longest that is recorded exactly")
	record(h, -time.Second)
	assert.Equal(t, int64(1002), h.TotalCount(), "nothing is lost")
	assert.Equal(t, Latency{Curve: []Point{}}, latencyOf(newHistogram()))
}
