//go:build linux

// Package apiserver runs kube-apiserver and kubeadm on Holdfast, and the Helm chart on a kubelet.
package apiserver

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

const (
	timeout = 2 * time.Minute
	poll    = 100 * time.Millisecond
)

// TestAPIServerSurvivesLeaderFailures creates, updates, deletes, lists and watches objects while the leader is killed
// and frozen. ConfigMaps use kube-apiserver's watch cache. Secrets do not, so that their lists and watches reach the
// cluster.
func TestAPIServerSurvivesLeaderFailures(t *testing.T) {
	cluster := etcd37.Start(t, 3)
	server, api := startAPIServer(t, cluster, "--watch-cache-sizes=secrets#0", "--etcd-compaction-interval=20s")
	cached := newWorkload(t, api, "configmaps")
	uncached := newWorkload(t, api, "secrets")
	workloads := []*workload{cached, uncached}

	var clients sync.WaitGroup
	defer clients.Wait()
	watching, stopWatching := context.WithCancel(t.Context())
	defer stopWatching()
	writing, stopWriting := context.WithCancel(watching)
	defer stopWriting()
	for _, w := range workloads {
		clients.Go(func() { assert.NoError(t, w.watch(watching), "watch %s", w.resource) })
		for writer := range 3 {
			clients.Go(func() { w.write(writing, writer) })
			clients.Go(func() { w.listRepeatedly(writing) })
		}
	}
	// progress waits until further writes have been acknowledged and further lists completed. If the cache watches a
	// frozen member, it serves no lists until kube-apiserver's keepalive fails after 40 seconds. Waiting for that would
	// let a compaction overtake the watches.
	progress := func(phase string) {
		began := time.Now()
		for _, w := range workloads {
			writes, lists := w.counts()
			require.Eventually(t, func() bool {
				moreWrites, moreLists := w.counts()
				return t.Failed() ||
					moreWrites >= writes+20 && (moreLists > lists || w == cached && strings.HasSuffix(phase, "frozen"))
			}, timeout, poll, "%s: no progress with %s", phase, w.resource)
		}
		t.Logf("%s: progress after %.1fs", phase, time.Since(began).Seconds())
	}

	progress("start")
	for round := 0; round < 3 || !compacted(t, cluster); round++ {
		require.Less(t, round, 50, "kube-apiserver does not compact")
		leader, err := cluster.Leader(t.Context())
		require.NoError(t, err)
		require.NoError(t, leader.Kill())
		progress(leader.Name + " killed")
		require.NoError(t, leader.Start())
		require.NoError(t, leader.WaitReady(t.Context()))
		progress(leader.Name + " restarted")

		leader, err = cluster.Leader(t.Context())
		require.NoError(t, err)
		func() {
			require.NoError(t, syscall.Kill(leader.PID(), syscall.SIGSTOP))
			defer syscall.Kill(leader.PID(), syscall.SIGCONT)
			progress(leader.Name + " frozen")
		}()
		progress(leader.Name + " resumed")
	}
	stopWriting()

	for _, w := range workloads {
		revision := w.verify(t)
		for _, m := range cluster.Members {
			assert.Equal(t, w.objectsAt(revision), stored(t, m, w.resource, revision), "%s on %s", w.resource, m.Name)
		}
	}
	require.NoError(t, server.Unexpected())
	log, err := os.ReadFile(server.LogFile)
	require.NoError(t, err)
	for line := range strings.Lines(string(log)) {
		assert.NotContains(t, line, "RequestWatchProgress")
	}
}

// get reads the keys with a prefix at a revision directly from a member.
func get(t *testing.T, m *process.Node, prefix string, revision int64) (*clientv3.GetResponse, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.ClientURL}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	return client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision))
}

// compacted reports whether the cluster has been compacted.
func compacted(t *testing.T, cluster *process.Cluster) bool {
	_, err := get(t, cluster.Members[0], "/", 1)
	return errors.Is(err, rpctypes.ErrCompacted)
}

// stored returns a resource's objects at a revision according to a member.
func stored(t *testing.T, m *process.Node, resource string, revision int64) objects {
	response, err := get(t, m, "/registry/"+resource+"/default/", revision)
	require.NoError(t, err)
	all := objects{}
	for _, kv := range response.Kvs {
		all[path.Base(string(kv.Key))] = kv.ModRevision
	}
	return all
}

// startAPIServer starts a kube-apiserver, and waits until it is ready.
func startAPIServer(t *testing.T, cluster *process.Cluster, flags ...string) (*process.Node, *client) {
	server, api, err := newAPIServer(t.TempDir(), nil, cluster.URLs(), flags...)
	require.NoError(t, err)
	startProcess(t, server)
	require.NoError(t, api.awaitReady(t.Context()))
	return server, api
}

// startProcess starts p, and kills it during test cleanup.
func startProcess(t *testing.T, p *process.Node) {
	require.NoError(t, p.Start())
	t.Cleanup(func() {
		assert.NoError(t, ignoreNotRunning(p.Kill()))
		if t.Failed() {
			t.Logf("last output of %s:\n%s", p.Name, p.LogTail())
		}
	})
}

func ignoreNotRunning(err error) error {
	if errors.Is(err, process.ErrNotRunning) {
		return nil
	}
	return err
}

// newProcess returns a Kubernetes program in PATH, to be run in ns with its log in dir.
func newProcess(dir string, ns *process.Namespace, name string, flags ...string) (*process.Node, error) {
	executable, err := exec.LookPath(name)
	if err != nil {
		return nil, fmt.Errorf("%w; install kubernetes-server 1.34 from conda-forge", err)
	}
	args := ns.Command(append([]string{executable}, flags...)...)
	return process.Other(dir, name, args[0], args[1:]...), nil
}

// newAPIServer returns a kube-apiserver that is not started yet, and its client.
func newAPIServer(dir string, ns *process.Namespace, stores []string, flags ...string) (*process.Node, *client, error) {
	url, err := process.FreeURL()
	if err != nil {
		return nil, nil, err
	}
	transport := ns.HTTPTransport()
	transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	api := &client{url: strings.Replace(url, "http:", "https:", 1), token: rand.Text(), http: http.Client{Transport: transport}}

	keyFile := filepath.Join(dir, "accounts.key")
	tokenFile := filepath.Join(dir, "tokens.csv")
	err = errors.Join(writeKey(keyFile), os.WriteFile(tokenFile, []byte(api.token+",admin,admin,system:masters\n"), 0o600))
	if err != nil {
		return nil, nil, err
	}
	server, err := newProcess(dir, ns, "kube-apiserver", append(flags,
		"--etcd-servers="+strings.Join(stores, ","), "--cert-dir="+dir, "--token-auth-file="+tokenFile,
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+url[strings.LastIndex(url, ":")+1:],
		"--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile,
		"--service-account-issuer=test",
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24")...)
	return server, api, err
}

// writeKey writes a new private key to a file.
func writeKey(file string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	return os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600)
}

// awaitReady waits until kube-apiserver is ready and has created the default namespace.
func (c *client) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return process.Retry(ctx, func() error {
		return errors.Join(
			c.call(ctx, http.MethodGet, "/readyz", nil, nil),
			c.call(ctx, http.MethodGet, "/api/v1/namespaces/default", nil, nil))
	})
}
