package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/certs"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

var (
	keyA = bytes.Repeat([]byte{'a'}, 32)
	keyB = bytes.Repeat([]byte{'b'}, 32)
)

func init() {
	networks["secret"] = func() (Network, string) {
		return handshakingNetwork{Network: withKeys(transporttest.NewMemory().Host("n1"), keyA)}, "n1:0"
	}
	networks["secret over tls"] = func() (Network, string) {
		return handshakingNetwork{Network: withKeys(secured(transporttest.NewMemory().Host("n1")), keyA)}, "n1:0"
	}
}

func withKeys(nw Network, keys ...[]byte) Network { return Secret(nw, SecretConfig{Keys: keys}) }

// keyedPort is a peer port that requires shared-key authentication.
type keyedPort struct {
	*Mux
	refused chan error
	behind  chan net.Addr
}

func listenWithKeys(t *testing.T, nw Network, keys ...[]byte) keyedPort {
	t.Helper()
	p := keyedPort{refused: make(chan error, 1), behind: make(chan net.Addr, 1)}
	l, err := Secret(nw, SecretConfig{
		Keys:           keys,
		OnReject:       func(_ net.Addr, cause error) { p.refused <- cause },
		OnSecondaryKey: func(a net.Addr) { p.behind <- a },
	}).Listen("n1:2380")
	require.NoError(t, err)
	p.Mux = NewMux(l, ClusterIdentity{Cluster: 1})
	p.Listener(ProtoLink)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return p
}

// Two nodes connect if the listener accepts the dialer's key. Otherwise both sides report the mismatch. Peers that do
// not use the first key are reported, so that an operator can track a key change.
func TestPeersConnectOnlyWithAcceptedKey(t *testing.T) {
	for _, row := range []struct {
		name              string
		listener, dialer  [][]byte
		dialled, accepted error
		behind            bool
	}{
		{name: "no keys"},
		{name: "the same key", listener: [][]byte{keyA}, dialer: [][]byte{keyA}},
		{name: "another key", listener: [][]byte{keyA}, dialer: [][]byte{keyB}, dialled: ErrOtherSecret, accepted: ErrOtherSecret},
		{name: "only the listener", listener: [][]byte{keyA}, dialled: ErrNeedsSecret, accepted: ErrWithoutSecret},
		{name: "only the dialer", dialer: [][]byte{keyA}, dialled: ErrWithoutSecret, accepted: ErrNeedsSecret},
		{name: "the second key", listener: [][]byte{keyA, keyB}, dialer: [][]byte{keyB, keyA}, behind: true},
		{name: "no key yet", listener: [][]byte{keyA, nil}, dialer: [][]byte{nil, keyA}, behind: true},
		{name: "none is first", listener: [][]byte{nil, keyA}, dialer: [][]byte{nil}},
		{
			name:     "key no longer accepted",
			listener: [][]byte{keyA},
			dialer:   [][]byte{nil, keyA},
			dialled:  ErrNeedsSecret,
			accepted: ErrWithoutSecret,
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			m := transporttest.NewMemory()
			port := listenWithKeys(t, m.Host("n1"), row.listener...)
			c, _, err := DialProto(t.Context(), withKeys(m.Host("n2"), row.dialer...), "n1:2380", ProtoLink,
				ClusterIdentity{Cluster: 1})
			require.ErrorIs(t, err, row.dialled)
			require.Equal(t, row.dialled != nil, IsSettingsError(err))
			if row.accepted != nil {
				require.ErrorIs(t, <-port.refused, row.accepted)
				return
			}
			require.NoError(t, err)
			require.NoError(t, c.Close())
			require.Len(t, port.refused, 0)
			require.Equal(t, row.behind, len(port.behind) > 0)
		})
	}
}

// Authentication messages cannot be replayed or reflected.
func TestHandshakeRejectsReplayAttack(t *testing.T) {
	m := transporttest.NewMemory()
	port := listenWithKeys(t, m.Host("n1"), keyA)
	recorder := &recordingNetwork{Network: m.Host("n2")}
	c, _, err := DialProto(t.Context(), withKeys(recorder, keyA), "n1:2380", ProtoLink, ClusterIdentity{Cluster: 1})
	require.NoError(t, err)
	require.NoError(t, c.Close())
	require.Greater(t, recorder.sent.Len(), headBytes+3*secretBytes)

	again := dialRaw(t, m, recorder.sent.Bytes()...)
	defer again.Close()
	_, err = readSecretResponse(again)
	require.NoError(t, err, "the new nonce")
	_, err = readSecretResponse(again)
	require.ErrorIs(t, err, ErrOtherSecret)
	require.ErrorIs(t, <-port.refused, ErrOtherSecret)

	l, err := m.Host("n3").Listen("n3:2380")
	require.NoError(t, err)
	defer l.Close()
	go func() {
		mirror, err := l.Accept()
		if err != nil {
			return
		}
		defer mirror.Close()
		// The dialer expects 40 bytes and has sent 72: its nonce comes back as the challenge.
		hello := make([]byte, headBytes+2*secretBytes)
		if _, err := io.ReadFull(mirror, hello); err != nil {
			return
		}
		_, _ = mirror.Write(hello[:headBytes+secretBytes])
		claim := make([]byte, secretBytes)
		if _, err := io.ReadFull(mirror, claim); err != nil {
			return
		}
		_, _ = mirror.Write(appendSecretMessage(nil, claim))
	}()
	_, err = withKeys(m.Host("n2"), keyA).Dial(t.Context(), "n3:2380")
	require.ErrorIs(t, err, ErrOtherSecret)
}

// recordingNetwork records the data sent on its outbound connections.
type recordingNetwork struct {
	Network
	sent bytes.Buffer
}

