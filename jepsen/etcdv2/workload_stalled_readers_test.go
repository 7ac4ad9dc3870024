package etcdv2_test

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/suite"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// runOnMember runs misbehaving clients against a real member in a synctest bubble, and checks and returns their history.
func runOnMember(t *testing.T, run func(context.Context, jepsen.Env) error) jepsen.History {
	var out bytes.Buffer
	bubble.Test(t, func(t *testing.T) {
		network, endpoint := member(t)
		env := jepsen.Env{
			Clients:      6,
			Process:      10,
			Ring:         ring,
			Endpoints:    []string{endpoint},
			Seed:         1,
			Unread:       new(jepsen.UnreadConns),
			Pause:        5 * time.Millisecond,
			WatchTimeout: 200 * time.Millisecond,
			Timeout:      10 * time.Second,
			Dial:         network.Host("c").Dial,
			Now:          bubble.Clock(),
			Recorder:     jepsen.NewRecorder(&out),
		}
		defer env.Unread.Close()
		require.NoError(t, run(t.Context(), env))
	})
	h, err := jepsen.ReadHistory(&out)
	require.NoError(t, err)
	for _, c := range suite.Checkers() { // outside of the bubble, because their limits need a real clock
		res := c.Check(&jepsen.Run{History: h, Complete: true}, jepsen.Limits{})
		assert.NotEqual(t, jepsen.Illegal, res.Verdict, "%s: %+v", c.Name, res.Findings)
	}
	return h
}

// Misbehaving clients still observe correct results.
func TestMisbehavingClientsSeeCorrectResults(t *testing.T) {
	h := runOnMember(t, func(ctx context.Context, env jepsen.Env) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		return suite.RunWorkload(ctx, "mixed", env)
	})
	assert.True(t, slices.ContainsFunc(h, func(o jepsen.Operation) bool { return o.Behavior != "" }))
	assert.True(t, slices.ContainsFunc(h, func(o jepsen.Operation) bool { return o.Process >= jepsen.ProcessStride }))
}

// An unread stream does not prevent another stream from receiving all events.
func TestStalledReaderDoesNotBlockOtherStreams(t *testing.T) {
	h := runOnMember(t, func(ctx context.Context, env jepsen.Env) error {
		env.WatchTimeout = time.Minute
		env.Longest = true
		return etcdv2.RunStalledReaders(ctx, env)
	})
	changes := 0
	for i := range h {
		if h[i].Op == jepsen.Write && h[i].Key == "/final/1" && h[i].Outcome == jepsen.OK {
			changes++
		}
	}
	i := slices.IndexFunc(h, func(o jepsen.Operation) bool { return o.Op == jepsen.Stream && o.Behavior == "" })
	require.GreaterOrEqual(t, i, 0)
	assert.Len(t, h[i].Events, changes-1, "the stream starts after the first write")
	assert.Greater(t, changes, 1)
}
