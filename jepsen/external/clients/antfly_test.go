//go:build gate

package clients

import (
	"net/http"
	"testing"
	"time"

	"github.com/antflydb/antfly/pkg/client"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	etcdclient "go.etcd.io/etcd/client/v2"

	"holdfast/jepsen/process"
)

// TestAntflyBackupCallsWork makes the calls of Antfly's Go client for the backups of a cluster.
func TestAntflyBackupCallsWork(t *testing.T) {
	dir := t.TempDir()
	backups := t.TempDir()
	ctx := t.Context()
	location := "file://" + backups + "/2026-05-04"
	m, err := process.StartSingle(ctx, holdfast, dir, "--backup-dirs", backups)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, m.Stop()) })
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	etcd, err := etcdclient.New(etcdclient.Config{Endpoints: []string{m.ClientURL}, Transport: transport})
	require.NoError(t, err)
	keys := etcdclient.NewKeysAPI(etcd)
	set := func(key, value string) {
		t.Helper()
		_, err := keys.Set(ctx, key, value, nil)
		require.NoError(t, err)
	}
	set("/users/a", "1")
	set("/products/b", "2")

	c, err := client.NewAntflyClient(m.ClientURL+"/api/v1", &http.Client{Transport: transport})
	require.NoError(t, err)
	made, err := c.ClusterBackup(ctx, "nightly", location, nil)
	require.NoError(t, err)
	assert.Equal(t,
		&client.ClusterBackupResult{BackupID: "nightly", Status: "completed", Tables: []client.TableBackupStatus{
			{Name: "_root", Status: "completed"},
			{Name: "products", Status: "completed"},
			{Name: "users", Status: "completed"},
		}}, made)
	_, err = c.ClusterBackup(ctx, "nightly", location, nil)
	var refusal *client.APIError
	require.ErrorAs(t, err, &refusal)
	assert.Equal(t, http.StatusBadRequest, refusal.StatusCode)

	list, err := c.ListBackups(ctx, "file://"+backups)
	require.NoError(t, err)
	require.Len(t, list, 1)
	_, err = time.Parse(time.RFC3339, list[0].Timestamp)
	require.NoError(t, err)
	assert.Equal(t, client.BackupInfo{
		BackupID:      "nightly",
		Timestamp:     list[0].Timestamp,
		AntflyVersion: "v1.0.0",
		Tables:        []string{"_root", "products", "users"},
	}, list[0])

	set("/users/a", "changed")
	_, err = c.ClusterRestore(ctx, "nightly", location, nil, "")
	require.ErrorAs(t, err, &refusal)
	assert.Equal(t, http.StatusBadRequest, refusal.StatusCode)
	_, err = keys.Delete(ctx, "/products", &etcdclient.DeleteOptions{Recursive: true})
	require.NoError(t, err)
	for _, step := range []struct {
		mode     string
		tables   []string
		statuses []string
		key      string
		value    string
	}{
		{mode: "fail_if_exists", tables: []string{"products"}, statuses: []string{"triggered"}, key: "/products/b", value: "2"},
		{mode: "skip_if_exists", tables: []string{"users"}, statuses: []string{"skipped"}, key: "/users/a", value: "changed"},
		{
			mode:     "overwrite",
			tables:   []string{"products", "users"},
			statuses: []string{"triggered", "triggered"},
			key:      "/users/a",
			value:    "1",
		},
	} {
		result, err := c.ClusterRestore(ctx, "nightly", location, step.tables, step.mode)
		require.NoError(t, err)
		assert.Equal(t, "triggered", result.Status)
		for i, table := range result.Tables {
			assert.Equal(t, client.TableRestoreStatus{Name: step.tables[i], Status: step.statuses[i]}, table)
		}
		require.Eventually(t, func() bool {
			found, err := keys.Get(ctx, step.key, nil)
			return err == nil && found.Node.Value == step.value
		}, antflyTime, 10*time.Millisecond)
	}
}

// antflyTime limits how long a test waits for a condition.
const antflyTime = 20 * time.Second
