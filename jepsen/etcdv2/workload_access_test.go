package etcdv2_test

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/suite"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Against a real member, the visitor is both allowed and denied, an unknown user is always denied, and the clients of
// other workloads are never denied. The final state can be read back.
func TestAccessWorkloadProducesAllowedAndDeniedRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		// Whether the visitor sends a request while it has a permission depends on how the clients interleave.
		for seed := uint64(2); runAccessWorkload(t, seed)["visitor"] == 0; seed++ {
			require.Less(t, seed, uint64(10), "the visitor is never allowed")
		}
	})
}

// runAccessWorkload runs and checks the workload on a new member, and returns the number of allowed requests by user.
func runAccessWorkload(t *testing.T, seed uint64) map[string]int {
	network, endpoint := member(t)
	var out bytes.Buffer
	env := jepsen.Env{
		Clients:      3,
		Operations:   60,
		Endpoints:    []string{endpoint},
		Seed:         seed,
		Users:        true,
		Ring:         ring,
		Pause:        2 * time.Millisecond,
		WatchTimeout: 50 * time.Millisecond,
		Timeout:      10 * time.Second,
		Dial:         network.Host("c").Dial,
		Now:          bubble.Clock(),
		Recorder:     jepsen.NewRecorder(&out),
	}
	first := env
	// Create the users before the other clients start.
	first.Clients = 1
	first.Process = 7
	first.Operations = 1
	require.NoError(t, suite.RunWorkload(t.Context(), etcdv2.AccessWorkload, first))
	other := env
	other.Process = 3
	var wg sync.WaitGroup
	wg.Go(func() { assert.NoError(t, suite.RunWorkload(t.Context(), "mixed", other)) })
	require.NoError(t, suite.RunWorkload(t.Context(), etcdv2.AccessWorkload, env))
	wg.Wait()
	env.Process = 6
	require.NoError(t, suite.ReadBack(context.Background(), []string{etcdv2.AccessWorkload, "mixed"}, env))

	h, err := jepsen.ReadHistory(&out)
	require.NoError(t, err)
	keys, changes, _ := h.Split()
	refused := map[string]int{}
	allowed := map[string]int{}
	for i := range keys {
		switch o := &keys[i]; {
		case o.Op.Manages(): // intruders request snapshots with all credentials
		case o.ErrorCode == 110:
			refused[o.User]++
		case o.Outcome == jepsen.OK:
			allowed[o.User]++
		}
	}
	done := map[jepsen.Kind]int{}
	for i := range changes {
		if changes[i].Outcome == jepsen.OK {
			done[changes[i].Op]++
		}
	}
	t.Log("refused", refused, "allowed", allowed, "changes", done)
	assert.Positive(t, refused["visitor"])
	assert.Positive(t, refused["absent"])
	assert.Zero(t, refused["worker"])
	assert.Greater(t, done[jepsen.PutAccess], 20)
	assert.Positive(t, done[jepsen.PostAccess])
	assert.Positive(t, done[jepsen.DeleteAccess])
	for _, c := range suite.Checkers() {
		res := c.Check(&jepsen.Run{History: keys, Management: changes, Complete: true}, jepsen.Limits{})
		assert.NotEqual(t, jepsen.Illegal, res.Verdict, "%s: %+v", c.Name, res.Findings)
	}
	return allowed
}
