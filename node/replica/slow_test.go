package replica

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/node/logs"
	"holdfast/node/members"
)

func TestSlowOperationsAreLoggedOnce(t *testing.T) {
	var out strings.Builder
	r := &Replica{
		cfg:      Config{Log: logs.New(logs.Options{Output: &out, NoTime: true})},
		counters: newCounters(),
		state:    newState(nil),
	}
	for _, took := range []time.Duration{SlowThreshold - 1, 190 * time.Millisecond, time.Second} {
		r.observeSync(took)
		r.observeAppend(members.ServerID(2), "10.0.0.2:2380", took)
	}
	require.Equal(t, "[INFO]  slow fsync: writing the log took 190ms; the disk may be overloaded\n"+
		"[INFO]  slow replication to member 2 (10.0.0.2): a round trip took 190ms; check that member's disk, CPU and network\n", out.String())
}
