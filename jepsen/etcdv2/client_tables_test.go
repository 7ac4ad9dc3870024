package etcdv2

import (
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/internal/clustertest/apis"
	"holdfast/jepsen"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The client records the tables in a backup and the outcome of each table restore.
func TestClientRestoresTables(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		ctx := t.Context()
		dir := t.TempDir()
		cluster := clustertest.New(t, clustertest.Config{NewServer: apis.All})
		cluster.Nodes[0].Config.Backups.Dirs = []string{dir}
		cluster.Start()

		c := &Client{
			Endpoint: cluster.Nodes[0].Endpoint(),
			Timeout:  10 * time.Second,
			Dial:     cluster.Dial,
			Backups:  "file://" + dir + "/c",
			Now:      bubble.Clock(),
		}
		defer c.Close()
		write := func(key, value string) {
			require.Equal(t, jepsen.OK, c.Do(ctx, jepsen.Operation{Op: jepsen.Write, Key: key, Arg: value}).Outcome)
		}
		write("/a/k", "saved")
		write("/b/k", "saved")
		saved := c.backUp("1", nil, time.Minute)
		require.Equal(t, jepsen.OK, saved.Outcome, saved.Error)
		assert.Equal(t, []string{rootTable, "a", "b"}, saved.Saved)
		write("/a/k", "later")
		write("/b/k", "later")

		from := &savedTables{id: "1", index: saved.EtcdIndex}
		outcomes := func(tables []string, mode string) (all []jepsen.Outcome) {
			for _, o := range c.restoreTables(from, tables, mode, time.Minute) {
				all = append(all, o.Outcome)
			}
			return all
		}
		require.Equal(t, []jepsen.Outcome{jepsen.OK}, outcomes([]string{"a"}, overwrite))
		assert.Equal(t, []jepsen.Outcome{jepsen.Fail, jepsen.Fail}, outcomes([]string{"a", "b"}, skipIfExists))
		refused := c.restoreTables(from, []string{"b"}, failIfExists, time.Minute)[0]
		assert.Equal(t, 400, refused.Status)
		assert.Contains(t, refused.Error, tableExists)
		again := c.backUp("1", nil, time.Minute)
		assert.Equal(t, 400, again.Status)
		assert.Contains(t, again.Error, fileExists)
		for key, want := range map[string]string{"/a/k": "saved", "/b/k": "later"} {
			assert.Equal(t, want, c.Do(ctx, jepsen.Operation{Op: jepsen.Read, Key: key}).Result)
		}
	})
}
