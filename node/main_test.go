package node_test

import (
	"testing"

	"holdfast/internal/clustertest"
	"holdfast/node"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

// startNode starts a single-member cluster, and waits until it serves requests.
func startNode(t *testing.T) *node.Node {
	t.Helper()
	return clustertest.Start(t, clustertest.Config{}).Nodes[0].Node
}
