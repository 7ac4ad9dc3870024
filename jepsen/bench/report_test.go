package bench

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSpreadReportsMinMedianAndMax(t *testing.T) {
	assert.Nil(t, SpreadOf(nil))
	assert.Equal(t, &Spread{Min: 1, Median: 2.5, Max: 9}, SpreadOf([]float64{9, 1, 2, 3}))
}

func TestReportRowsCheckThresholds(t *testing.T) {
	type values = []float64
	for name, c := range map[string]struct {
		ours, theirs values
		threshold    Threshold
		want         string // empty if the row passes
	}{
		"no threshold": {ours: nil, threshold: Threshold{}, want: ""},
		"at the minimum": {
			ours:      values{1, 4, 18},
			theirs:    values{2, 2, 2},
			threshold: Threshold{MinRatio: 2},
			want:      "",
		},
		"below the minimum": {
			ours:      values{1, 3.98, 18},
			theirs:    values{2, 2, 2},
			threshold: Threshold{MinRatio: 2},
			want:      "the ratio is 1.990; want ratio >= 2",
		},
		"ratios of pairs": {
			ours:      values{1, 10, 100},
			theirs:    values{1, 10, 1},
			threshold: Threshold{MaxRatio: 1},
			want:      "",
		},
		"above the maximum": {
			ours:      values{3},
			theirs:    values{2},
			threshold: Threshold{MaxRatio: 1},
			want:      "the ratio is 1.500; want ratio <= 1",
		},
		"sample without partner": {ours: values{2, 900}, theirs: values{2}, threshold: Threshold{MaxRatio: 1}, want: ""},
		"small excess":           {ours: values{1.5}, theirs: values{1}, threshold: Threshold{MaxExcess: 0.5}, want: ""},
		"large excess": {
			ours:      values{1.6},
			theirs:    values{1},
			threshold: Threshold{MaxExcess: 0.5},
			want:      "the excess is 0.600 s",
		},
		"within the tolerance": {ours: values{3}, theirs: values{1}, threshold: Threshold{MaxRatio: 1, Tolerance: 2}},
		"beyond the tolerance": {
			ours:      values{4},
			theirs:    values{1},
			threshold: Threshold{MaxRatio: 1, Tolerance: 2},
			want:      "the ratio is 4.000; want ratio <= 1, or excess <= 2",
		},
		"no samples":  {ours: nil, threshold: Threshold{MaxRatio: 1}, want: "not measured"},
		"no baseline": {ours: values{1}, threshold: Threshold{MaxExcess: 1}, want: "not measured"},
		"zero baseline": {
			ours:      values{1},
			theirs:    values{0},
			threshold: Threshold{MinRatio: 1},
			want:      "not measured",
		},
		"zero cost": {
			ours:      values{0},
			theirs:    values{1},
			threshold: Threshold{MaxRatio: 1},
			want:      "not measured",
		},
	} {
		report := Report{Rows: []*Row{{Unit: "s", Samples: [2]values{c.ours, c.theirs}, Threshold: c.threshold}}}
		var text strings.Builder
		require.NoError(t, report.WriteText(&text))
		assert.Equal(t, c.want != "", strings.Contains(text.String(), "FAILED"), name)
		if c.want == "" {
			assert.NoError(t, report.Err(), name)
		} else {
			assert.ErrorIs(t, report.Err(), ErrThreshold, name)
			assert.ErrorContains(t, report.Err(), c.want, name)
		}
	}
}

func ExampleReport_WriteText() {
	report := Report{Rows: []*Row{{
		Benchmark: "load/put", Name: "throughput", Unit: "ops/s", Against: "etcd",
		Samples: [2][]float64{{900, 1000, 1200}, {500, 500, 400}}, Threshold: Threshold{MinRatio: 1.7},
	}}}
	_ = report.WriteText(os.Stdout)
	// Output:
	// benchmark  quantity    unit       median (range)  against  baseline                ratio  threshold
	// load/put   throughput  ops/s  1000 (900 to 1200)  etcd          500  2.00 (1.80 to 3.00)  ratio >= 1.7  ok
}

func ExampleTable() {
	t := Table{Heads: []string{"store", "per second", "response"}}
	t.Add("new", 1200, "a|b")
	t.Add("previous build", 90, "c")
	_ = t.WriteText(os.Stdout)
	_ = t.WriteMarkdown(os.Stdout)
	// Output:
	// store           per second  response
	// new                   1200  a|b
	// previous build          90  c
	// | store | per second | response |
	// | --- | ---: | --- |
	// | new | 1200 | a\|b |
	// | previous build | 90 | c |
}
