package keystore_test

import (
	"testing"

	"holdfast/internal/clustertest"
	"holdfast/node/keystore"
)

func TestMain(m *testing.M) {
	keystore.StartCluster = startCluster
	clustertest.Main(m)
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
