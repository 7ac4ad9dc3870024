package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A member without a leader reads the member table from its snapshot and log.
func TestMembersAreReadFromDiskWithoutLeader(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		var members [4]*running
		run := func(change func(cfg *Config), which ...int) {
			for _, i := range which {
				cfg := c.staticConfig(i)
				change(&cfg)
				members[i] = start(t, cfg)
			}
		}
		end := func(which ...int) {
			for _, i := range which {
				members[i].closeOnce(t)
			}
		}
		known := func(url string) bool {
			list, version := members[1].Replica().Members()
			for _, m := range list {
				if m.ID == members[1].ID() {
					return version != "" && m.ClientURLs[0] == url
				}
			}
			return false
		}
		const second = "http://n1:9999"
		run(func(cfg *Config) {
			cfg.Replica.SnapshotBytes = 1
			cfg.Replica.SnapshotCheck = 10 * time.Millisecond
		}, 1, 2, 3)
		waitPublished(t, members[1], "n1", "n2", "n3")
		writeUntilSnapshot(t, members[1])
		end(1, 2, 3)
		run(func(cfg *Config) { cfg.ClientURLs = []string{second} }, 1)
		run(func(*Config) {}, 2, 3)
		eventually(t, "another address, in the log", func() bool { return members[1].Replica().Ready() && known(second) })
		end(1, 2, 3)

		run(func(*Config) {}, 1)
		require.True(t, known(second))
	})
}
