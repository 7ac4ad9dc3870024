package shrink

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"holdfast/sim"
	"holdfast/sim/limits"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// drawn returns the decisions of a seed.
func drawn(seed uint64, nodes int) *sim.Decisions {
	o := plan.Options{
		Seed:     seed,
		Nodes:    nodes,
		Duration: 30 * time.Second,
		Faults:   []string{"kill", "partition"},
		Pace:     time.Second,
	}
	d := &sim.Decisions{Seed: seed, Plan: plan.Draw(o), Verdict: sim.VerdictSafety, Unmodified: true}
	d.Plan.NoDelays = false
	d.Plan.BulkBytes = 1000
	d.Faults = plan.Schedule(o, &d.Plan)
	return d
}

func ids(d *sim.Decisions) []int {
	var out []int
	for i := range d.Faults {
		out = append(out, d.Faults[i].ID)
	}
	return out
}

// needs returns a Test in which runs fail if certain faults and enough clients of a workload are
// present.
func needs(faults []int, workload string, clients int) Test {
	return func(_ context.Context, d *sim.Decisions) (TestResult, error) {
		for _, id := range faults {
			if !slices.Contains(ids(d), id) {
				return TestResult{}, nil
			}
		}
		for _, w := range d.Plan.Workloads {
			if w.Name == workload {
				return TestResult{Fails: w.Clients >= clients}, nil
			}
		}
		return TestResult{Fails: clients == 0}, nil
	}
}

// Everything that the failure requires is kept, and everything else is minimized, at any level of concurrency.
func TestShrinkKeepsOnlyWhatReproducesFailure(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := drawn(rapid.Uint64().Draw(t, "seed"), 3+2*rapid.IntRange(0, 2).Draw(t, "size"))
		work := rapid.SampledFrom(d.Plan.Workloads).Draw(t, "workload")
		clients := rapid.IntRange(1, work.Clients).Draw(t, "clients")
		needed := ids(d)
		keep := rapid.SliceOfNDistinct(rapid.SampledFrom(needed), 0, min(5, len(needed)),
			func(i int) int { return i }).Draw(t, "faults")
		res, err := Shrinker{
			Test: needs(keep, work.Name, clients),
			Jobs: rapid.IntRange(1, 4).Draw(t, "jobs"),
		}.Run(t.Context(), d)
		require.NoError(t, err)
		assert.True(t, res.Minimal)
		small := res.Decisions
		assert.ElementsMatch(t, keep, ids(small))
		assert.Equal(t, []plan.Work{{Name: work.Name, Clients: clients, Boost: work.Boost}}, small.Plan.Workloads)
		assert.EqualValues(t, 1, small.Plan.OpsPerSecond)
		assert.Zero(t, small.Plan.BulkBytes)
		assert.Zero(t, small.Plan.Priorities)
		assert.True(t, small.Plan.NoDelays)
		assert.Equal(t, plan.MinNodes, small.Plan.Nodes)
		assert.Empty(t, small.Verdict, "it has not been played")
		assert.NoError(t, readBack(small))
		assert.Equal(t, sim.VerdictSafety, d.Verdict, "the log given stays as it is")
		assert.Equal(t, needed, ids(d))
	})
}

// Even with pseudorandom failures, the result fails and requires each of its faults, regardless of the number of jobs.
func TestShrinkResultIsMinimal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := drawn(rapid.Uint64().Draw(t, "seed"), 3)
		salt := rapid.Uint64().Draw(t, "salt")
		whim := func(_ context.Context, c *sim.Decisions) (TestResult, error) {
			mix := salt
			for _, id := range ids(c) {
				mix = (mix ^ uint64(id)) * 0x9e3779b97f4a7c15
			}
			return TestResult{Fails: len(c.Faults) == len(d.Faults) || len(c.Faults) > 1 && mix>>40%3 == 0}, nil
		}
		res, err := Shrinker{Test: whim, Jobs: 1}.Run(t.Context(), d)
		require.NoError(t, err)
		came, _ := whim(t.Context(), res.Decisions)
		assert.True(t, came.Fails)
		for i := range res.Decisions.Faults {
			without := clone(res.Decisions)
			without.Faults = slices.Delete(without.Faults, i, i+1)
			came, _ := whim(t.Context(), without)
			assert.False(t, came.Fails, "without fault %d", i)
		}
		again, err := Shrinker{Test: whim, Jobs: 3}.Run(t.Context(), d)
		require.NoError(t, err)
		assert.Equal(t, res.Decisions, again.Decisions)
	})
}

