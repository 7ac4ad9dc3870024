package clustertest_test

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/internal/clustertest/apis"
	"holdfast/jepsen"
	"holdfast/jepsen/etcdv3"
	"holdfast/jepsen/suite"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

// Clients of both APIs use all three members while one leader after another is cut off. Porcupine must find a
// linearization of their history.
func TestClusterIsLinearizableUnderPartitions(t *testing.T) {
	var run *jepsen.Run
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Members: 3, NewServer: apis.All})
		run = record(t, c, func() {
			for range 3 {
				time.Sleep(2 * time.Second)
				old := c.Leader()
				c.Isolate(old)
				time.Sleep(5 * time.Second)
				require.NotSame(t, old, c.Leader())
				c.Network.HealAll()
			}
		})
	})

	checkers := suite.Checkers()
	v2 := checkers[slices.IndexFunc(checkers, func(c jepsen.Checker) bool { return c.Name == "linearizable" })]
	checked := map[string]int{}
	for _, result := range append(suite.CheckV3(run, jepsen.Limits{}), v2.Check(run, jepsen.Limits{})) {
		assert.Equal(t, jepsen.Legal, result.Verdict, "%s: %v", result.Checker, result.Findings)
		checked[result.Checker] = result.Operations
	}
	t.Log("operations checked:", checked)
	assert.Positive(t, checked[v2.Name])
	assert.Positive(t, checked[etcdv3.TxnChecker])
}

// record runs clients until faults returns, and then reads the final state.
func record(t *testing.T, c *clustertest.Cluster, faults func()) *jepsen.Run {
	var recorded bytes.Buffer
	env := jepsen.Env{
		Clients:  3,
		Seed:     1,
		Pause:    200 * time.Millisecond,
		Timeout:  time.Second,
		Dial:     c.Dial,
		Now:      bubble.Clock(),
		Recorder: jepsen.NewRecorder(&recorded),
	}
	for _, n := range c.Nodes {
		env.Endpoints = append(env.Endpoints, n.Endpoint())
	}

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var clients sync.WaitGroup
	workloads := []string{"register", etcdv3.KVWorkload}
	for _, name := range workloads {
		own := env
		clients.Go(func() { assert.NoError(t, suite.RunWorkload(ctx, name, own)) })
		env.Process += env.Clients
	}
	faults()
	stop()
	clients.Wait()
	require.NoError(t, suite.ReadBack(t.Context(), workloads, env))

	history, err := jepsen.ReadHistory(&recorded)
	require.NoError(t, err)
	run := &jepsen.Run{Complete: true, QuietAt: env.Now(), End: env.Now()}
	run.History, run.Management, run.V3 = history.Split()
	return run
}
