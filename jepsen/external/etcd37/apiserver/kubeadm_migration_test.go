//go:build linux

package apiserver

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

const (
	// keptPath is the collection whose objects must survive each move.
	keptPath    = "/api/v1/namespaces/kube-public/configmaps"
	keptObjects = 5000
	objectBytes = 2048
)

// TestKubeadmClusterMovesToHoldfastAndBack follows the procedure in docs/guides/migration.md on three control plane nodes, and
// logs the downtime. The manifests remain as kubeadm wrote them, so each lists only the members that existed at the time.
func TestKubeadmClusterMovesToHoldfastAndBack(t *testing.T) {
	if !inSandbox(t, userNamespace()) {
		return
	}
	etcd := store{
		name:      "etcd",
		command:   []string{etcd37.Path("etcd37")},
		rejection: "failed to create snapshot directory",
	}
	holdfast := store{
		name:      "Holdfast",
		command:   []string{filepath.Join(etcd37.BinDir(t, ""), "etcd")},
		rejection: "etcd has served from it",
	}
	nodes := startControlPlane(t, 3, etcd.command...)
	api := nodes[0].apiClient()
	fill(t, api)
	previous := exercise(t, api, 0)

	for i, step := range []struct{ from, to store }{{from: etcd, to: holdfast}, {from: holdfast, to: etcd}} {
		requireRejected(t, nodes[2], step.from, step.to)
		want := listKept(t, api)
		require.Greater(t, len(want), keptObjects)
		move(t, nodes, api, step.to)

		got := listKept(t, api)
		require.Len(t, got, len(want))
		for i := range want {
			require.Equal(t, string(want[i]), string(got[i]))
		}
		for _, n := range nodes {
			require.ElementsMatch(t, []string{nodes[0].asVoter(), nodes[1].asVoter(), nodes[2].asVoter()}, n.members())
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		require.ErrorContains(t, previous.watch(ctx), "too old resource version", "a controller must list again")
		cancel()
		previous = exercise(t, api, i+1)
	}
}

// store is a program that can run in the static pod "etcd".
type store struct {
	name      string
	command   []string
	rejection string // its error for the data directory of the other program
}

// move replaces the program of all members.
func move(t *testing.T, nodes []*node, api *client, to store) {
	lastRevision := awaitWrite(t, api)
	began := time.Now()
	var steps []string
	step := func(name string, do func()) {
		stepBegan := time.Now()
		do()
		steps = append(steps, fmt.Sprintf("%s %.1fs", name, time.Since(stepBegan).Seconds()))
	}
	file := filepath.Join(t.TempDir(), "backup.db")
	var list []string
	for _, n := range nodes {
		list = append(list, n.name+"="+n.peerURL())
	}

	step("stop kube-apiserver", func() { require.NoError(t, nodes[0].pods["kube-apiserver"].Stop()) })
	step("save", func() { run(t, nodes[0].etcdctl("snapshot", "save", file)) })
	step("stop members", func() {
		for _, n := range nodes {
			require.NoError(t, n.pods["etcd"].Stop())
		}
	})
	step("restore", func() {
		for _, n := range nodes {
			dir := n.dataDir()
			run(t, exec.Command(etcd37.Path("etcdutl37"), "snapshot", "restore", file, "--data-dir", dir+"/restored",
				"--name", n.name, "--initial-advertise-peer-urls", n.peerURL(), "--initial-cluster", strings.Join(list, ",")))
			require.NoError(t, os.Rename(dir+"/member", dir+"/member.before-"+to.name))
			require.NoError(t, os.Rename(dir+"/restored/member", dir+"/member"))
			require.NoError(t, os.Remove(dir+"/restored"))
		}
	})
	step("start members", func() {
		for _, n := range nodes {
			n.startPod("etcd", to.command...)
		}
		for _, n := range nodes {
			n.awaitMember()
		}
	})
	step("start kube-apiserver", func() {
		nodes[0].startPod("kube-apiserver", "kube-apiserver")
		require.Greater(t, awaitWrite(t, api), lastRevision)
	})
	downtime := time.Since(began)

	info, err := os.Stat(file)
	require.NoError(t, err)
	t.Logf("move to %s with a snapshot of %d MB: no writes for %.1fs (%s)",
		to.name, info.Size()/1e6, downtime.Seconds(), strings.Join(steps, ", "))
}

// requireRejected exchanges the program of one member without a restore. The other program must exit, and leave the
// member intact.
func requireRejected(t *testing.T, n *node, current, other store) {
	require.NoError(t, n.pods["etcd"].Stop())
	wrong := n.startPod("etcd", other.command...)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	code, _, err := wrong.Wait(ctx)
	require.NoError(t, err)
	require.NotZero(t, code)
	require.Contains(t, wrong.LogTail(), other.rejection)
	n.startPod("etcd", current.command...)
	n.awaitMember()
}

func (n *node) peerURL() string { return "https://" + n.ip + ":2380" }

// awaitMember waits until the readiness probe of n's etcd pod succeeds.
func (n *node) awaitMember() {
	require.EventuallyWithT(n.t, func(c *assert.CollectT) {
		body, status, err := process.Fetch(n.t.Context(), "http://"+n.loopback+":2381/readyz")
		require.NoError(c, err)
		require.Equal(c, http.StatusOK, status, "%s", body)
	}, timeout, poll)
}

// awaitWrite retries a write until it succeeds, and returns its resource version.
func awaitWrite(t *testing.T, api *client) int64 {
	var created object
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		require.NoError(c, api.call(t.Context(), http.MethodPost, "/api/v1/namespaces/kube-public/secrets",
			json.RawMessage(`{"metadata":{"generateName":"probe-"}}`), &created))
	}, timeout, poll)
	return created.Metadata.Revision
}

