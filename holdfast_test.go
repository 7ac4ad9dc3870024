package holdfast

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

func TestMemberRestartsOnOtherFreePorts(t *testing.T) {
	cfg := Config{DataDir: t.TempDir(), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0"}
	for _, revision := range []int64{2, 3} {
		d, err := Start(t.Context(), cfg)
		require.NoError(t, err)
		require.NoError(t, d.WaitReady(t.Context()))
		result, err := d.member.V3(node.Embedder()).Do(t.Context(), &mvcc.Put{Key: "k"}, false)
		require.NoError(t, err)
		assert.Equal(t, revision, result.Revision)
		assert.True(t, d.IsLeader(t.Context()))
		require.NoError(t, d.Close())
		require.NoError(t, d.Close())
		assert.False(t, d.IsLeader(t.Context()))
	}
}

func TestMemberWithoutQuorumListensButIsNotReady(t *testing.T) {
	d, err := Start(t.Context(), Config{
		Name:           "a",
		DataDir:        t.TempDir(),
		ClientAddr:     "127.0.0.1:0",
		PeerAddr:       "127.0.0.1:0",
		InitialCluster: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"},
	})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	err = d.WaitReady(ctx)
	assert.ErrorIs(t, err, ErrNotReady)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
	assert.False(t, d.IsLeader(t.Context()))
	_, err = Start(t.Context(), Config{DataDir: t.TempDir(), ClientAddr: strings.TrimPrefix(d.Endpoint(), "http://")})
	assert.ErrorContains(t, err, "listen for clients")
	require.NoError(t, d.Close())
	<-d.Done()
	assert.Equal(t, ErrNotReady, d.WaitReady(t.Context()), "a stopped member does not wait")
}

// memoryConfig returns the configuration of a member of a cluster whose hosts are named like its members.
func memoryConfig(t *testing.T, network *transporttest.Memory, name string, members ...string) Config {
	host := network.Host(name)
	clients, err := host.Listen(name + ":2379")
	require.NoError(t, err)
	cfg := Config{Name: name, DataDir: t.TempDir(), ClientListener: clients, Network: host, InitialCluster: map[string]string{}}
	for _, member := range members {
		cfg.InitialCluster[member] = member + ":2380"
	}
	return cfg
}

// mustStart starts a member, and cancels the context of its start.
func mustStart(t *testing.T, cfg Config) *Daemon {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	d, err := Start(ctx, cfg)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, d.Close()) })
	return d
}

func TestMemberWithoutDataIsReplaced(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		config := func(name string) Config { return memoryConfig(t, network, name, "a", "b", "c") }
		a, b, c := mustStart(t, config("a")), mustStart(t, config("b")), mustStart(t, config("c"))
		for _, d := range []*Daemon{a, b, c} {
			require.NoError(t, d.WaitReady(t.Context()))
		}
		written, err := c.member.V3(node.Embedder()).Do(t.Context(), &mvcc.Put{Key: "k"}, false)
		require.NoError(t, err)
		require.NoError(t, c.Close())

		_, err = Start(t.Context(), config("c")) // with a new directory
		require.ErrorIs(t, err, node.ErrBootstrapped)
		require.NoError(t, a.member.RemoveMember(t.Context(), node.Embedder(), c.member.ID()))
		_, err = a.member.AddMember(t.Context(), node.Embedder(), []string{"http://c:2380"}, false)
		require.NoError(t, err)

		cfg := config("c")
		cfg.Existing = true
		replacement := mustStart(t, cfg)
		require.NoError(t, replacement.WaitReady(t.Context()))
		assert.NotEqual(t, c.member.ID(), replacement.member.ID())
		next, err := replacement.member.V3(node.Embedder()).Do(t.Context(), &mvcc.Put{Key: "k"}, false)
		require.NoError(t, err)
		assert.Equal(t, written.Revision+1, next.Revision)
	})
}

func TestIsLeaderReturnsWhenItsContextIsDone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		var members []*Daemon
		for _, name := range []string{"a", "b"} {
			members = append(members, mustStart(t, memoryConfig(t, network, name, "a", "b")))
		}
		for _, d := range members {
			require.NoError(t, d.WaitReady(t.Context()))
		}
		leader := slices.IndexFunc(members, func(d *Daemon) bool { return d.IsLeader(t.Context()) })
		require.GreaterOrEqual(t, leader, 0)

		const timeout = 10 * time.Millisecond
		network.SetRoundTrip(10 * timeout)
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		assert.False(t, members[leader].IsLeader(ctx))
		assert.True(t, members[leader].IsLeader(t.Context()))
	})
}

func TestBlockedStartReturnsItsReason(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := transporttest.NewMemory()
		other := mustStart(t, memoryConfig(t, network, "b", "b"))
		require.NoError(t, other.WaitReady(t.Context()))

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := Start(ctx, memoryConfig(t, network, "a", "a", "b"))
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.ErrorContains(t, err, "waiting for b:2380, which belongs to another cluster")

		require.NoError(t, other.Close())
		mustStart(t, memoryConfig(t, network, "a", "a", "b")) // the failed start has closed its ports
	})
}

func TestFailedStartClosesListener(t *testing.T) {
	for message, cfg := range map[string]Config{
		"listen for peers": {PeerAddr: "no port"},
		"at most a fifth":  {PeerAddr: "127.0.0.1:0", ElectionTimeout: 200 * time.Millisecond},
		"at least 10ms":    {PeerAddr: "127.0.0.1:0", HeartbeatInterval: 100},
		"start member":     {PeerAddr: "127.0.0.1:0", InitialCluster: map[string]string{"other": "127.0.0.1:1"}},
	} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		cfg.ClientListener = listener
		cfg.DataDir = t.TempDir()
		_, err = Start(t.Context(), cfg)
		assert.ErrorContains(t, err, message)
		assert.ErrorIs(t, listener.Close(), net.ErrClosed)
	}
}

func TestWildcardClientAddressIsAdvertisedWithPeerHost(t *testing.T) {
	cfg := Config{Name: "a", InitialCluster: map[string]string{"a": "a.example:2380", "b": "b.example:2380"}}
	for address, host := range map[string]string{":0": "a.example", "127.0.0.1:0": "127.0.0.1"} {
		listener, err := net.Listen("tcp", address)
		require.NoError(t, err)
		port := listener.Addr().(*net.TCPAddr).Port
		assert.Equal(t, fmt.Sprintf("http://%s:%d", host, port), cfg.advertisedURL(listener))
		require.NoError(t, listener.Close())
	}
}

func TestStartRejectsInvalidName(t *testing.T) {
	_, err := Start(t.Context(), Config{
		Name: "node 1", DataDir: t.TempDir(), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0",
	})
	require.ErrorContains(t, err, `name "node 1": must not contain spaces`)
}
