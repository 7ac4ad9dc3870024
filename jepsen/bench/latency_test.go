//go:build gate

package bench

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// A write cannot be faster than its delays allow. These lower bounds also hold on a busy machine.
func TestEnvironmentDelaysWrites(t *testing.T) {
	const delay = 50 * time.Millisecond
	for name, c := range map[string]struct {
		environment
		member int // receives the write
		want   time.Duration
	}{
		"sync":       {environment: environment{members: 1, delays: delays{sync: delay}}, want: delay},
		"round trip": {environment: environment{members: 2, delays: delays{roundTrip: delay}}, want: delay},
		// One round trip is on a connection that the outlier has opened, and the other on one of the leader's.
		"outlier": {environment: environment{members: 2, outlier: delays{roundTrip: delay}}, member: 1, want: 2 * delay},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &runner{Config: smallConfig(t, holdfast(t), process.Program{}, "")}
			defer func() { assert.NoError(t, r.stop()) }()
			s, err := c.start(t.Context(), r, r.Program, 1)
			require.NoError(t, err)
			l := smallLoad(Put)
			l.Clients = 1
			l.Warmup = l.Slice
			slices, _, err := measureOne(t, l, newGenerator(s.targets[c.member]))
			require.NoError(t, err)
			assert.GreaterOrEqual(t, slices[0].p50, milliseconds(c.want))
		})
	}
}