// send sends a request that must succeed. Unlike [client.call], it has no short timeout.
func send(t *testing.T, api *client, method, path string, body any) {
	response, err := api.open(t.Context(), method, path, body)
	if assert.NoError(t, err) {
		assert.NoError(t, response.Close())
	}
}

// fill creates the objects in keptPath.
func fill(t *testing.T, api *client) {
	const writers = 16
	var group sync.WaitGroup
	for first := range writers {
		group.Go(func() {
			for i := first; i < keptObjects && !t.Failed(); i += writers {
				data := strings.Repeat(rand.Text(), objectBytes)[:objectBytes]
				send(t, api, http.MethodPost, keptPath,
					json.RawMessage(fmt.Sprintf(`{"metadata":{"name":"kept-%d"},"data":{"text":%q}}`, i, data)))
			}
		})
	}
	group.Wait()
}

// listKept returns the objects in keptPath, including their UIDs and resource versions.
func listKept(t *testing.T, api *client) []json.RawMessage {
	var list struct{ Items []json.RawMessage }
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		response, err := api.open(t.Context(), http.MethodGet, keptPath, nil)
		require.NoError(c, err)
		defer response.Close()
		require.NoError(c, json.NewDecoder(response).Decode(&list))
	}, timeout, poll)
	return list.Items
}

// exercise checks that writes and watches work. It also creates, updates and deletes an object in keptPath.
func exercise(t *testing.T, api *client, round int) *workload {
	send(t, api, http.MethodPost, keptPath, object{Metadata: metadata{Name: fmt.Sprint("new-", round)}})
	send(t, api, http.MethodPut, fmt.Sprint(keptPath, "/kept-", round), object{Metadata: metadata{Name: fmt.Sprint("kept-", round)}})
	send(t, api, http.MethodDelete, fmt.Sprint(keptPath, "/kept-", keptObjects-1-round), nil)

	w := newWorkload(t, api, "configmaps")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	watched := make(chan error, 1)
	go func() { watched <- w.watch(ctx) }()
	w.writeSome(t, round)
	w.verify(t)
	cancel()
	require.NoError(t, <-watched)
	return w
}
