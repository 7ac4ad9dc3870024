package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/bootstrap"
	"holdfast/node/internal/datadir"

	"github.com/stretchr/testify/require"
)

func TestRestoreQuotaCountsKeysButNotHistory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const valueBytes = 10_000
		m := clustertest.Start(t, clustertest.Config{}).Nodes[0].Member()
		putAndRestore := func(keys ...string) error {
			require.NoError(t, m.SetQuota(t.Context(), node.Embedder(), 100*valueBytes))
			for i, key := range keys {
				put := &mvcc.Put{Key: key, Value: strings.Repeat(strconv.Itoa(i), valueBytes)}
				_, err := m.V3(node.Embedder()).Do(t.Context(), put, false /* serializable */)
				require.NoError(t, err)
			}
			snapshot, err := m.Snapshot(node.Embedder(), 0)
			require.NoError(t, err)
			defer snapshot.Close()
			var archive bytes.Buffer
			require.NoError(t, snapshot.WriteArchive(&archive))
			require.NoError(t, m.SetQuota(t.Context(), node.Embedder(), 2*valueBytes))
			restore, err := m.BeginRestore(node.Embedder())
			require.NoError(t, err)
			defer restore.Close()
			return restore.Run(t.Context(), &archive)
		}
		require.NoError(t, putAndRestore("a", "a", "a", "a"))
		require.ErrorContains(t, putAndRestore("b", "c"), "the restored data is larger than the quota")
	})
}

func TestRestoreThatDoesNotFitInMemoryIsRejectedInAdvance(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const valueBytes = 100_000
		c := clustertest.New(t, clustertest.Config{})
		c.Nodes[0].Config.Capacity = kernel.Capacity{Memory: 5 * valueBytes, Disk: kernel.MaxQuotaBytes}
		c.Start()
		m := c.Nodes[0].Member()
		require.EqualValues(t, 10*valueBytes, m.Usage().Quota, "a new cluster starts with the whole quota")
		do := func(op mvcc.Op) {
			_, err := m.V3(node.Embedder()).Do(t.Context(), op, false /* serializable */)
			require.NoError(t, err)
		}
		for i := range 8 {
			do(&mvcc.Put{Key: strconv.Itoa(i), Value: strings.Repeat("v", valueBytes)})
		}
		snapshot, err := m.Snapshot(node.Embedder(), 0)
		require.NoError(t, err)
		defer snapshot.Close()
		var archive bytes.Buffer
		require.NoError(t, snapshot.WriteArchive(&archive))
		restore, err := m.BeginRestore(node.Embedder())
		require.NoError(t, err)
		defer restore.Close()

		before := m.Applied().AppliedIndex
		err = restore.Run(t.Context(), bytes.NewReader(archive.Bytes()))
		require.ErrorContains(t, err, "give each member 128 MiB of memory, delete 588 KiB of keys first")
		require.Equal(t, node.Rejected, node.OutcomeOf(err))
		require.Equal(t, before, m.Applied().AppliedIndex)

		do(&mvcc.Delete{Span: mvcc.Span{Key: "0", End: "7"}})
		require.NoError(t, restore.Run(t.Context(), &archive))
		require.Equal(t, 8, m.Applied().V3.Keys.Len())
	})
}

// The process crashed after it had restored the archive, but before it had recorded that the recovery was finished.
func TestFinishedRecoveryIsNotRepeatedBeforeLogIsReplayed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Members: 3})
		n := c.Leader()
		snapshot, err := n.Member().Snapshot(node.Embedder(), 0)
		require.NoError(t, err)
		var archive bytes.Buffer
		require.NoError(t, snapshot.WriteArchive(&archive))
		require.NoError(t, snapshot.Close())
		path := filepath.Join(t.TempDir(), "saved.snap")
		require.NoError(t, os.WriteFile(path, archive.Bytes(), 0o600))
		_, err = n.Member().V3(node.Embedder()).Do(t.Context(), &mvcc.Put{Key: "later"}, false /* serializable */)
		require.NoError(t, err)
		// This entry marks the recovery as finished. After the restart, it is not applied until there is a leader.
		enableAuth(t, c)
		usage := n.Member().Usage()
		n.Stop()
		require.NoError(t, datadir.New(n.Config.DataDir).SetUnfinished(bootstrap.RecoverCluster+" "+path))

		c.Isolate(n)
		n.Start()
		parse := func() (*bootstrap.Request, []bootstrap.Warning, *bootstrap.Problem) {
			return &bootstrap.Request{RecoveryFilename: path}, nil, nil
		}
		require.NoError(t, n.Bootstrap().Start(bootstrap.RecoverCluster, parse))
		c.Network.HealAll()
		time.Sleep(time.Minute)
		require.Equal(t, bootstrap.Completed, n.Bootstrap().Status().State)
		require.Equal(t, usage, n.Member().Usage())
	})
}
