//go:build gate

package tutorial

import (
	"fmt"
	"testing"
	"time"

	"holdfast/sim/build"
	"holdfast/sim/engine"

	"github.com/stretchr/testify/require"
)

// checker verifies that all replicas have the same counter at each log index.
type checker struct {
	counters   map[int]int // by log index
	divergence string      // the first mismatch
}

func (c *checker) observe(m *engine.Machine, line string) {
	var index, counter int
	if _, err := fmt.Sscanf(line, "index %d: counter %d", &index, &counter); err != nil {
		return // one of raft's log messages
	}
	if other, ok := c.counters[index]; ok && other != counter && !c.diverged() {
		c.divergence = fmt.Sprintf("at index %d, the counter is %d on %s, but %d on another replica",
			index, counter, m.Name, other)
	}
	c.counters[index] = counter
}

func (c *checker) diverged() bool { return c.divergence != "" }

const second = int64(time.Second)

// simulate runs three servers and a client, and applies fault to each server in turn.
func simulate(t *testing.T, runtime *engine.Runtime, seed engine.Seed, fault func(*engine.Machine)) (divergence string, hash uint64) {
	check := checker{counters: map[int]int{}}
	world := engine.NewWorld(t.Context(), engine.Config{
		Runtime:         runtime,
		Seed:            seed,
		LatencyMaxNanos: int64(5 * time.Millisecond),
		Output:          check.observe,
	})
	defer world.Close()

	hosts := []string{"a", "b", "c"}
	for i, host := range hosts {
		server := world.Add(&engine.Machine{Name: host, Args: append([]string{host}, hosts...)})
		server.Start(nil)
		world.At(int64(i+1)*5*second, func() { fault(server) })
	}
	world.Add(&engine.Machine{Name: "client", Module: 1, Args: hosts}).Start(nil)

	require.NoError(t, world.Run(25*second, check.diverged))
	require.NotEmpty(t, check.counters, "no request was applied")
	return check.divergence, world.Hash()
}

func freeze(m *engine.Machine) { m.Freeze(4 * second) }
func noFault(*engine.Machine)  {}

func TestFreezeMakesReplicasDiverge(t *testing.T) {
	ctx := t.Context()
	server, err := build.Program(ctx, "./server")
	require.NoError(t, err)
	client, err := build.Program(ctx, "./client")
	require.NoError(t, err)
	runtime, err := engine.NewRuntime(ctx, "", server, client) // modules 0 and 1
	require.NoError(t, err)
	defer runtime.Close(ctx)

	for seed := range engine.Seed(200) {
		divergence, hash := simulate(t, runtime, seed, freeze)
		if divergence == "" {
			continue
		}
		t.Logf("seed %d: %s", seed, divergence)

		_, replayed := simulate(t, runtime, seed, freeze)
		require.Equal(t, hash, replayed, "the same seed must repeat the run")

		control, _ := simulate(t, runtime, seed, noFault)
		require.Empty(t, control, "the replicas must agree without the fault")
		return
	}
	t.Fatal("no seed made the replicas diverge")
}
