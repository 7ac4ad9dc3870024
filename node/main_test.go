package node_test

import (
	"testing"

	"holdfast/internal/clustertest"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/auth"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

// startNode starts a single-member cluster, and waits until it serves requests.
func startNode(t *testing.T) *node.Node {
	t.Helper()
	return clustertest.Start(t, clustertest.Config{}).Nodes[0].Node
}

func changeAccess(t *testing.T, c *clustertest.Cluster, change auth.Change) {
	t.Helper()
	_, _, err := c.Leader().Member().ChangeAccess(t.Context(), node.Embedder(), change)
	require.NoError(t, err)
}

// enableAuth enables authentication with two users: root, and ann, who has no role.
func enableAuth(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	hash, err := c.Leader().Member().HashPassword(node.Embedder(), "secret")
	require.NoError(t, err)
	changeAccess(t, c, func(a *access.Access) (*access.Access, error) {
		a = a.WithUser(access.User{Name: "ann", Password: hash})
		return a.WithUser(access.User{Name: access.RootName, Password: hash, Roles: []string{access.RootName}}), nil
	})
	changeAccess(t, c, auth.SetEnabled(true))
}
