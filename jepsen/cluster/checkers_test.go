package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/runtest"
	"holdfast/kernel"
)

const ms = int64(time.Millisecond)

// write commits an entry with one event, and waits for all members to apply it.
func write(b *runtest.Builder, value string) {
	b.Now += 10 * ms
	b.Entry(&kernel.KeyCommand{Op: kernel.OpSet, Path: "/a", Value: value})
	b.Now += 20 * ms
}

// findings returns the findings of one checker about a run.
func findings(t *testing.T, r *jepsen.Run, name string) []anomaly.Finding {
	i := slices.IndexFunc(Checkers(), func(c jepsen.Checker) bool { return c.Name == name })
	require.NotEqual(t, -1, i, "no checker %q", name)
	return Checkers()[i].Check(r, jepsen.Limits{}).Findings
}

func requireValid(t *testing.T, r *jepsen.Run) {
	for _, c := range Checkers() {
		require.Empty(t, c.Check(r, jepsen.Limits{}).Findings, c.Name)
	}
}

// corruption is a mutation that makes a valid run invalid.
type corruption struct {
	name     string
	describe func(*runtest.Builder)
	want     string // substring of the expected finding
}

// requireDetects checks that a checker accepts a valid run and detects each mutation of the run.
func requireDetects(t *testing.T, checker string, good func(*runtest.Builder), corruptions []corruption) {
	b := runtest.NewBuilder(t)
	good(b)
	requireValid(t, b.End())
	for _, c := range corruptions {
		t.Run(c.name, func(t *testing.T) {
			b := runtest.NewBuilder(t)
			good(b)
			c.describe(b)
			require.Contains(t, fmt.Sprint(findings(t, b.End(), checker)), c.want)
		})
	}
}
