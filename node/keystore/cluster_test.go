package keystore_test

import (
	"testing"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/node/keystore"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	keystore.StartCluster = startCluster
	clustertest.Main(m)
}

// The first leader lists its bucket before it loads the initial data, and an optional credential may be absent.
func TestSecretIsNotFoundWhileClusterIsCreated(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := clustertest.New(t, clustertest.Config{Members: 3}).Nodes[0]
		n.Config.Secrets = keystore.New(keystore.KeyFile(n.Config.DataDir))
		n.Start()
		require.NotNil(t, n.Member())
		_, err := n.Config.Secrets.Resolve("optional.credential")
		var rejection *keystore.RequestError
		require.ErrorAs(t, err, &rejection)
		require.Equal(t, keystore.NotFound, rejection.Cause)
	})
}

func startCluster(t *testing.T, members int) (list []*keystore.Keystore) {
	c := clustertest.New(t, clustertest.Config{Members: members})
	for _, n := range c.Nodes {
		n.Config.Secrets = keystore.New(keystore.KeyFile(n.Config.DataDir))
		list = append(list, n.Config.Secrets)
	}
	c.Start()
	return list
}
