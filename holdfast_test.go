//go:build gate

package holdfast

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"holdfast/internal/clustertest"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

func TestMemberRestartsOnOtherFreePorts(t *testing.T) {
	cfg := Config{DataDir: t.TempDir(), ClientAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0"}
	for _, revision := range []int64{2, 3} {
		d, err := Start(cfg)
		require.NoError(t, err)
		require.NoError(t, d.WaitReady(time.Minute))
		result, err := d.member.V3(node.Embedder()).Do(t.Context(), &mvcc.Put{Key: "k"}, false)
		require.NoError(t, err)
		assert.Equal(t, revision, result.Revision)
		assert.True(t, d.IsLeader())
		require.NoError(t, d.Close())
		require.NoError(t, d.Close())
		assert.False(t, d.IsLeader())
	}
}

func TestMemberWithoutQuorumListensButIsNotReady(t *testing.T) {
	d, err := Start(Config{
		Name:           "a",
		DataDir:        t.TempDir(),
		ClientAddr:     "127.0.0.1:0",
		PeerAddr:       "127.0.0.1:0",
		InitialCluster: map[string]string{"a": "127.0.0.1:1", "b": "127.0.0.1:2"},
	})
	require.NoError(t, err)
	assert.ErrorIs(t, d.WaitReady(time.Millisecond), ErrNotReady)
	assert.False(t, d.IsLeader())
	_, err = Start(Config{DataDir: t.TempDir(), ClientAddr: strings.TrimPrefix(d.Endpoint(), "http://")})
	assert.ErrorContains(t, err, "listen for clients")
	require.NoError(t, d.Close())
	<-d.Done()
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
		_, err = Start(cfg)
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