// When the budget is exhausted, Run returns the smallest log so far. If few faults remain, each is still verified to be
// necessary.
func TestShrinkStopsAtBudget(t *testing.T) {
	d := drawn(7, 3)
	tests := 0
	d.Plan.Workloads = []plan.Work{{Name: "cas", Clients: 1}}
	for len(d.Faults) <= maxFaults {
		f := d.Faults[0]
		f.ID = 5000 + len(d.Faults)
		d.Faults = append(d.Faults, f)
	}
	test := func(_ context.Context, c *sim.Decisions) (TestResult, error) {
		tests++
		need := 3
		if omitted(c, 0, 0) {
			need = 1
		}
		return TestResult{Fails: len(c.Faults) >= need && !omitted(c, 0, 39), Operations: []int{40, 9}}, nil
	}
	ends := map[bool]int{} // keyed by Result.Needed
	for limit := 1; ; limit++ {
		tests = 0
		res, err := Shrinker{
			Test:            test,
			Operations:      []int{40, 9},
			BudgetExhausted: func() bool { return tests >= limit },
		}.Run(t.Context(), d)
		require.NoError(t, err)
		assert.Equal(t, tests, res.Tests)
		small := res.Decisions
		came, _ := test(t.Context(), small)
		assert.True(t, came.Fails)
		assert.Equal(t, res.Minimal || len(small.Faults) <= maxFaults, res.Needed)
		if !res.Needed {
			assert.Equal(t, limit, res.Tests)
			ends[false]++
			continue
		}
		ends[true]++
		for i := range small.Faults {
			came, _ := test(t.Context(), withFaults(small, slices.Delete(indexes(small), i, i+1)))
			assert.False(t, came.Fails, "limit %d: without fault %d of %d", limit, i, len(small.Faults))
		}
		if res.Minimal {
			assert.Len(t, small.Faults, 1)
			assert.Greater(t, ends[true], 20)
			assert.Positive(t, ends[false])
			return
		}
	}
}

func indexes(d *sim.Decisions) []int {
	var out []int
	for i := range d.Faults {
		out = append(out, i)
	}
	return out
}

// On error, Run returns the smallest log so far. Errors from speculative concurrent tests are ignored.
func TestShrinkReturnsSmallestLogOnError(t *testing.T) {
	d := drawn(7, 5)
	tests := 0
	broken := errors.New("no more disk")
	res, err := Shrinker{Test: func(_ context.Context, c *sim.Decisions) (TestResult, error) {
		tests++
		if tests > 6 {
			return TestResult{}, broken
		}
		return TestResult{Fails: len(c.Faults) >= 3}, nil
	}}.Run(t.Context(), d)
	require.ErrorIs(t, err, broken)
	assert.ErrorContains(t, err, "shrink faults")
	assert.Less(t, len(res.Decisions.Faults), len(d.Faults))

	half := (len(d.Faults) + 1) / 2
	for _, jobs := range []int{1, 2, 3} {
		res, err = Shrinker{Jobs: jobs, Test: func(_ context.Context, c *sim.Decisions) (TestResult, error) {
			if slices.Equal(c.Faults, d.Faults[:half]) {
				return TestResult{}, broken
			}
			return TestResult{Fails: slices.Equal(c.Faults, d.Faults[half:])}, nil
		}}.Run(t.Context(), d)
		require.NoError(t, err, "%d jobs", jobs)
		assert.Equal(t, d.Faults[half:], res.Decisions.Faults)
	}
}

// If a log with fewer clients or operations passes, it is retried with other seeds, at both the original and the
// proportional rate.
func TestShrinkRetriesWithOtherSeeds(t *testing.T) {
	for name, fewer := range map[string]func(*sim.Decisions) []*sim.Decisions{
		"clients":    fewerClientsReseeded,
		"operations": fewerOperations,
	} {
		t.Run(name, func(t *testing.T) {
			d := drawn(3, 3)
			d.Plan.Workloads = []plan.Work{{Name: "cas", Clients: 4}}
			d.Plan.OpsPerSecond = 40
			d.Plan.BulkBytes = 0
			seeds := map[uint64]bool{}
			rates := map[int64]bool{}
			for _, c := range fewer(d) {
				seeds[c.Seed] = true
				rates[c.Plan.OpsPerSecond/int64(len(clients(c)))] = true
			}
			assert.Greater(t, len(seeds), 5)
			assert.Equal(t, map[string]map[int64]bool{
				"clients":    {10: true, 40: true, 40 / 3: true, 40 / 2: true},
				"operations": {5: true},
			}[name], rates)
		})
	}
}

