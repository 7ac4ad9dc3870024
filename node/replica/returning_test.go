package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/node/internal/bubble"
)

// A restarted member serves clients and acknowledges writes immediately, regardless of how long it was down.
func TestReturningMemberTakesPartAtOnce(t *testing.T) {
	for _, row := range []struct {
		name string
		away time.Duration
		tune func(*Config)
	}{
		{"for a moment", time.Second, nil},
		{"for long", 75 * time.Second, nil},
		{"needs a snapshot", 75 * time.Second, func(c *Config) {
			c.SnapshotEntries = 20
			c.TrailingBytes = 1
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, row.tune)
				lead := c.leader()
				away := (lead + 1) % 3
				other := (lead + 2) % 3
				c.stop(away)
				time.Sleep(row.away / 2)
				for range 50 {
					c.put(c.live[lead], "/k", "v")
				}
				time.Sleep(row.away / 2)
				term := c.live[lead].currentRaft().CurrentTerm()

				c.start(away)
				began := time.Now()
				c.eventually("serves", func() bool {
					v, err := c.live[away].Local()
					return err == nil && value(v, "/k") == "v"
				})
				require.Less(t, time.Since(began), 50*time.Millisecond)
				c.stop(other)
				c.put(c.live[lead], "/needed", "v")
				require.Less(t, time.Since(began), 50*time.Millisecond)
				require.Equal(t, term, c.live[lead].currentRaft().CurrentTerm(), "nobody stood for election")
			})
		})
	}
}

// Followers apply a single write as soon as it is acknowledged, not with raft's next request.
func TestFollowersSeeASingleWriteAtOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		for i := range 20 {
			time.Sleep(time.Duration(i%7) * 17 * time.Millisecond) // vary the timing relative to raft's requests
			at := c.put(c.live[(lead+i)%3], "/k", "v").LogIndex
			began := time.Now()
			for _, r := range c.live {
				c.eventually("seen", func() bool { return r.state.appliedIndex.Load() >= uint64(at) })
			}
			require.Less(t, time.Since(began), 10*time.Millisecond)
		}
	})
}
