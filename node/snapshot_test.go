package node_test

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/require"
)

func TestRestoreLimitCountsKeysButNotHistory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const valueBytes = 10_000
		c := clustertest.New(t, clustertest.Config{})
		c.Nodes[0].Config.MaxRestoreBytes = 2 * valueBytes
		c.Start()
		m := c.Nodes[0].Member()
		putAndRestore := func(keys ...string) error {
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
			restore, err := m.BeginRestore(node.Embedder())
			require.NoError(t, err)
			defer restore.Close()
			return restore.Run(t.Context(), &archive)
		}
		require.NoError(t, putAndRestore("a", "a", "a", "a"))
		require.ErrorIs(t, putAndRestore("b", "c"), node.ErrTooLarge)
	})
}
