package jepsen_test

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/node/bubble"
)

// withMember returns an Env for misbehaving clients of a real member, and a function that checks and returns their
// history.
func withMember(t *testing.T) (env jepsen.Env, history func() jepsen.History) {
	network, endpoint := member(t)
	start := time.Now()
	out := new(bytes.Buffer)
	env = jepsen.Env{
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
		Now:          func() int64 { return int64(time.Since(start)) },
		Recorder:     jepsen.NewRecorder(out),
	}
	t.Cleanup(env.Unread.Close)
	return env, func() jepsen.History {
		h, err := jepsen.ReadHistory(out)
		require.NoError(t, err)
		for _, c := range jepsen.Checkers() {
			res := c.Check(&jepsen.Run{History: h, Complete: true}, jepsen.Limits{})
			assert.NotEqual(t, jepsen.Illegal, res.Verdict, "%s: %+v", c.Name, res.Findings)
		}
		return h
	}
}

// Misbehaving clients still observe correct results.
func TestMisbehavingClientsSeeCorrectResults(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		env, history := withMember(t)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		require.NoError(t, jepsen.RunWorkload(ctx, "mixed", env))
		h := history()
		assert.True(t, slices.ContainsFunc(h, func(o jepsen.Operation) bool { return o.Behavior != "" }))
		assert.True(t, slices.ContainsFunc(h, func(o jepsen.Operation) bool { return o.Process >= jepsen.ProcessStride }))
	})
}

// An unread stream does not prevent another stream from receiving all events.
func TestStalledReaderDoesNotBlockOtherStreams(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		env, history := withMember(t)
		env.WatchTimeout = time.Minute
		env.Longest = true
		require.NoError(t, jepsen.RunStalledReaders(t.Context(), env))
		h := history()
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
	})
}
