//go:build gate

package acceptance_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"io"
	"strings"
	"testing"
	"time"

	"holdfast/jepsen/process"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/transport/certs"

	"github.com/stretchr/testify/require"
)

// A running three-member cluster enables a shared key and self-signed TLS, then rotates the key. No acknowledged write
// is lost, and afterward a peer without the new key is denied access.
func TestPeerKeyRotationLosesNoWrites(t *testing.T) {
	first := bytes.Repeat([]byte{1}, 32)
	second := bytes.Repeat([]byte{2}, 32)
	one := base64.StdEncoding.EncodeToString(first)
	two := base64.StdEncoding.EncodeToString(second)
	c := process.TestCluster(t, process.TestProgram(t), 3)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	w := startWriters(ctx, t, c.URLs())
	for _, flags := range [][]string{
		{"--encrypt", "none," + one, "--peer-auto-tls", "--peer-tls", "prefer"},
		{"--encrypt", one + ",none", "--peer-auto-tls", "--peer-tls", "prefer"},
		{"--encrypt", one, "--peer-auto-tls"},
		{"--encrypt", one + "," + two, "--peer-auto-tls"},
		{"--encrypt", two + "," + one, "--peer-auto-tls"},
		{"--encrypt", two, "--peer-auto-tls"},
	} {
		restartEach(ctx, t, c, flags...)
	}
	w.stop(ctx, t, c)

	store, err := certs.Open(certs.Options{SelfSigned: true, TrustAnyServer: true})
	require.NoError(t, err)
	overTLS := transport.TLS(transport.TCP(), transport.TLSConfig{Client: store.Client})
	knowing := func(key []byte) transport.Network {
		return transport.Secret(overTLS, transport.SecretConfig{Keys: [][]byte{key}})
	}
	for _, m := range c.Members {
		for _, from := range []struct {
			network  transport.Network
			reported error
			logged   string
		}{
			{transport.TCP(), transport.ErrNeedsTLS, "the peer does not use TLS; start it with"},
			{overTLS, transport.ErrNeedsSecret, "this node has an --encrypt key, but the peer has none"},
			{knowing(first), transport.ErrOtherSecret, "the peer uses a different --encrypt key"},
			{knowing(second), nil, ""},
		} {
			err := node.CheckPeer(ctx, from.network, strings.TrimPrefix(m.PeerURL, "http://"))
			require.ErrorIs(t, err, from.reported)
			require.Contains(t, m.LogTail(), from.logged)
		}
	}
	// Recovery must not treat the other members as lost just because they reject the connection.
	stopped := c.Members[0]
	require.NoError(t, stopped.Stop())
	_, err = node.OpenRecovery(ctx, stopped.DataDir, overTLS, io.Discard)
	require.ErrorIs(t, err, transport.ErrNeedsSecret)
	_, err = node.OpenRecovery(ctx, stopped.DataDir, knowing(second), io.Discard)
	require.ErrorIs(t, err, node.ErrMajority)
}

// When a member with a key rejects an unauthenticated peer, both sides log the reason.
func TestUnauthenticatedPeerIsRejected(t *testing.T) {
	key := bytes.Repeat([]byte{1}, 32)
	other := bytes.Repeat([]byte{2}, 32)
	m, err := process.New(process.TestProgram(t), t.TempDir(), "n1")
	require.NoError(t, err)
	m.Extra = []string{"--encrypt", base64.StdEncoding.EncodeToString(key)}
	require.NoError(t, m.Start())
	t.Cleanup(func() { require.NoError(t, m.Stop()) })
	require.NoError(t, m.WaitReady(t.Context()))
	at := strings.TrimPrefix(m.PeerURL, "http://")
	store, err := certs.Open(certs.Options{SelfSigned: true, TrustAnyServer: true})
	require.NoError(t, err)

	friend := transport.Secret(transport.TCP(), transport.SecretConfig{Keys: [][]byte{key}})
	err = node.CheckPeer(t.Context(), friend, at)
	require.NoError(t, err)
	for _, row := range []struct {
		who              string
		network          transport.Network
		reported, logged string
	}{
		{
			who:      "no key",
			network:  transport.TCP(),
			reported: "the peer requires an --encrypt key, but this node has none",
			logged:   "this node has an --encrypt key, but the peer has none",
		},
		{
			who:      "another key",
			network:  transport.Secret(transport.TCP(), transport.SecretConfig{Keys: [][]byte{other}}),
			reported: "the peer uses a different --encrypt key",
			logged:   "the peer uses a different --encrypt key",
		},
		{
			who:      "TLS",
			network:  transport.TLS(transport.TCP(), transport.TLSConfig{Client: store.Client}),
			reported: "this node uses TLS, but the peer does not",
		},
	} {
		err := node.CheckPeer(t.Context(), row.network, at)
		require.ErrorContains(t, err, row.reported, row.who)
		require.Contains(t, m.LogTail(), row.logged, row.who)
	}
}
