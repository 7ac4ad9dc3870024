package health

import (
	"holdfast/node/internal/timing"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReportDescribesFailedAndLaggingMembers(t *testing.T) {
	for _, tt := range []struct {
		peer  timing.PeerState
		state MemberState
		cause string
	}{
		{peer: timing.PeerState{Silence: time.Second}, state: MemberAlive},
		{peer: timing.PeerState{Failed: true, Silence: 42 * time.Second}, state: MemberFailed, cause: "has not responded for 42 s"},
		{peer: timing.PeerState{Failed: true, Silence: 17 * time.Minute}, state: MemberFailed, cause: "has not responded for 17 min"},
		{peer: timing.PeerState{Failed: true, Silence: 50 * time.Hour}, state: MemberFailed, cause: "has not responded for 50 h"},
		{peer: timing.PeerState{Lagging: true, Lag: 7 * time.Second}, state: MemberLagging, cause: "is reachable but lagging by 7 s"},
	} {
		m := Member{Name: "n3", Addr: "10.0.0.13:2380"}
		require.Equal(t, tt.cause, strings.TrimPrefix(m.updateState(tt.peer), "member n3 (10.0.0.13) "))
		require.Equal(t, tt.state, m.State)
	}
}
