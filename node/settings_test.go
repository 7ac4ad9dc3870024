package node_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/health"

	"github.com/stretchr/testify/require"
)

// restartWith changes the configuration of a node, and waits until every member reports the result.
func restartWith(n *clustertest.Node, change func(*node.Config)) {
	n.Stop()
	change(&n.Config)
	n.Start()
	n.WaitReady()
	time.Sleep(5 * time.Second)
}

func putBytes(t *testing.T, n *clustertest.Node, key string, bytes int) error {
	n.Member().AwaitReady(t.Context())
	_, err := n.Member().V3(node.Embedder()).Do(t.Context(), &mvcc.Put{Key: key, Value: strings.Repeat("v", bytes)}, false)
	return err
}

func TestOneMembersFlagIsReportedAndDoesNotLast(t *testing.T) {
	for flag, mistake := range map[string]func(*node.Config){
		"auto-compaction-retention (n1: 1 s, n2: the default, n3: the default)": func(cfg *node.Config) {
			cfg.Retention = kernel.Retention{Time: clustertime.Second}
		},
		"quota-backend-bytes (n1: 1024, n2: 2147483648, n3: 2147483648)": func(cfg *node.Config) { cfg.QuotaBytes = 1024 },
		"history-events (n1: 1, n2: 1000, n3: 1000)":                     func(cfg *node.Config) { cfg.HistoryEvents = 1 },
		"dead-server-after (n1: 1s, n2: never, n3: never)":               func(cfg *node.Config) { cfg.DeadServerAfter = time.Second },
	} {
		bubble.Test(t, func(t *testing.T) {
			c := clustertest.Start(t, clustertest.Config{Members: 3})
			n1, n2 := c.Nodes[0], c.Nodes[1]
			original, settings := n1.Config, n2.Member().Applied().Settings
			for size := range 3 {
				require.NoError(t, putBytes(t, n2, "k", size))
			}

			restartWith(n1, mistake)
			require.Equal(t, settings, n2.Member().Applied().Settings)
			require.Zero(t, n2.Member().Applied().V3.Keys.History().Compacted)
			report := n2.Health()
			require.Equal(t, health.Degraded, report.State)
			require.Contains(t, report.Message(), "the members disagree on --"+flag)

			restartWith(n1, func(cfg *node.Config) { *cfg = original })
			require.Equal(t, health.Healthy, n2.Health().State)
		})
	}
}

func TestSmallMemberIsReportedAndOthersContinue(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Members: 3})
		n1, n2 := c.Nodes[0], c.Nodes[1]
		for i := range 3 {
			require.NoError(t, putBytes(t, n2, strconv.Itoa(i), 1000))
		}
		n1.Config.QuotaBytes = kernel.DefaultQuotaBytes                           // as on the members without a capacity
		restartWith(n1, func(cfg *node.Config) { cfg.Capacity.Memory = 3 << 10 }) // doubled at the cluster's feature level
		report := n2.Health()
		require.Equal(t, health.Healthy, report.State)
		require.Contains(t, report.Message(), "member n1 has enough memory for only 6KiB")

		require.NoError(t, putBytes(t, n2, "more", 5000))
		n1.Stop()
		time.Sleep(time.Second)
		require.Contains(t, new(n2.Health()).Message(), "member n1 is too small and may crash")
		n1.Start()
		n1.WaitReady()

		restartWith(n2, func(cfg *node.Config) { cfg.Capacity.Disk = 7 << 10 })
		require.Error(t, putBytes(t, n2, "too much", 1000))
		require.Contains(t, new(n2.Health()).Message(), "increase the memory of member n1 and the disk size of member n2")

		// The first write after a restart already has the new quota.
		n1.Stop()
		n1.Config.Capacity.Memory = 1 << 20
		n1.Start()
		require.NoError(t, putBytes(t, n1, "too much", 1000))
	})
}
