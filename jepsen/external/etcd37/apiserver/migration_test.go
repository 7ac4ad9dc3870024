//go:build linux

package apiserver

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

// TestAPIServerMigratesWithoutRestart moves a kube-apiserver from etcd to Holdfast without restarting it, so that its
// watches try to resume at etcd's revisions.
func TestAPIServerMigratesWithoutRestart(t *testing.T) {
	source := etcd37.StartReference(t)
	target := etcd37.Start(t, 3)
	relay := process.TestRelay(t, source.ClientURL)
	server, api := startAPIServer(t, &process.Cluster{Members: []*process.Node{{ClientURL: relay.URL}}},
		"--etcd-compaction-interval=5s")

	old := newWorkload(t, api, "configmaps")
	old.writeSome(t, 0)
	running, err := process.StartImport(t.Context(), etcd37.Path("holdfast"), source.ClientURL, target.URLs()...)
	require.NoError(t, err)
	require.NoError(t, running.Await("press Enter"))
	old.writeSome(t, 1)
	relay.Point("")
	flush(t, source)
	before := stored(t, source, "configmaps", 0)
	output, err := running.CutOver()
	t.Log(output)
	require.NoError(t, err)
	require.NoError(t, source.Stop())
	relay.Point(target.URLs()[0])

	// Objects keep their resource versions, and an update that is conditional on one succeeds.
	require.Equal(t, before, old.awaitList(t).objects)
	first := object{
		Metadata: metadata{Name: "o-0-0", Revision: before["o-0-0"], Labels: map[string]string{"migrated": "true"}},
	}
	var updated object
	require.NoError(t, api.call(t.Context(), http.MethodPut, old.path+"/o-0-0", &first, &updated))
	require.Greater(t, updated.Metadata.Revision, first.Metadata.Revision)

	// A watch from before the cutover must list again.
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	require.ErrorContains(t, old.watch(ctx), "too old resource version")

	fresh := newWorkload(t, api, "secrets")
	watched := make(chan error)
	go func() { watched <- fresh.watch(ctx) }()
	fresh.writeSome(t, 2)
	fresh.verify(t)
	cancel()
	require.NoError(t, <-watched)
	require.Eventually(t, func() bool {
		_, err := get(t, target.Members[0], "/", updated.Metadata.Revision)
		return errors.Is(err, rpctypes.ErrCompacted)
	}, timeout, poll, "kube-apiserver no longer compacts")
	require.NoError(t, server.Unexpected())
}

// writeSome runs a writer until it has made progress.
func (w *workload) writeSome(t *testing.T, writer int) {
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.write(ctx, writer)
	}()
	defer func() {
		stop()
		<-done
	}()
	before, _ := w.counts()
	require.Eventually(t, func() bool { writes, _ := w.counts(); return writes > before+100 }, timeout, poll)
}

// awaitList retries a list until it succeeds.
func (w *workload) awaitList(t *testing.T) (l list) {
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var err error
		l, err = w.list(t.Context())
		require.NoError(c, err)
	}, timeout, poll)
	return l
}

// flush commits a write that changes no keys, and so waits for the writes that a member has already proposed.
func flush(t *testing.T, m *process.Node) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.ClientURL}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer client.Close()
	_, err = client.Delete(t.Context(), "missing")
	require.NoError(t, err)
}
