package keystore

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/node/internal/cluster"
	"holdfast/node/internal/replica"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// raft drops the futures of entries that are committed but not applied when it stops.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"))
}

// start starts a cluster and returns a keystore for each member, with a key file of its own.
func start(t *testing.T, members int) []*Keystore {
	network := transporttest.NewMemory()
	dir := t.TempDir()
	var initial []cluster.InitialMember
	for i := range members {
		initial = append(initial, cluster.InitialMember{
			Name:     fmt.Sprint("m", i),
			PeerURLs: []string{fmt.Sprintf("http://m%d:2380", i)},
		})
	}
	list := make([]*Keystore, members)
	for i, m := range initial {
		addr := strings.TrimPrefix(m.PeerURLs[0], "http://")
		running, err := cluster.Start(context.Background(), cluster.Config{
			Name:       m.Name,
			DataDir:    filepath.Join(dir, m.Name),
			Network:    network.Host(m.Name),
			ListenPeer: []string{addr},
			PeerURLs:   m.PeerURLs,
			Initial:    initial,
			Token:      "t",
			Fatal:      func(err error) { t.Errorf("fatal: %v", err) },
		})
		require.NoError(t, err)
		t.Cleanup(func() { assert.NoError(t, running.Close()) })
		list[i] = New(KeyFile(filepath.Join(dir, m.Name)))
		list[i].SetReplica(running.Replica())
	}
	for _, k := range list {
		require.Eventually(t, func() bool { return k.replica.Load().Ready() }, 20*time.Second, time.Millisecond)
	}
	return list
}

func (k *Keystore) set(t *testing.T, name, value string) {
	_, err := k.Set(context.Background(), replica.Unprivileged(), name, value)
	require.NoError(t, err)
}

// gives checks that a secret has this value.
func (k *Keystore) gives(t *testing.T, name, value string) {
	got, err := k.Resolve(name)
	require.NoError(t, err)
	require.Equal(t, value, got)
}
