//go:build linux

package apiserver

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

// TestSnapshotMovesToHoldfastAndBack moves the data of a kube-apiserver from etcd to Holdfast and back to etcd, with
// snapshot files and etcd's own tools.
func TestSnapshotMovesToHoldfastAndBack(t *testing.T) {
	etcd := etcd37.StartReference(t)
	holdfast := etcd37.Start(t, 3).Members[0]
	file := filepath.Join(t.TempDir(), "snapshot.db")
	run := func(program string, args ...string) {
		output, err := exec.CommandContext(t.Context(), etcd37.Path(program), args...).CombinedOutput()
		require.NoError(t, err, "%s", output)
	}

	// serve starts an API server on a store. It checks the objects of the earlier stages, writes and watches new
	// objects, and saves a snapshot.
	saved := map[string]objects{} // by resource
	serve := func(store *process.Node, resource string) {
		server, api := startAPIServer(t, &process.Cluster{Members: []*process.Node{store}}, "--etcd-compaction-interval=5s")
		for earlier, want := range saved {
			require.Equal(t, want, newWorkload(t, api, earlier).awaitList(t).objects, earlier)
		}
		w := newWorkload(t, api, resource)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		watched := make(chan error)
		go func() { watched <- w.watch(ctx) }()
		w.writeSome(t, len(saved))
		w.verify(t)
		cancel()
		require.NoError(t, <-watched)

		require.NoError(t, server.Kill())
		flush(t, store)
		saved[resource] = stored(t, store, resource, 0)
		run("etcdctl37", "--endpoints", store.ClientURL, "snapshot", "save", file)
		run("etcdutl37", "snapshot", "status", file)
	}

	serve(etcd, "configmaps")
	require.NoError(t, etcd.Stop())
	run("holdfast", "--endpoints", holdfast.ClientURL, "snapshot", "restore", "--yes", file)
	serve(holdfast, "secrets")

	require.NoError(t, os.RemoveAll(etcd.DataDir))
	run("etcdutl37", "snapshot", "restore", file, "--data-dir", etcd.DataDir, "--name", etcd.Name,
		"--initial-cluster", etcd.Name+"="+etcd.PeerURL, "--initial-advertise-peer-urls", etcd.PeerURL)
	require.NoError(t, etcd.Start())
	serve(etcd, "configmaps")
}
