package node_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/auth"
	"holdfast/node/health"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	onlyRoot   = "users:\n- {name: root, password-file: root}\n"
	rootAndApp = onlyRoot + "- {name: app, password-file: app}\n"
)

// declare gives nodes a users file, and pairs of a file name and its text. Then it lets the bubble's clock run until they have taken
// effect, and the members have exchanged their warnings.
func declare(t *testing.T, nodes []*clustertest.Node, pairs ...string) {
	for _, n := range nodes {
		if n.Config.UsersFile == "" {
			n.Config.UsersFile = filepath.Join(t.TempDir(), "users")
		}
		for pair := range slices.Chunk(pairs, 2) {
			require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(n.Config.UsersFile), pair[0]), []byte(pair[1]), 0o600))
		}
	}
	time.Sleep(10 * time.Second)
}

// leaderAndFollowers returns the leader as a list of one, and the other nodes.
func leaderAndFollowers(c *clustertest.Cluster) (leader, followers []*clustertest.Node) {
	l := c.Leader()
	return []*clustertest.Node{l}, slices.DeleteFunc(slices.Clone(c.Nodes), func(n *clustertest.Node) bool { return n == l })
}

func login(t *testing.T, c *clustertest.Cluster, name, password string) (node.Caller, error) {
	token, err := c.Leader().Member().Login(t.Context(), node.Caller{}, name, password)
	return node.Caller{Authorization: []byte("Bearer " + token)}, err
}

func requirePassword(t *testing.T, c *clustertest.Cluster, name, password string) {
	t.Helper()
	_, err := login(t, c, name, password)
	require.NoError(t, err)
}

func TestUsersFileOfMajorityApplies(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.New(t, clustertest.Config{Members: 3})
		declare(t, c.Nodes, "users", rootAndApp, "root", "r1", "app", "a1")
		c.Start()
		leader, followers := leaderAndFollowers(c)
		stored := c.Leader().Member().Access
		require.True(t, stored().Enabled)
		require.EqualValues(t, 1, stored().Revision)

		declare(t, leader, "users", onlyRoot+"- {name: app, absent: true}")
		assert.EqualValues(t, 1, stored().Revision, "only the leader removes the user")
		assert.Contains(t, strings.Join(followers[0].Health().Causes, "\n"), "is not in effect, because a majority")

		// Each password has its own majority, which need not include the leader.
		declare(t, leader, "users", rootAndApp, "app", "a2")
		declare(t, followers[:1], "root", "r2")
		assert.EqualValues(t, 1, stored().Revision)
		declare(t, followers[1:], "root", "r2", "app", "a2")
		requirePassword(t, c, "root", "r2")
		requirePassword(t, c, "app", "a2")
		assert.Contains(t, strings.Join(followers[0].Health().Causes, "\n"), `the password of user "root" is not in effect`)

		declare(t, leader, "users", "invalid")
		declare(t, followers, "users", onlyRoot+"- {name: app, absent: true}")
		assert.Nil(t, stored().User("app"))
		declare(t, c.Nodes, "users", onlyRoot, "root", "r2")
		assert.Equal(t, health.Healthy, followers[0].Health().State)
	})
}

func TestUnchangedUsersFileWritesNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.Start(t, clustertest.Config{Members: 3})
		enableAuth(t, c)
		caller, err := login(t, c, "ann", "secret")
		require.NoError(t, err)
		before := c.Leader().Member().Access()

		for range 2 { // the first round adds the setting
			for i, n := range c.Nodes {
				n.Stop()
				declare(t, c.Nodes[i:i+1], "users", onlyRoot+"- {name: ann, password-file: root}", "root", "secret\n")
				n.Start()
				n.WaitReady()
			}
		}
		declare(t, nil)
		assert.Equal(t, before.Revision, c.Leader().Member().Access().Revision)
		_, err = c.Leader().Authorize(caller, node.AnyUser)
		assert.NoError(t, err, "the login has ended")
	})
}

func TestNewClusterWaitsForUsersFile(t *testing.T) {
	for name, files := range map[string][3][]string{
		"different passwords": {{"users", onlyRoot, "root", "a"}, {"users", onlyRoot, "root", "b"}, {"users", onlyRoot, "root", "c"}},
		"missing passwords":   {{"users", onlyRoot, "root", "a"}, {"users", onlyRoot}, {"users", onlyRoot}},
		"invalid files":       {{"users", onlyRoot, "root", "a"}, {"users", ""}, {"users", ""}},
		"missing setting":     {{"users", onlyRoot, "root", "a"}, {"users", onlyRoot}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := clustertest.New(t, clustertest.Config{Members: 3})
				for i, pairs := range files {
					if pairs != nil {
						declare(t, c.Nodes[i:i+1], pairs...)
					}
				}
				for _, n := range c.Nodes {
					n.Start()
				}
				declare(t, nil)
				for _, n := range c.Nodes {
					require.False(t, n.Member().Ready())
				}
				declare(t, c.Nodes[1:2], files[0]...)
				requirePassword(t, c, "root", "a")
			})
		})
	}
}

