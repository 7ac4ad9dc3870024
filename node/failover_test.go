package node_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/wal/durable"

	"github.com/stretchr/testify/require"
)

// If the disk of the leader hangs, the others elect a new leader and commit writes while it still hangs. Afterward, the old
// leader catches up.
func TestHungLeaderIsReplaced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var hungDir atomic.Pointer[string]
		hang, resume := context.WithCancel(t.Context())
		defer resume()
		original := durable.Do
		t.Cleanup(func() { durable.Do = original })
		durable.Do = func(op, path string, do func() error) error {
			if dir := hungDir.Load(); dir != nil && op == "sync" && strings.HasPrefix(path, *dir) {
				<-hang.Done()
			}
			return original(op, path, do)
		}
		put := func(n *clustertest.Node, key string) error {
			_, err := n.Member().Write(t.Context(), node.Embedder(), &kernel.KeyCommand{Op: kernel.OpSet, Path: key}, false)
			return err
		}

		c := clustertest.Start(t, clustertest.Config{Members: 3})
		old := c.Leader()
		other := c.Nodes[(slices.Index(c.Nodes, old)+1)%3]
		hungDir.Store(&old.Config.DataDir)
		require.Error(t, put(old, "/unsynced"))
		require.Eventually(t, func() bool { return put(other, "/during") == nil }, 30*time.Second, time.Second)

		resume()
		require.NotSame(t, old, c.Leader())
		_, err := old.Member().Get(t.Context(), node.Embedder(), node.Query{Path: "/during"}, true)
		require.NoError(t, err)
	})
}
