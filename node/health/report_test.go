package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A responding member can still be lagging. Progress is unknown right after a leader change.
func TestHealthReportsReachableMemberAsLagging(t *testing.T) {
	const timeout = 500 * time.Millisecond
	for _, tt := range []struct {
		unresponsive, lag time.Duration
		state             MemberState
		cause             string
	}{
		{unresponsive: 0, state: MemberAlive},
		{unresponsive: 999 * time.Millisecond, lag: lagThreshold - 1, state: MemberAlive},
		{unresponsive: time.Second, state: MemberFailed, cause: "member n3 (10.0.0.13) has not responded for 1 s"},
		{unresponsive: 42 * time.Second, lag: time.Hour, state: MemberFailed, cause: "member n3 (10.0.0.13) has not responded for 42 s"},
		{unresponsive: 17 * time.Minute, state: MemberFailed, cause: "member n3 (10.0.0.13) has not responded for 17 min"},
		{unresponsive: 50 * time.Hour, state: MemberFailed, cause: "member n3 (10.0.0.13) has not responded for 50 h"},
		{unresponsive: 0, lag: 7 * time.Second, state: MemberLagging, cause: "member n3 (10.0.0.13) is reachable but lagging by 7 s"},
	} {
		m := Member{Name: "n3", Addr: "10.0.0.13:2380"}
		require.Equal(t, tt.cause, m.updateState(tt.unresponsive, tt.lag, timeout))
		require.Equal(t, tt.state, m.State)
	}
}
