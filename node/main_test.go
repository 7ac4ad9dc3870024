package node_test

import (
	"testing"
	"time"

	"holdfast/node"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// raft drops the futures of entries that are committed but not applied when it stops.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"))
}

// startNode starts a single-member cluster, and waits until it serves requests.
func startNode(t *testing.T, changes ...func(*node.Config)) *node.Node {
	t.Helper()
	cfg := node.Config{Config: node.ClusterConfig{
		Name:       "one",
		DataDir:    t.TempDir(),
		ListenPeer: []string{"one:2380"},
		PeerURLs:   []string{"http://one:2380"},
		Network:    transporttest.NewMemory().Host("one"),
	}}
	for _, change := range changes {
		change(&cfg)
	}
	n := node.New(cfg)
	require.NoError(t, n.Start(t.Context()))
	t.Cleanup(func() { assert.NoError(t, n.Close()) })
	require.True(t, n.Member().WaitReady(time.Minute))
	return n
}
