package etcdv2_test

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/jepsen/suite"
	"holdfast/transport/transporttest"
)

// With Env.Round, all clients start their steps at the same times.
func TestWorkloadClientsStartEachRoundTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		start := time.Now()
		require.NoError(t, suite.RunWorkload(t.Context(), "register", jepsen.Env{
			Clients:    3,
			Operations: 20,
			Endpoints:  []string{"http://a:1"},
			Pause:      300 * time.Millisecond,
			Round:      100 * time.Millisecond,
			Dial:       transporttest.NewMemory().Host("c").Dial,
			Now:        func() int64 { return int64(time.Since(start)) },
			Recorder:   jepsen.NewRecorder(&out),
		}))
		h, err := jepsen.ReadHistory(&out)
		require.NoError(t, err)
		require.Len(t, h, 60)
		for i := range h {
			assert.Zero(t, h[i].Call%int64(100*time.Millisecond), "%v", time.Duration(h[i].Call))
		}
	})
}