// Individual operations are removed, and skips follow their client when other clients are removed.
func TestShrinkRemovesOperations(t *testing.T) {
	d := drawn(3, 3)
	d.Faults = nil
	d.Plan.Workloads = []plan.Work{{Name: "cas", Clients: 2}, {Name: "watch", Clients: 1}}
	test := func(_ context.Context, c *sim.Decisions) (TestResult, error) {
		o := TestResult{Operations: []int{40, 40, 40, 9}[4-len(clients(c))-1:]}
		watcher := len(clients(c)) - 1
		if watcher < 0 || c.Plan.Workloads[len(c.Plan.Workloads)-1].Name != "watch" {
			return o, nil
		}
		for _, n := range []int{3, 17, 18} {
			if omitted(c, watcher, n) {
				return o, nil
			}
		}
		o.Fails = true
		return o, nil
	}
	d.Plan.Skips = []plan.Skip{{Client: 0, From: 1, To: 2}, {Client: 2, From: 5, To: 7}}
	res, err := Shrinker{Test: test, Operations: []int{40, 40, 40, 9}}.Run(t.Context(), d)
	require.NoError(t, err)
	assert.Equal(t, []plan.Work{{Name: "watch", Clients: 1}}, res.Decisions.Plan.Workloads)
	assert.Equal(t,
		[]plan.Skip{{Client: 0, From: 0, To: 3}, {Client: 0, From: 4, To: 17}, {Client: 0, From: 19, To: 40}},
		res.Decisions.Plan.Skips)
	assert.NoError(t, readBack(res.Decisions))
}

// Goroutine delays and priorities are kept only if the failure requires them.
func TestShrinkSimplifiesSchedule(t *testing.T) {
	for name, c := range map[string]struct {
		fails                       func(d *sim.Decisions) bool
		delays, priorities, newSeed bool
	}{
		"neither": {fails: func(*sim.Decisions) bool { return true }},
		"late":    {fails: func(d *sim.Decisions) bool { return !d.Plan.NoDelays }, delays: true},
		"priorities": {
			fails:      func(d *sim.Decisions) bool { return d.Plan.Priorities.Steps > 0 },
			priorities: true,
		},
		"both": {
			fails:      func(d *sim.Decisions) bool { return !d.Plan.NoDelays && d.Plan.Priorities.Steps > 0 },
			delays:     true,
			priorities: true,
		},
		"either, or neither by luck": {
			fails:   func(d *sim.Decisions) bool { return !d.Plan.NoDelays || d.Plan.Priorities.Steps > 0 || d.Seed%4 == 1 },
			newSeed: true,
		},
		"late, and its seed, if ever": {
			fails:  func(d *sim.Decisions) bool { return !d.Plan.NoDelays && d.Seed == 3 },
			delays: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := drawn(3, 3)
			d.Plan.Workloads = []plan.Work{{Name: "cas", Clients: 1}}
			d.Plan.Priorities = plan.Priorities{Steps: 100, Points: 3}
			d.Faults = d.Faults[:2]
			test := func(_ context.Context, d *sim.Decisions) (TestResult, error) {
				return TestResult{Fails: len(d.Faults) == 2 && c.fails(d)}, readBack(d)
			}
			res, err := Shrinker{Test: test}.Run(t.Context(), d)
			require.NoError(t, err)
			small := res.Decisions
			assert.Equal(t, c.delays, !small.Plan.NoDelays)
			assert.Equal(t, c.priorities, small.Plan.Priorities != plan.Priorities{})
			assert.Equal(t, c.newSeed, small.Seed != d.Seed)
		})
	}
}

