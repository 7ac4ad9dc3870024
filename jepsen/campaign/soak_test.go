//go:build linux

package campaign

import (
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// series returns an hour of samples.
func series(value func(second float64) float64) (points []point) {
	for s := 0.0; s < 3600; s += 6 {
		points = append(points, point{at: time.Duration(s) * time.Second, value: value(s)})
	}
	return points
}

// A flat series is accepted despite noise, spikes and cycles. Growth is detected.
func TestSoakDetectsResourceGrowthButToleratesNoise(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	q := resource{name: "live heap", share: 0.15, margin: 8}
	noise := func() float64 { return 3 * rng.NormFloat64() }
	restarts := func(s, peak float64) float64 { // usage starts low after each restart and quickly levels off
		if age := math.Mod(s, 180); age < 20 {
			return peak * age / 20
		}
		return peak
	}
	for _, c := range []struct {
		name  string
		value func(s float64) float64
		flat  bool
	}{
		{"constant", func(float64) float64 { return 100 }, true},
		{"zero", func(float64) float64 { return 0 }, true},
		{"noise", func(float64) float64 { return 100 + noise() }, true},
		{"noise and restarts", func(s float64) float64 { return restarts(s, 100) + noise() }, true},
		{"spikes, more of them late", func(s float64) float64 {
			if math.Mod(s, 60) < s/200 {
				return 400
			}
			return 100 + noise()
		}, true},
		{"sawtooth of snapshots", func(s float64) float64 { return 40 + math.Mod(s, 90)/3 }, true},
		{"sawtooth of long teeth", func(s float64) float64 { return 40 + math.Mod(s, 700)/40 }, true},
		{"falls", func(s float64) float64 { return 200 - s/50 }, true},
		{"growth within the tolerance", func(s float64) float64 { return 100 + 10*s/3600 + noise() }, true},

		{"slow leak", func(s float64) float64 { return 100 + 40*s/3600 }, false},
		{"slow leak in noise", func(s float64) float64 { return 100 + 45*s/3600 + 3*noise() }, false},
		{
			"leak under restarts that does not end with them",
			func(s float64) float64 { return restarts(s, 100) + 45*s/3600 + noise() },
			false,
		},
		{"leak under a sawtooth", func(s float64) float64 { return 40 + math.Mod(s, 90)/3 + 30*s/3600 }, false},
		{"leak that begins late", func(s float64) float64 { return 100 + max(0, s-1800)/15 }, false},
		{"step", func(s float64) float64 {
			if s > 2000 {
				return 130
			}
			return 100 + noise()
		}, false},
		{"doubling", func(s float64) float64 { return 10 * math.Pow(2, s/600) }, false},
		{"from nothing", func(s float64) float64 { return s / 200 }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			summary, err := q.evaluate(series(c.value))
			assert.Equal(t, c.flat, err == nil, summary)
		})
	}
}

// A series with few samples does not count as flat.
func TestSoakEvaluationRequiresEnoughSamples(t *testing.T) {
	flat := series(func(float64) float64 { return 1 })
	for _, points := range [][]point{nil, flat[:2*minSamples], append(flat[:200:200], flat[598:]...)} {
		_, err := resources[0].evaluate(points)
		assert.ErrorIs(t, err, errTooFewSamples)
	}
}

func TestReplacedMemberMayRefillItsLogDuringWarmUp(t *testing.T) {
	const firstMiB = 3 * retainedLogMiB
	first := &node{Node: &process.Node{DataDir: t.TempDir()}}
	log := filepath.Join(first.DataDir, "log")
	require.NoError(t, os.WriteFile(log, nil, 0o600))
	require.NoError(t, os.Truncate(log, firstMiB*mebibyte))
	r := &runner{cluster: cluster{nodes: []*node{first}}}
	for _, c := range []struct {
		name       string
		replacedAt *time.Time
		want       float64
	}{
		{name: "never replaced", want: retainedLogMiB},
		{name: "just replaced", replacedAt: new(time.Now()), want: firstMiB},
		{name: "warmed up", replacedAt: new(time.Now().Add(-warmUp)), want: retainedLogMiB},
	} {
		var n node
		n.replacedAt.Store(c.replacedAt)
		expected, err := r.expectedDiskUsage(&n)
		require.NoError(t, err, c.name)
		assert.InDelta(t, c.want, expected, 1, c.name) // the directory itself has a size
	}
}

func TestAvailabilityCheckAllowsFailuresOnlyNearFaults(t *testing.T) {
	const second = int64(time.Second)
	failed := jepsen.History{{Op: jepsen.Write, Key: "/k", Call: 20 * second, Return: 21 * second, Outcome: jepsen.Unknown}}
	assert.Error(t, checkAvailability(failed, []Fault{{Start: second, End: 10 * second}}, nil, 60*second))
	assert.NoError(t, checkAvailability(failed, []Fault{{Start: second, End: 19 * second}}, nil, 60*second))
	assert.NoError(t, checkAvailability(failed, nil, []jepsen.Stall{{From: 19 * second, To: 20 * second}}, 60*second))
}
