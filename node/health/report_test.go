package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A responding member can still be lagging. Progress is unknown right after a leader change.
func TestCheckMember(t *testing.T) {
	const timeout = 500 * time.Millisecond
	for _, tt := range []struct {
		unresponsive, lag time.Duration
		state             MemberState
		cause             string
	}{
		{0, 0, MemberAlive, ""},
		{999 * time.Millisecond, lagThreshold - 1, MemberAlive, ""},
		{time.Second, 0, MemberFailed, "member n3 (10.0.0.13) has not responded for 1 s"},
		{42 * time.Second, time.Hour, MemberFailed, "member n3 (10.0.0.13) has not responded for 42 s"},
		{17 * time.Minute, 0, MemberFailed, "member n3 (10.0.0.13) has not responded for 17 min"},
		{50 * time.Hour, 0, MemberFailed, "member n3 (10.0.0.13) has not responded for 50 h"},
		{0, 7 * time.Second, MemberLagging, "member n3 (10.0.0.13) is reachable but lagging by 7 s"},
	} {
		m := Member{Name: "n3", Addr: "10.0.0.13:2380"}
		require.Equal(t, tt.cause, m.check(tt.unresponsive, tt.lag, timeout))
		require.Equal(t, tt.state, m.State)
	}
}
