package sweep

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/sim"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyPercentilesWithEnoughSamplesFailSweep(t *testing.T) {
	for name, c := range map[string]struct {
		fast, slow int
		want       string
	}{
		"too few samples":   {slow: medianSamples - 1},
		"slow median":       {slow: medianSamples, want: "slow: median of kill: 50.0 s"},
		"outliers":          {fast: 90, slow: 10},
		"tail of a few":     {fast: 20, slow: 10},
		"slow tail of many": {fast: 89, slow: 11, want: "slow: 90th percentile of kill: 50.0 s"},
	} {
		var output strings.Builder
		sw := &sweep{stdout: &output}
		sw.Verbose = true
		for seed, times := range [][]time.Duration{make([]time.Duration, c.fast), slices.Repeat([]time.Duration{50 * time.Second}, c.slow)} {
			r := passedRun(uint64(seed))
			r.report.Measurements = sim.Measurements{"kill": times}
			sw.totals.add(&r)
		}
		assert.Equal(t, c.want == "", sw.conclude(nil) == 0, name)
		assert.Contains(t, output.String(), c.want, name)
		assert.Contains(t, output.String(), "50.00 (0x1)", "%s: the worst seed", name)
	}
}

func TestTableOmitsPercentilesWithTooFewSamples(t *testing.T) {
	for _, c := range []struct {
		samples int
		all     bool
		want    string
	}{
		{samples: medianSamples - 1, want: `^$`},
		{samples: medianSamples - 1, all: true, want: `\nkill +14 +- +- +1.00 `},
		{samples: medianSamples, want: `\nkill +15 +1.00 \(0.2\) +- +1.00 `},
		{samples: p90Samples, want: `\nkill +50 +1.00 \(0.2\) +1.00 \(0.3\) +1.00 `},
	} {
		var times recoveryTimes
		times.add(&Result{Measurements: sim.Measurements{"kill": slices.Repeat([]time.Duration{time.Second}, c.samples)}})
		var output strings.Builder
		times.write(&output, c.all)
		assert.Regexp(t, c.want, output.String())
	}
}

func TestGuaranteesListTheThresholds(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/guarantees.md")
	require.NoError(t, err)
	var classes []string
	for _, row := range thresholds {
		classes = append(classes, row.class)
		want := fmt.Sprintf("| `%s` | %g | %g |\n", row.class, row.median, row.p90)
		assert.True(t, strings.Contains(string(page), want), "no row ends with %s", want)
	}
	assert.Subset(t, classes, plan.MeasuredFaults())
}
