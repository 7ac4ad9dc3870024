package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/hex"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/certs"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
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

// baseNetworks lists the layers on which a secret is used.
var baseNetworks = map[string]func(Network) Network{
	"TCP": func(nw Network) Network { return nw },
	"TLS": selfSigned,
}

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
		for name, over := range baseNetworks {
			t.Run(row.name+" over "+name, func(t *testing.T) {
				m := transporttest.NewMemory()
				port := listenWithKeys(t, over(m.Host("n1")), row.listener...)
				c, _, err := DialProto(t.Context(), withKeys(over(m.Host("n2")), row.dialer...), "n1:2380", ProtoLink,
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
}

// A recorded connection reveals no data, and cannot be replayed.
func TestSecretResistsEavesdroppingAndReplay(t *testing.T) {
	m := transporttest.NewMemory()
	port := listenWithKeys(t, m.Host("n1"), keyA)
	recorder := &recordingNetwork{Network: m.Host("n2")}
	c, _, err := DialProto(t.Context(), withKeys(recorder, keyA), "n1:2380", ProtoLink, ClusterIdentity{Cluster: 1})
	require.NoError(t, err)
	_, err = c.Write([]byte("amount=100"))
	require.NoError(t, err)
	require.NoError(t, c.Close())
	require.NotContains(t, recorder.sent.String(), "amount")

	again := dialRaw(t, m, recorder.sent.Bytes()...)
	defer again.Close()
	require.ErrorContains(t, <-port.refused, "bad record MAC")
}

// The public key and the certificate are not secret. Neither end accepts a peer that lacks the private key.
func TestSecretRejectsImpostors(t *testing.T) {
	for name, forge := range map[string]func(genuine, own tls.Certificate) []tls.Certificate{
		"no certificate":      func(_, _ tls.Certificate) []tls.Certificate { return nil },
		"another certificate": func(_, own tls.Certificate) []tls.Certificate { return []tls.Certificate{own} },
		"a copied certificate": func(genuine, own tls.Certificate) []tls.Certificate {
			own.Certificate = genuine.Certificate
			return []tls.Certificate{own}
		},
		"a copied certificate later in the chain": func(genuine, own tls.Certificate) []tls.Certificate {
			own.Certificate = append(own.Certificate, genuine.Certificate...)
			return []tls.Certificate{own}
		},
	} {
		impostor := func(nw Network) Network {
			n := withKeys(nw, keyA).(*secretNetwork)
			own, err := deriveKey(keyB)
			require.NoError(t, err)
			config := n.keys[0].config
			config.Certificates = forge(config.Certificates[0], own.config.Certificates[0])
			return n
		}
		t.Run(name+" at the dialer", func(t *testing.T) {
			m := transporttest.NewMemory()
			port := listenWithKeys(t, m.Host("n1"), keyA, nil)
			_, _, err := DialProto(t.Context(), impostor(m.Host("n2")), "n1:2380", ProtoLink, ClusterIdentity{})
			require.Error(t, err)
			require.Error(t, <-port.refused)
		})
		t.Run(name+" at the listener", func(t *testing.T) {
			m := transporttest.NewMemory()
			l, err := impostor(m.Host("n1")).Listen("n1:2380")
			require.NoError(t, err)
			mux := NewMux(l, ClusterIdentity{})
			defer mux.Close()
			_, err = withKeys(m.Host("n2"), keyA, nil).Dial(t.Context(), "n1:2380")
			require.Error(t, err)
		})
	}
}

// Both ends detect a changed byte, even if it is changed by a relay that terminates the peer TLS.
func TestSecretDetectsTampering(t *testing.T) {
	for name, over := range baseNetworks {
		t.Run(name, func(t *testing.T) {
			m := transporttest.NewMemory()
			tamperer := &tamperingNetwork{Network: over(m.Host("n2"))}
			dialed, accepted := connectThroughMux(t, withKeys(over(m.Host("n1")), keyA), withKeys(tamperer, keyA))
			tamperer.active = true
			_, err := accepted.Write([]byte("amount=100"))
			require.NoError(t, err)
			_, err = dialed.Write([]byte("amount=100"))
			require.NoError(t, err)
			for _, c := range []net.Conn{accepted, dialed} {
				_, err = c.Read(make([]byte, 1))
				require.ErrorContains(t, err, "bad record MAC")
			}
		})
	}
}

// tamperingNetwork changes a byte of each read and write on its outbound connections while it is active.
type tamperingNetwork struct {
	Network
	active bool
}

type tamperingConn struct {
	net.Conn
	active *bool
}

func (n *tamperingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := n.Network.Dial(ctx, addr)
	return tamperingConn{Conn: c, active: &n.active}, err
}

func (c tamperingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.tamper(p[:n])
	return n, err
}

func (c tamperingConn) Write(p []byte) (int, error) {
	p = bytes.Clone(p)
	c.tamper(p)
	return c.Conn.Write(p)
}

func (c tamperingConn) tamper(p []byte) {
	const afterHeader = 5
	if *c.active && len(p) > afterHeader {
		p[afterHeader] ^= 1
	}
}

// A connection counts as encrypted if either layer encrypts it, and the secret does not hide an agent certificate.
func TestSecretKeepsPropertiesOfConnection(t *testing.T) {
	for _, row := range []struct {
		name  string
		key   []byte
		agent bool // both ends use peer TLS with an agent certificate
	}{
		{name: "plaintext"},
		{name: "key", key: keyA},
		{name: "TLS", agent: true},
		{name: "key and TLS", key: keyA, agent: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			ca := newTestCA(t, certs.AuthorityLife)
			var nw Network = transporttest.NewMemory().Host("n1")
			if row.agent {
				nw = withCertificate(t, nw, ca.issue(t, certs.Agent, "n1"))
			}
			nw = withKeys(nw, row.key)
			l, err := nw.Listen("n1:2380")
			require.NoError(t, err)
			defer l.Close()
			go func() {
				c, err := l.Accept()
				if assert.NoError(t, err) {
					defer c.Close()
					_, err = c.Read(make([]byte, 1))
					assert.NoError(t, err)
					assert.Equal(t, row.key != nil || row.agent, IsTLS(c))
					assert.Equal(t, row.agent, IsAgent(c))
				}
			}()

			c, err := nw.Dial(t.Context(), "n1:2380")
			require.NoError(t, err)
			defer c.Close()
			require.Equal(t, row.key != nil || row.agent, IsTLS(c))
			require.Equal(t, row.agent, IsAgent(c))
			_, err = c.Write(appendPreamble(nil, ProtoGossip, ClusterIdentity{}))
			require.NoError(t, err)
			_, err = c.Read(make([]byte, 1))
			require.Error(t, err, "the listener closes the connection after its checks")
		})
	}
}

// The derivation is part of the wire format. The expected key was computed with OpenSSL.
func TestKeyDerivationIsStable(t *testing.T) {
	key, err := deriveKey(keyA)
	require.NoError(t, err)
	require.Equal(t, "28ade5045cee00fd9536f082db0158b674385b3cb4d218bf90e4789ea76bf7ce", hex.EncodeToString(key.public))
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

// A NAT device or a proxy can be between two nodes.
func TestSecretWorksThroughRelay(t *testing.T) {
	m := transporttest.NewMemory()
	listenWithKeys(t, m.Host("n1"), keyA)
	l, err := m.Host("n3").Listen("n3:2380")
	require.NoError(t, err)
	defer l.Close()
	var relaying sync.WaitGroup
	relaying.Go(func() { relay(t.Context(), l, m.Host("n3")) })
	c, _, err := DialProto(t.Context(), withKeys(m.Host("n2"), keyA), "n3:2380", ProtoLink, ClusterIdentity{Cluster: 1})
	require.NoError(t, err)
	require.NoError(t, c.Close())
	relaying.Wait()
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

// A mismatch of the TLS settings has a clear error, with or without a key.
func TestTLSMismatchHasClearError(t *testing.T) {
	for _, key := range [][]byte{nil, keyA} {
		m := transporttest.NewMemory()
		listenWithKeys(t, m.Host("n1"), key)
		_, err := withKeys(secured(m.Host("n2")), key).Dial(t.Context(), "n1:2380")
		require.ErrorIs(t, err, ErrWithoutTLS)
		require.True(t, IsSettingsError(err))

		m = transporttest.NewMemory()
		listenWithKeys(t, secured(m.Host("n1")), key)
		_, _, err = DialProto(t.Context(), withKeys(m.Host("n2"), key), "n1:2380", ProtoLink, ClusterIdentity{})
		require.ErrorIs(t, err, ErrNeedsTLS)
	}
}

// No input admits an unauthenticated peer.
func FuzzForeignPeer(f *testing.F) {
	network := withKeys(nil, keyA).(*secretNetwork)
	f.Add(append([]byte(secretHead), make([]byte, 64)...))
	f.Add(append(append([]byte(secretHead), network.keys[0].public...), "\x16\x03\x01\x00\x04\x01\x00\x00\x00"...))
	f.Add(appendPreamble(nil, ProtoNode, ClusterIdentity{Cluster: 1}))
	f.Add([]byte("GET / HT"))
	f.Fuzz(func(t *testing.T, b []byte) {
		c := &secretConn{Conn: &scripted{in: bytes.NewReader(b)}, network: network}
		_, err := c.Read(make([]byte, 1))
		require.Error(t, err)
		require.False(t, c.admitted.Load())
		_, err = network.keys[0].handshake(&scripted{in: bytes.NewReader(b)}, tls.Client)
		require.Error(t, explainRejection(err))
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
