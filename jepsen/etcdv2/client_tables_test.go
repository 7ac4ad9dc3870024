package etcdv2

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/httpd"
	"holdfast/httpd/daemon"
	"holdfast/internal/logs"
	"holdfast/jepsen"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/transport/transporttest"
)

// The client records the tables in a backup and the outcome of each table restore.
func TestClientRestoresTables(t *testing.T) {
	network := transporttest.NewMemory()
	dir := t.TempDir()
	host := network.Host("m1")
	log := logs.New(logs.Options{Output: t.Output()})
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	n := node.New(node.Config{Backups: backup.Locations{Dirs: []string{dir}}, Config: node.ClusterConfig{
		Name:       "m1",
		DataDir:    t.TempDir(),
		Network:    host,
		ListenPeer: []string{"m1:2380"},
		PeerURLs:   []string{"http://m1:2380"},
		ClientURLs: []string{"http://m1:2379"},
		Token:      "t",
		Fatal:      func(err error) { t.Errorf("fatal: %v", err) },
	}})
	go func() {
		ended <- daemon.Run(ctx, daemon.RunConfig{
			Node: n, Server: httpd.New(n, httpd.Config{Network: host, Log: log}), Log: log,
			ClientPorts: func() ([]net.Listener, error) {
				l, err := host.Listen("m1:2379")
				return []net.Listener{l}, err
			},
		})
	}()
	defer func() { stop(); assert.NoError(t, <-ended) }()

	start := time.Now()
	c := &Client{
		Endpoint: "http://m1:2379",
		Timeout:  10 * time.Second,
		Dial:     network.Host("c").Dial,
		Backups:  "file://" + dir + "/c",
		Now:      func() int64 { return int64(time.Since(start)) },
	}
	defer c.Close()
	write := func(key, value string) {
		require.Eventually(t,
			func() bool {
				return c.Do(ctx, jepsen.Operation{Op: jepsen.Write, Key: key, Arg: value}).Outcome == jepsen.OK
			}, 20*time.Second,
			10*time.Millisecond)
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
	require.Eventually(t, func() bool { // retry until the member is ready
		return outcomes([]string{"a"}, overwrite)[0] == jepsen.OK
	}, 20*time.Second, 10*time.Millisecond)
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
}