// A log keeps only the small limits and the special conditions that the failure needs.
func TestShrinkRemovesLimits(t *testing.T) {
	d := drawn(3, 3)
	one := limits.Value{Limit: "httpd.MaxPooled", Value: 64}
	other := limits.Value{Limit: "wal.scratchBytes", Value: 64}
	d.Plan.Limits = []limits.Value{one, {Limit: "kernel.sampledFirst", Value: 2}, other}
	d.Plan.WorkTakesTime = true
	d.Plan.ClientWindow = 900
	d.Plan.RoundNanos = 100e6
	res, err := Shrinker{Test: func(_ context.Context, c *sim.Decisions) (TestResult, error) {
		return TestResult{
			Fails: slices.Contains(c.Plan.Limits, one) && slices.Contains(c.Plan.Limits, other) && c.Plan.RoundNanos > 0,
		}, readBack(c)
	}}.Run(t.Context(), d)
	require.NoError(t, err)
	assert.Equal(t, []limits.Value{one, other}, res.Decisions.Plan.Limits)
	assert.False(t, res.Decisions.Plan.WorkTakesTime)
	assert.Zero(t, res.Decisions.Plan.ClientWindow)
}

// Unneeded upgrades are removed. If none is needed all members have one version.
func TestShrinkRemovesUpgrades(t *testing.T) {
	d := drawn(3, 5)
	d.Before = "before"
	d.Plan.Upgrades = []int64{5e9, plan.Never, 6e9, 0, 7e9}
	need := func(fails func(c *sim.Decisions) bool) *sim.Decisions {
		res, err := Shrinker{Test: func(_ context.Context, c *sim.Decisions) (TestResult, error) {
			require.NoError(t, readBack(c))
			return TestResult{Fails: fails(c)}, nil
		}}.Run(t.Context(), d)
		require.NoError(t, err)
		return res.Decisions
	}
	small := need(func(*sim.Decisions) bool { return true })
	assert.Empty(t, small.Plan.Upgrades)
	assert.Empty(t, small.Before)
	small = need(func(c *sim.Decisions) bool {
		return len(c.Plan.Upgrades) > 2 && c.Plan.Upgrades[2] > 0 && c.Plan.Upgrades[1] == plan.Never
	})
	assert.Equal(t, []int64{0, plan.Never, 6e9}, small.Plan.Upgrades)
	assert.Equal(t, "before", small.Before)
	assert.Greater(t, small.Plan.QuietAtNanos, int64(6e9))
	assert.Equal(t, []int64{5e9, plan.Never, 6e9, 0, 7e9}, d.Plan.Upgrades, "the log given stays as it is")
}

// Progress is reported. Individual operations are removed last, and then all passes are repeated.
func TestShrinkReportsProgress(t *testing.T) {
	var reported []string
	need := needs(nil, "cas", 1)
	d := drawn(3, 5)
	d.Plan.Workloads = []plan.Work{{Name: "cas", Clients: 2}}
	d.Plan.Limits = nil
	d.Plan.WorkTakesTime = true
	d.Plan.LongestValues = false
	d.Plan.ClientWindow = 0
	d.Plan.RoundNanos = 0
	_, err := Shrinker{
		Operations: []int{4, 4, 9},
		Test: func(ctx context.Context, c *sim.Decisions) (TestResult, error) {
			o, err := need(ctx, c)
			// The length of values and the rate of operations matter until the last operation is
			// removed.
			o.Fails = o.Fails && (omitted(c, 0, 3) || c.Plan.BulkBytes == d.Plan.BulkBytes && !omitted(c, 0, 1))
			// One fault is required until the run has been shortened.
			o.Fails = o.Fails && (len(c.Faults) > 0 || c.Plan.EndNanos < d.Plan.EndNanos)
			o.Operations = []int{4, 4, 9}
			return o, err
		},
		OnProgress: func(p Progress) {
			reported = append(reported, p.What)
			if p.What == "individual operations" {
				assert.Empty(t, p.Smallest.Faults)
			}
		},
	}.Run(t.Context(), d)
	require.NoError(t, err)
	reported = slices.Compact(reported)
	first := slices.Index(reported, "individual operations")
	round := []string{"faults", "special conditions", "scheduling options", "clients", "operations", "members", "time"}
	assert.Equal(t, round, reported[:len(round)])
	assert.NotContains(t, reported[len(round):first], "members", "all was taken")
	assert.Contains(t, reported[first:], "operations", "it goes round again")
}

// readBack returns an error if a log cannot be read and played.
func readBack(d *sim.Decisions) error {
	var b bytes.Buffer
	if err := d.Write(&b); err != nil {
		return err
	}
	_, err := sim.ReadDecisions(&b)
	return err
}
