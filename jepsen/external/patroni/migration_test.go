//go:build linux && patroni

package patroni

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// TestMigrationKeepsPrimary follows the procedure in docs/migration.md for both of Patroni's APIs. The primary must
// keep running, and a switchover must work afterward.
func TestMigrationKeepsPrimary(t *testing.T) {
	t.Chdir("../../..") // the daemon is built in its own module
	if *bin == "" {
		*bin = process.TestProgram(t).Path
	}
	for _, section := range []string{"etcd", "etcd3"} {
		t.Run(section, func(t *testing.T) { migrate(t, section) })
	}
}

func migrate(t *testing.T, section string) {
	p, err := find()
	require.NoError(t, err)
	dir, err := os.MkdirTemp("", "holdfast-patroni-") // the postgres user cannot access t.TempDir
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o755))
	t.Logf("data and logs are in %s, which is kept if the test fails", dir)
	source := process.TestCluster(t, process.TestEtcd(t), 1)
	target := process.TestCluster(t, process.Holdfast(*bin), members)
	r := &run{Config: Config{Progress: t.Output()}, begin: time.Now()}
	defer func() {
		assert.NoError(t, r.end())
		if !t.Failed() {
			assert.NoError(t, os.RemoveAll(dir))
		}
	}()
	config := func(n *node) string { return filepath.Join(n.dir, "patroni.yml") }
	reconfigure := func(n *node, old, new string) {
		text, err := os.ReadFile(config(n))
		require.NoError(t, err)
		require.Contains(t, string(text), old)
		require.NoError(t, os.WriteFile(config(n), []byte(strings.Replace(string(text), old, new, 1)), 0o644))
	}
	hosts := func(c *process.Cluster) string {
		return `"` + strings.ReplaceAll(strings.Join(c.URLs(), `", "`), "http://", "") + `"`
	}
	patronictl := func(args ...string) {
		ctx, cancel := context.WithTimeout(t.Context(), setupTimeout)
		defer cancel()
		require.NoError(t,
			process.Command(ctx, "patronictl", dir, "", append([]string{"-c", config(r.primary)}, args...)...))
	}
	for i := range members {
		n, err := newNode(p, dir, fmt.Sprintf("pg%d", i+1), section, source.URLs(), nil)
		require.NoError(t, err)
		require.NoError(t, n.Start())
		r.nodes = append(r.nodes, n)
	}
	require.NoError(t, r.settle(t.Context()))
	primary, before := r.primary, r.report.now

	running, err := process.StartImport(t.Context(), *bin, source.URLs()[0], target.URLs()...)
	require.NoError(t, err)
	require.NoError(t, running.Await("press Enter"))
	patronictl("pause", "--wait")
	for _, n := range r.nodes {
		require.NoError(t, n.Stop())
	}
	output, err := running.CutOver()
	t.Log(output)
	require.NoError(t, err)
	require.NoError(t, source.StopAll())
	var replica *node
	for _, n := range r.nodes {
		reconfigure(n, hosts(source), hosts(target))
	}
	require.NoError(t, primary.Start())
	for _, n := range r.nodes {
		if n != primary {
			require.NoError(t, n.Start())
			replica = n
		}
	}
	require.NoError(t, r.settle(t.Context()))
	patronictl("resume", "--wait") // fails unless the paused state was imported
	require.NoError(t, r.watch(t.Context(), finalWait))
	require.NoError(t, r.report.Err())
	require.Equal(t, primary.Name, r.primary.Name)
	require.Equal(t, before, r.report.now, "PostgreSQL must not restart")
	r.progress("%s is still %v", primary.Name, before)

	patronictl("switchover", "--candidate", replica.Name, "--force")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		var now nodeStatus
		require.NoError(c, replica.call(t.Context(), http.MethodGet, "/patroni", "", &now))
		require.True(c, now.primary(), now)
	}, setupTimeout, pollInterval)
	r.progress("%s is the primary after a switchover", replica.Name)
}