type recordingConn struct {
	net.Conn
	sent *bytes.Buffer
}

func (n *recordingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	return recordingConn{Conn: c, sent: &n.sent}, err
}

func (c recordingConn) Write(p []byte) (int, error) {
	c.sent.Write(p)
	return c.Conn.Write(p)
}

// An attacker that a node dials, for example at a former member's address, cannot relay the proof to another node. If
// the attacker intercepts the traffic, only TLS prevents this, regardless of the attacker's certificates.
func TestHandshakeRejectsRelayAttack(t *testing.T) {
	for _, row := range []struct {
		name    string
		address string // the attacker's address
		over    func(Network) Network
		want    error
	}{
		{name: "another address", address: "n3:2380", over: func(nw Network) Network { return nw }, want: ErrRelayed},
		{name: "another address, TLS", address: "n3:2380", over: selfSigned, want: ErrRelayed},
		{name: "the same address, TLS", address: "n1:2380", over: selfSigned, want: ErrRelayed},
		{name: "the same address", address: "n1:2380", over: func(nw Network) Network { return nw }, want: nil},
	} {
		t.Run(row.name, func(t *testing.T) {
			theirs := transporttest.NewMemory()
			ours := transporttest.NewMemory()
			port := listenWithKeys(t, row.over(theirs.Host("n1")), keyA)
			host, _, err := net.SplitHostPort(row.address)
			require.NoError(t, err)
			l, err := row.over(ours.Host(host)).Listen(row.address)
			require.NoError(t, err)
			defer l.Close()
			passed := make(chan struct{})
			go func() {
				defer close(passed)
				relay(t.Context(), l, row.over(theirs.Host("n3")))
			}()
			c, err := withKeys(row.over(ours.Host("n2")), keyA).Dial(t.Context(), row.address)
			require.ErrorIs(t, err, row.want)
			if row.want != nil {
				require.ErrorIs(t, <-port.refused, row.want)
			} else {
				require.NoError(t, c.Close())
			}
			<-passed
		})
	}
}

// selfSigned adds TLS that trusts any certificate.
func selfSigned(nw Network) Network {
	store, err := certs.Open(certs.Options{SelfSigned: true, TrustAnyServer: true})
	if err != nil {
		panic(err)
	}
	return TLS(nw, TLSConfig{Server: store.Server, Client: store.Client})
}

// relay relays the next connection on l to n1.
func relay(ctx context.Context, l net.Listener, to Network) {
	from, err := l.Accept()
	if err != nil {
		return
	}
	defer from.Close()
	onward, err := to.Dial(ctx, "n1:2380")
	if err != nil {
		return
	}
	back := make(chan struct{})
	go func() {
		defer close(back)
		_, _ = io.Copy(from, onward)
		_ = from.Close()
	}()
	_, _ = io.Copy(onward, from)
	_ = onward.Close()
	<-back
}

// A node that uses TLS gets a clear error from a plaintext peer.
func TestTLSClientGetsClearErrorFromPlaintextPeer(t *testing.T) {
	m := transporttest.NewMemory()
	listenWithKeys(t, m.Host("n1"))
	_, err := secured(m.Host("n2")).Dial(t.Context(), "n1:2380")
	require.ErrorIs(t, err, ErrWithoutTLS)
	require.True(t, IsSettingsError(err))
}

// No input admits an unauthenticated peer, and only the authentication messages are read.
func FuzzForeignPeer(f *testing.F) {
	f.Add(appendSecretMessage(nil, make([]byte, 3*secretBytes)))
	f.Add(appendPreamble(nil, ProtoNode, ClusterIdentity{Cluster: 1}))
	f.Add([]byte("GET / HT"))
	f.Fuzz(func(t *testing.T, b []byte) {
		peer := &scripted{in: bytes.NewReader(b)}
		c := &secretConn{Conn: peer, cfg: &SecretConfig{Keys: [][]byte{keyA}}}
		_, err := c.Read(make([]byte, 1))
		require.Error(t, err)
		require.LessOrEqual(t, len(b)-peer.in.Len(), headBytes+3*secretBytes)
		require.True(t, IsSettingsError(err) || errors.Is(err, ErrPreamble) || errors.Is(err, io.EOF) ||
			errors.Is(err, io.ErrUnexpectedEOF), "%v", err)
		require.Error(t, proveAsDialer(&scripted{in: bytes.NewReader(b)}, keyA))
	})
}

// scripted is a connection that returns fixed data and ignores writes.
type scripted struct {
	net.Conn
	in *bytes.Reader
}

func (c *scripted) Read(p []byte) (int, error)  { return c.in.Read(p) }
func (c *scripted) Write(p []byte) (int, error) { return len(p), nil }
func (c *scripted) SetDeadline(time.Time) error { return nil }
func (c *scripted) LocalAddr() net.Addr         { return transporttest.Addr("n1:2380") }
func (c *scripted) RemoteAddr() net.Addr        { return transporttest.Addr("n2:1") }

// After a rejection, the listener waits for the peer to close the connection. Closing first would reset it if input
// is unread, and the peer would lose the reason.
func TestListenerWaitsForRejectedPeerToClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := transporttest.NewMemory()
		port := listenWithKeys(t, m.Host("n1"), keyA, nil)
		old := appendPreamble(nil, ProtoLink, ClusterIdentity{})
		old[5] = 2
		c := dialRaw(t, m, old...)
		response, err := readPreamble(c)
		require.NoError(t, err)
		require.EqualValues(t, statusForeign, response.proto)
		synctest.Wait()
		require.Zero(t, port.Stats().ClosedBadPreamble)
		require.NoError(t, c.Close())
		synctest.Wait()
		require.EqualValues(t, 1, port.Stats().ClosedBadPreamble)
	})
}
