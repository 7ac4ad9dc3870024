package timing

import (
	"testing"
	"time"

	"holdfast/node/internal/members"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRepeatedPausesAreReported(t *testing.T) {
	const pause = 700 * time.Millisecond
	noLinks := func() Links { return Links{} }
	m := NewMonitor(Config{ElectionTimeout: DefaultElectionTimeout, Links: noLinks}, startingRaft{})
	for i := 4; i > 0; i-- {
		end := time.Now().Add(-time.Duration(i) * time.Second)
		m.cpu.Observe(end.Add(-pause), end)
	}
	m.Update()
	require.Len(t, m.Warnings(), 1)
	assert.Contains(t, m.Warnings()[0],
		"short of CPU time: it is repeatedly paused for 700ms, so the election timeout has grown to 3.5s")
}

// startingRaft is a raft instance that has not started yet.
type startingRaft struct{}

func (startingRaft) Voters() []members.Peer { return nil }
func (startingRaft) UpdateTimeouts()        {}