func TestFullStoreAppliesUsersFile(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.New(t, clustertest.Config{})
		c.Nodes[0].Config.QuotaBytes = kernel.MinQuotaBytes
		large := "roles: [{name: large, permissions: [{access: read, key: " + strings.Repeat("k", kernel.MinQuotaBytes) + "}]}]"
		declare(t, c.Nodes, "users", onlyRoot+large, "root", "r1")
		c.Start()
		_, _, err := c.Leader().Member().ChangeAccess(t.Context(), node.Embedder(), auth.AddUser("unlisted", ""))
		require.ErrorContains(t, err, "quota")
		declare(t, c.Nodes, "users", rootAndApp, "root", "r2", "app", "a1")
		requirePassword(t, c, "root", "r2")
		requirePassword(t, c, "app", "a1")
	})
}

// seekableBytes is an archive in memory.
type seekableBytes struct{ *bytes.Reader }

func (seekableBytes) Close() error { return nil }

// archiveOf returns a value for Config.InitialData.
func archiveOf(t *testing.T, source *clustertest.Cluster) func(context.Context) (io.ReadSeekCloser, error) {
	snapshot, err := source.Leader().Member().Snapshot(node.Embedder(), 0)
	require.NoError(t, err)
	var archive bytes.Buffer
	require.NoError(t, errors.Join(snapshot.WriteArchive(&archive), snapshot.Close()))
	return func(context.Context) (io.ReadSeekCloser, error) {
		return seekableBytes{Reader: bytes.NewReader(archive.Bytes())}, nil
	}
}

func TestCopyDoesNotServeWithPasswordsOfItsSource(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		source := clustertest.Start(t, clustertest.Config{})
		enableAuth(t, source)
		c := clustertest.New(t, clustertest.Config{})
		n := c.Nodes[0]
		n.Config.InitialData = archiveOf(t, source)
		declare(t, c.Nodes, "users", onlyRoot)
		n.Start()
		declare(t, nil)
		require.True(t, n.Member().Access().Enabled)
		require.False(t, n.Member().Ready())
		declare(t, c.Nodes, "root", "r1")
		requirePassword(t, c, "root", "r1")
	})
}

func TestHungSourceDoesNotDelayShutdown(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := clustertest.New(t, clustertest.Config{}).Nodes[0]
		source := make(chan struct{})
		n.Config.InitialData = func(context.Context) (io.ReadSeekCloser, error) {
			source <- struct{}{}
			<-source
			return nil, os.ErrNotExist
		}
		n.Start()
		<-source
		require.False(t, n.Member().Ready())
		n.Stop()
		close(source)
	})
}

func TestInitialDataPrecedesUsersFileAndClients(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		source := clustertest.Start(t, clustertest.Config{})
		changeAccess(t, source, auth.AddUser("migrated", ""))
		changeAccess(t, source, auth.CreateRole(access.Role{Name: access.GuestRole, Read: []string{"/*"}, Write: []string{"/*"}}))
		open := archiveOf(t, source)

		c := clustertest.New(t, clustertest.Config{Members: 3})
		declare(t, c.Nodes, "users", onlyRoot, "root", "r1")
		var isAvailable atomic.Bool
		var reads atomic.Int64
		for _, n := range c.Nodes {
			n.Config.InitialData = func(ctx context.Context) (io.ReadSeekCloser, error) {
				if !isAvailable.Load() {
					return nil, os.ErrNotExist
				}
				reads.Add(1)
				return open(ctx)
			}
			n.Start()
		}
		declare(t, nil)
		first := c.Leader()
		require.False(t, first.Member().Ready())
		require.Zero(t, first.Member().Access().Revision)

		first.Stop()
		isAvailable.Store(true)
		first.Start()
		declare(t, nil)
		requirePassword(t, c, "root", "r1")
		assert.NotNil(t, first.Member().Access().User("migrated"))
		assert.Nil(t, first.Member().Access().Role(access.GuestRole))
		assert.EqualValues(t, 1, reads.Load())
	})
}
