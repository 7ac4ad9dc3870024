//go:build linux && patroni

package patroni

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// TestMigrationKeepsPrimary follows the procedure in docs/guides/migration.md for both of Patroni's APIs. The primary must
// keep running, and a switchover must work afterward.
func TestMigrationKeepsPrimary(t *testing.T) {
	buildUnlessSet(t)
	for _, section := range []string{"etcd", "etcd3"} {
		t.Run(section, func(t *testing.T) { migrate(t, section) })
	}
}

func migrate(t *testing.T, section string) {
	source := process.TestCluster(t, process.TestEtcd(t), 1)
	target := process.TestCluster(t, process.Holdfast(*bin), members)
	r := startPatroni(t, section, source, nil)

	running, err := process.StartImport(t.Context(), *bin, source.URLs()[0], target.URLs()...)
	require.NoError(t, err)
	require.NoError(t, running.Await("press Enter"))
	r.moveTo(t, target, func() {
		output, err := running.CutOver()
		t.Log(output)
		require.NoError(t, err)
		require.NoError(t, source.StopAll())
	})
	r.switchOver(t, r.replicas()[0])

	if section == "etcd" { // no snapshot brings v2 keys back to etcd, so Patroni writes them again
		empty := process.TestCluster(t, process.TestEtcd(t), 1)
		r.moveTo(t, empty, func() { require.NoError(t, target.StopAll()) })
	}
}

// TestSnapshotMovesToHoldfastAndBack moves Patroni from etcd 3.7 to Holdfast and back, with snapshot files and etcd's own
// tools. Patroni logs in to each store with the password that was set in the first. The test requires "make etcd37".
func TestSnapshotMovesToHoldfastAndBack(t *testing.T) {
	t.Chdir("../..") // for the programs in bin/
	buildUnlessSet(t)
	program, err := process.FromPath("bin/etcd37")
	require.NoError(t, err)
	etcd := process.TestCluster(t, program, 1)
	holdfast := process.TestCluster(t, process.Holdfast(*bin), members)
	etcdctl(t, etcd, "role", "add", "patroni")
	etcdctl(t, etcd, "role", "grant-permission", "patroni", "--prefix", "readwrite", "/service/")
	etcdctl(t, etcd, "user", "add", "patroni:"+patroniPassword)
	etcdctl(t, etcd, "user", "grant-role", "patroni", "patroni")
	etcdctl(t, etcd, "user", "add", "root:"+rootPassword)
	etcdctl(t, etcd, "auth", "enable")
	// Patroni 3.0 lists the members before it logs in, which etcd 3.7 denies. This setting skips that request.
	t.Setenv("PATRONI_ETCD3_USE_PROXIES", "true")
	r := startPatroni(t, "etcd3", etcd, &credentials{user: "patroni", password: patroniPassword})

	file := filepath.Join(t.TempDir(), "snapshot.db")
	execute := func(path string, args ...string) error { return process.Command(t.Context(), path, "", "", args...) }
	move := func(source, target *process.Cluster, restore func()) {
		r.moveTo(t, target, func() {
			want := storedKeys(t, source)
			etcdctl(t, source, "snapshot", "save", file)
			require.NoError(t, execute("bin/etcdutl37", "snapshot", "status", file))
			require.NoError(t, source.StopAll())
			restore()
			got := storedKeys(t, target)
			require.Subset(t, want, got)
			for _, kv := range want {
				if kv.Lease == 0 { // the others can expire while Patroni is stopped
					require.Contains(t, got, kv)
				}
			}
			r.progress("%d of %d keys are restored with their revisions and leases", len(got), len(want))
		})
		get := []string{"--endpoints", target.URLs()[0], "get", "/other"}
		require.ErrorContains(t, execute("bin/etcdctl37", get...), "user name is empty")
		require.ErrorContains(t, execute("bin/etcdctl37", append(get, "--user", "patroni:"+patroniPassword)...),
			"permission denied")

		revision := lastChange(storedKeys(t, target))
		r.switchOver(t, r.replicas()[0])
		awaitEvent(t, target, "/service/holdfast/leader", revision+1)
	}

	move(etcd, holdfast, func() {
		require.NoError(t, execute(*bin, "--endpoints", holdfast.URLs()[0], "snapshot", "restore", "--yes", "--no-save", file))
	})
	move(holdfast, etcd, func() {
		m := etcd.Members[0]
		require.NoError(t, os.RemoveAll(m.DataDir))
		require.NoError(t, execute("bin/etcdutl37", "snapshot", "restore", file, "--data-dir", m.DataDir, "--name", m.Name,
			"--initial-cluster", m.Name+"="+m.PeerURL, "--initial-advertise-peer-urls", m.PeerURL))
		require.NoError(t, m.Start())
		ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
		defer cancel()
		require.NoError(t, m.WaitReady(ctx))
	})
}

