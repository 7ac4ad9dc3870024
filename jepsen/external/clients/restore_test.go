//go:build gate

package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/antflydb/antfly/pkg/client"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	etcdclient "go.etcd.io/etcd/client/v2"

	"holdfast/jepsen/process"
)

// TestTableRestoreSurvivesLeaderKill kills the leader while a follower restores a table. The restore continues under
// the next leader, and readers see either the old or the new table.
func TestTableRestoreSurvivesLeaderKill(t *testing.T) {
	ctx := t.Context()
	dir := t.TempDir()
	// Avoid elections on a busy machine.
	cluster := process.TestCluster(t, holdfast, 3, "--backup-dirs", dir, "--election-timeout", "2000")
	follower, err := cluster.Follower(ctx)
	require.NoError(t, err)
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	etcd, err := etcdclient.New(etcdclient.Config{Endpoints: []string{follower.ClientURL}, Transport: transport})
	require.NoError(t, err)
	keys := etcdclient.NewKeysAPI(etcd)
	// Each value is a chunk of the restore.
	const count = 40
	large := strings.Repeat("v", 600<<10)
	for i := range count {
		_, err := keys.Set(ctx, fmt.Sprintf("/table/%02d", i), large, nil)
		require.NoError(t, err)
	}
	c, err := client.NewAntflyClient(follower.ClientURL+"/api/v1", &http.Client{Transport: transport})
	require.NoError(t, err)
	_, err = c.ClusterBackup(ctx, "b", "file://"+dir, []string{"table"})
	require.NoError(t, err)
	for i := range count / 2 {
		_, err := keys.Delete(ctx, fmt.Sprintf("/table/%02d", i), nil)
		require.NoError(t, err)
	}

	_, err = c.ClusterRestore(ctx, "b", "file://"+dir, nil, "overwrite")
	require.NoError(t, err)
	leader, err := cluster.Leader(ctx)
	require.NoError(t, err)
	require.NoError(t, leader.Kill())
	var p struct{ Status, Error string }
	require.Eventually(t, func() bool {
		if found, err := keys.Get(ctx, "/table", nil); err == nil {
			assert.Contains(t, []int{count / 2, count}, len(found.Node.Nodes))
		}
		resp, err := (&http.Client{Transport: transport}).Get(follower.ClientURL + "/api/v1/restore")
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return json.NewDecoder(resp.Body).Decode(&p) == nil && p.Status != "running"
	}, time.Minute, 20*time.Millisecond)
	assert.Equal(t, "completed", p.Status, "%+v", p)
	found, err := keys.Get(ctx, "/table", &etcdclient.GetOptions{Quorum: true})
	require.NoError(t, err)
	assert.Len(t, found.Node.Nodes, count)
}
