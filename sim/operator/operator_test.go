package operator

import (
	"context"
	"testing"
	"time"

	"holdfast/httpd"
	"holdfast/httpd/daemon"
	"holdfast/httpd/etcdv3"
	"holdfast/httpd/ops"
	"holdfast/internal/logs"
	"holdfast/node"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// startMember starts a single member and returns its network.
func startMember(t *testing.T) *transporttest.Memory {
	network := transporttest.NewMemory()
	host := network.Host("m1")
	ln, err := host.Listen("m1:2379")
	require.NoError(t, err)
	m := node.New(node.Config{Config: node.ClusterConfig{
		Name:       "m1",
		DataDir:    t.TempDir(),
		Network:    host,
		ListenPeer: []string{"m1:2380"},
		PeerURLs:   []string{"http://m1:2380"},
		ClientURLs: []string{"http://m1:2379"},
		Token:      "t",
		Fatal:      func(err error) { t.Errorf("fatal: %v", err) },
	}})
	err = m.Start(context.Background())
	require.NoError(t, err)
	server := httpd.New(m, httpd.Config{Log: logs.New(logs.Options{Output: t.Output()})})
	daemon.Mount(server, m, ops.Config{}, etcdv3.Config{})
	served := make(chan error, 1)
	go func() { served <- server.Serve(ln) }()
	t.Cleanup(func() {
		assert.NoError(t, server.Shutdown(context.Background()))
		assert.NoError(t, <-served)
		assert.NoError(t, m.Close())
	})
	require.Eventually(t, func() bool { return m.Member().Status().Ready }, 20*time.Second, time.Millisecond)
	return network
}

// An operator retries until the change is applied, fails over if a member does not respond, and stops after a rejected
// change unless Once is set.
func TestOperatorRetriesAndFailsOver(t *testing.T) {
	network := startMember(t)
	run := func(endpoints []string, changes ...Change) (list []Report) {
		task, err := ParseArgs([]string{Task{Endpoints: endpoints, Changes: changes, RetryFor: time.Second}.Arg()})
		require.NoError(t, err)
		require.NoError(t, Run(network.Host("o1"), task, func(r Report) { list = append(list, r) }))
		return list
	}
	m1 := []string{"http://m1:2379"}
	add := Change{Op: Add, Addr: "m2:2380"}
	remove := Change{Op: Remove, Addr: "m2:2380"}
	last := Change{Op: Remove, Addr: "m1:2380"}
	lastOnce := last
	lastOnce.Once = true

	done := run([]string{"http://nobody:2379", "http://m1:2379"}, add, add)
	require.Len(t, done, 2)
	assert.Equal(t, Done, done[0].Outcome)
	assert.NotEmpty(t, done[0].ID)
	assert.Equal(t, Done, done[1].Outcome, "it was there already")
	assert.Equal(t, 1, done[1].Conflicts)

	removed := run(m1, lastOnce, remove, last, add)
	require.Len(t, removed, 3, "no changes after a rejection")
	assert.Equal(t, Rejected, removed[0].Outcome)
	assert.Contains(t, removed[0].Detail, "only voter")
	assert.Equal(t, Done, removed[1].Outcome)
	assert.Equal(t, done[0].ID, removed[1].ID)
	assert.Equal(t, Rejected, removed[2].Outcome)

	unknown := run([]string{"http://nobody:2379"}, add)
	require.Len(t, unknown, 1)
	assert.Equal(t, Unknown, unknown[0].Outcome)
}

func TestOperatorRejectsMalformedArgs(t *testing.T) {
	for _, bad := range [][]string{nil, {"{}"}, {"{"}, {"a", "b"}} {
		_, err := ParseArgs(bad)
		assert.Error(t, err, bad)
	}
}