// etcdctl runs a command as root, and returns its standard output.
func etcdctl(t *testing.T, store *process.Cluster, args ...string) []byte {
	cmd := exec.CommandContext(t.Context(), "bin/etcdctl37", append(args, "--endpoints", store.URLs()[0],
		"--user", "root:"+rootPassword, "--dial-timeout=1m", "--command-timeout=1m")...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	require.NoError(t, err, "etcdctl %v: %s", args, &stderr)
	return output
}

// awaitEvent watches a key as Patroni's user, starting at a revision, until it receives an event.
func awaitEvent(t *testing.T, store *process.Cluster, key string, revision int64) {
	ctx, cancel := context.WithTimeout(t.Context(), setupTimeout)
	defer cancel()
	// etcdctl runs the shell command for the event, and is killed by it.
	output, err := exec.CommandContext(ctx, "bin/etcdctl37", "--endpoints", store.URLs()[0],
		"--user", "patroni:"+patroniPassword, "--dial-timeout=1m",
		"watch", "--rev", fmt.Sprint(revision), key, "--", "sh", "-c", "kill $PPID").CombinedOutput()
	require.Regexp(t, "(PUT|DELETE)\n"+key, string(output), err)
}

// storedKey is a key in etcdctl's JSON output.
type storedKey struct {
	Key, Value     string
	Create         int64 `json:"create_revision"`
	Mod            int64 `json:"mod_revision"`
	Version, Lease int64
}

// storedKeys returns Patroni's keys.
func storedKeys(t *testing.T, store *process.Cluster) []storedKey {
	var response struct{ Kvs []storedKey }
	require.NoError(t, json.Unmarshal(etcdctl(t, store, "get", "--prefix", "/service/", "-w", "json"), &response))
	require.NotEmpty(t, response.Kvs)
	return response.Kvs
}

// lastChange returns the highest revision of the keys.
func lastChange(keys []storedKey) (revision int64) {
	for _, kv := range keys {
		revision = max(revision, kv.Mod)
	}
	return revision
}

// startPatroni starts a PostgreSQL cluster that uses store, and stops it during test cleanup.
func startPatroni(t *testing.T, section string, store *process.Cluster, login *credentials) *run {
	r := newTestRun(t, section == "etcd3", store)
	require.NoError(t, r.start(t.Context(), store.URLs(), login))
	return r
}

// newTestRun returns a run without nodes, which ends during test cleanup.
func newTestRun(t *testing.T, v3 bool, store *process.Cluster) *run {
	dir, err := os.MkdirTemp("", "holdfast-patroni-") // the postgres user cannot access t.TempDir
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o755))
	t.Logf("data and logs are in %s, which is kept if the test fails", dir)
	r := &run{Config: Config{Dir: dir, V3: v3, Progress: t.Output()}, begin: time.Now(), stores: store}
	t.Cleanup(func() {
		assert.NoError(t, r.end())
		if !t.Failed() {
			assert.NoError(t, os.RemoveAll(dir))
		}
	})
	return r
}

// moveTo pauses and stops Patroni, calls copyData, and starts Patroni with the endpoints of target. The primary must keep
// running.
func (r *run) moveTo(t *testing.T, target *process.Cluster, copyData func()) {
	primary, before := r.primary, r.report.now
	r.patronictl(t, "pause", "--wait")
	for _, n := range r.nodes {
		require.NoError(t, n.Stop())
	}
	copyData()

	hosts := func(c *process.Cluster) string {
		return `"` + strings.ReplaceAll(strings.Join(c.URLs(), `", "`), "http://", "") + `"`
	}
	for _, n := range r.nodes {
		file := filepath.Join(n.dir, "patroni.yml")
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Contains(t, string(text), hosts(r.stores))
		require.NoError(t, os.WriteFile(file, []byte(strings.Replace(string(text), hosts(r.stores), hosts(target), 1)), 0o644))
	}
	r.stores = target
	require.NoError(t, primary.Start())
	require.EventuallyWithT(t, func(c *assert.CollectT) { // in an empty store, the primary first writes the configuration
		config, err := exec.CommandContext(t.Context(), "patronictl", "-c", filepath.Join(primary.dir, "patroni.yml"),
			"show-config").Output()
		require.NoError(c, err)
		require.Contains(c, string(config), "pause: true")
	}, setupTimeout, pollInterval)
	for _, n := range r.replicas() {
		require.NoError(t, n.Start())
	}
	require.NoError(t, r.settle(t.Context()))
	r.patronictl(t, "resume", "--wait") // fails unless the paused state was copied
	require.NoError(t, r.watch(t.Context(), finalWait))
	require.NoError(t, r.report.Err())
	require.Equal(t, primary.Name, r.primary.Name)
	require.Equal(t, before, r.report.now, "PostgreSQL must not restart")
	r.progress("%s is still %v", primary.Name, before)
}

// switchOver promotes a replica, and waits until the other nodes follow it.
func (r *run) switchOver(t *testing.T, replica *node) {
	r.patronictl(t, "switchover", "--candidate", replica.Name, "--force")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var now nodeStatus
		require.NoError(c, replica.call(t.Context(), http.MethodGet, "/patroni", "", &now))
		require.True(c, now.primary(), now)
	}, setupTimeout, pollInterval)
	r.progress("%s is the primary after a switchover", replica.Name)
	require.NoError(t, r.settle(t.Context()))
}

func (r *run) replicas() []*node {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *node) bool { return n == r.primary })
}

func (r *run) patronictl(t *testing.T, args ...string) {
	ctx, cancel := context.WithTimeout(t.Context(), setupTimeout)
	defer cancel()
	require.NoError(t, process.Command(ctx, "patronictl", r.primary.dir, "", append([]string{"-c", "patroni.yml"}, args...)...))
}
