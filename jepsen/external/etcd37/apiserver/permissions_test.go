//go:build linux

package apiserver

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

// TestAPIServerWorksWithoutRootRole uses the permissions and flags of docs/guides/kubernetes.md. kube-apiserver must work
// across Holdfast's automatic compaction, and none of its requests may be denied.
func TestAPIServerWorksWithoutRootRole(t *testing.T) {
	dir := t.TempDir()
	holdfast, err := filepath.Abs(etcd37.Path("holdfast"))
	require.NoError(t, err)
	_, err = process.IssueCertificates(t.Context(), holdfast, dir, "kube-apiserver", []string{"member", "127.0.0.1"})
	require.NoError(t, err)
	auditFile := filepath.Join(dir, "audit.log")
	cluster := etcd37.Start(t, 1, "--audit-log", auditFile, "--auto-compaction-retention", "20s")
	urls, err := cluster.ServeTLS(t.Context(), append(process.TLSFlags(dir, "member"), "--client-cert-auth")...)
	require.NoError(t, err)
	c := &controlPlane{cluster: cluster}
	c.shell(t, `set -e
		holdfast role add kubernetes
		holdfast role grant kubernetes readwrite /registry/ --prefix
		holdfast role grant kubernetes readwrite compact_rev_key
		holdfast keygen | holdfast user add kube-apiserver
		holdfast user grant kube-apiserver --roles kubernetes
		echo secret | holdfast user add root
		holdfast auth enable`)

	server, api, err := newAPIServer(dir, nil, urls,
		"--etcd-cafile="+filepath.Join(dir, "ca.crt"),
		"--etcd-certfile="+filepath.Join(dir, "kube-apiserver.crt"),
		"--etcd-keyfile="+filepath.Join(dir, "kube-apiserver.key"),
		"--etcd-compaction-interval=0")
	require.NoError(t, err)
	startProcess(t, server)
	require.NoError(t, api.awaitReady(t.Context()))

	w := newWorkload(t, api, "configmaps")
	var clients sync.WaitGroup
	defer clients.Wait()
	watching, stopWatching := context.WithCancel(t.Context())
	defer stopWatching()
	writing, stopWriting := context.WithCancel(watching)
	defer stopWriting()
	clients.Go(func() { assert.NoError(t, w.watch(watching)) })
	clients.Go(func() { w.write(writing, 0) })
	clients.Go(func() { w.listRepeatedly(writing) })
	require.Eventually(t, func() bool {
		_, lists := w.counts()
		metrics, err := cluster.Members[0].Metrics(t.Context())
		return err == nil && lists > 0 && metrics["etcd_debugging_mvcc_compact_revision"] > float64(w.start)
	}, timeout, poll, "no paged list, or no compaction")
	stopWriting()
	w.verify(t)

	require.NoError(t, server.Unexpected())
	audit, err := os.ReadFile(auditFile)
	require.NoError(t, err)
	require.NotEmpty(t, audit)
	for line := range strings.Lines(string(audit)) {
		assert.NotContains(t, line, `"allowed":false`)
	}
}
