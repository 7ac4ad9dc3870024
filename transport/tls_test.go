package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/certs"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

func init() {
	networks["tls"] = func() (Network, string) {
		return handshakingNetwork{Network: secured(transporttest.NewMemory().Host("n1"))}, "n1:0"
	}
}

// secured adds TLS to a network. One certificate serves both ends.
func secured(nw Network) Network {
	dir, err := os.MkdirTemp("", "tls")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	cert := filepath.Join(dir, "cert")
	key := filepath.Join(dir, "key")
	issued, err := certs.SelfSigned([]string{"n1", "127.0.0.1"}, certs.CertificateLife)
	if err == nil {
		err = issued.Save(cert, key)
	}
	if err != nil {
		panic(err)
	}
	store, err := certs.Open(certs.Options{CertFile: cert, KeyFile: key, CAFile: cert, VerifyClients: true})
	if err != nil {
		panic(err)
	}
	server := store.Server()
	client := store.Client()
	return TLS(nw, TLSConfig{Server: func() *tls.Config { return server }, Client: func() *tls.Config { return client }})
}

// handshakingNetwork is a network whose Accept performs the handshake, like a server's first Read.
type handshakingNetwork struct{ Network }

func (s handshakingNetwork) Listen(addr string) (net.Listener, error) {
	l, err := s.Network.Listen(addr)
	return handshakingListener{Listener: l}, err
}

type handshakingListener struct{ net.Listener }

func (l handshakingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		_, err = c.Read(nil)
	}
	return c, err
}

// A server closes connections from its accept loop, so a peer must not be able to delay Close.
func TestTLSCloseDoesNotWaitForStalledPeer(t *testing.T) {
	for _, name := range []string{"tls", "secret", "secret over tls"} {
		synctest.Test(t, func(t *testing.T) {
			nw, addr := networks[name]()
			l, err := nw.Listen(addr)
			require.NoError(t, err)
			defer l.Close()
			dialed, accepted := connect(t, nw, l)
			for _, c := range []net.Conn{dialed, accepted} {
				require.NoError(t, c.SetWriteDeadline(time.Now().Add(time.Second)))
				_, err = c.Write(make([]byte, 2*transporttest.BufferSize))
				requireTimeout(t, err)
			}

			began := time.Now()
			require.NoError(t, errors.Join(dialed.Close(), accepted.Close()), name)
			require.Zero(t, time.Since(began), name)
		})
	}
}

// PeerName returns the verified certificate's name after the handshake, and "" without TLS.
func TestPeerNameComesFromVerifiedCertificate(t *testing.T) {
	nw := handshakingNetwork{Network: secured(transporttest.NewMemory().Host("n1"))}
	l, err := nw.Listen("n1:0")
	require.NoError(t, err)
	defer l.Close()
	a, b := connect(t, nw, l)
	require.Equal(t, "holdfast", PeerName(a))
	require.Equal(t, "holdfast", PeerName(b))
	local, remote := net.Pipe()
	defer local.Close()
	defer remote.Close()
	require.Empty(t, PeerName(local))
}

// Only a user certificate names a user. The peer port recognizes an agent certificate, and the client port does not.
func TestUserNameIsReadOnlyFromUserCertificates(t *testing.T) {
	path := func(dir, name string) string { return filepath.Join(dir, name) }
	dir := t.TempDir()
	ca, err := certs.NewAuthority("test", certs.AuthorityLife)
	require.NoError(t, err)
	require.NoError(t, ca.Save(path(dir, "ca.crt"), path(dir, "ca.key")))
	authority, err := certs.OpenAuthority(path(dir, "ca.crt"), path(dir, "ca.key"))
	require.NoError(t, err)
	for kind, user := range map[certs.Kind]string{certs.User: "root", certs.Member: "", certs.Agent: ""} {
		own := t.TempDir()
		o := certs.Options{
			CertFile:      path(own, "crt"),
			KeyFile:       path(own, "key"),
			CAFile:        path(dir, "ca.crt"),
			VerifyClients: true,
		}
		issued, err := authority.Issue(kind, "root", []string{"n1"}, certs.CertificateLife)
		require.NoError(t, err)
		require.NoError(t, issued.Save(o.CertFile, o.KeyFile))
		store, err := certs.Open(o)
		require.NoError(t, err)
		o.NoAgentServers = true
		forwarder, err := certs.Open(o)
		require.NoError(t, err)
		err = forwarder.Client().VerifyConnection(tls.ConnectionState{
			PeerCertificates: []*x509.Certificate{store.Server().Certificates[0].Leaf},
		})
		require.Equal(t, kind == certs.Agent, err != nil, "%s as the target of a forwarded request", kind)
		for _, peerPort := range []bool{false, true} {
			nw := handshakingNetwork{
				Network: TLS(transporttest.NewMemory().Host("n1"), TLSConfig{
					Server:   store.Server,
					Client:   store.Client,
					PeerPort: peerPort,
				}),
			}
			l, err := nw.Listen("n1:0")
			require.NoError(t, err)
			a, b := connect(t, nw, l)
			for _, c := range []net.Conn{a, b} {
				require.Equal(t, user, PeerName(c), kind)
				require.Equal(t, peerPort && kind == certs.Agent, IsAgent(struct{ net.Conn }{Conn: c}), kind)
			}
			require.NoError(t, l.Close())
		}
	}
}

// A plaintext HTTP client gets the same response as from etcd, and the server's callback is called.
func TestPlaintextHTTPRequestToTLSPortIsRejected(t *testing.T) {
	m := transporttest.NewMemory()
	n := secured(m.Host("n1")).(*tlsNetwork)
	refused := make(chan error, 1)
	n.cfg.OnReject = func(_ net.Addr, cause error) { refused <- cause }
	l, err := n.Listen("n1:0")
	require.NoError(t, err)
	defer l.Close()
	c, err := m.Host("n2").Dial(context.Background(), l.Addr().String())
	require.NoError(t, err)
	defer c.Close()
	accepted, err := l.Accept()
	require.NoError(t, err)
	defer accepted.Close()
	_, err = accepted.Write([]byte("early"))
	require.ErrorIs(t, err, errBeforeHandshake)
	_, err = c.Write([]byte("GET /version HTTP/1.1\r\nHost: n1\r\n\r\n"))
	require.NoError(t, err)
	go func() { _, _ = accepted.Read(make([]byte, 1)) }()
	response := make([]byte, len(plainHTTP))
	_, err = io.ReadFull(c, response)
	require.NoError(t, err)
	require.Equal(t, plainHTTP, string(response))
	require.NoError(t, c.Close())
	require.ErrorIs(t, <-refused, errPlainHTTP)
}

// A plaintext member gets ErrNeedsTLS, and the TLS member logs a suggested fix.
func TestPlaintextMemberIsRejectedByTLSPort(t *testing.T) {
	m := transporttest.NewMemory()
	cfg := secured(m.Host("n1")).(*tlsNetwork).cfg
	refused := make(chan error, 1)
	cfg.OnReject = func(_ net.Addr, cause error) { refused <- cause }
	l, err := TLS(m.Host("n1"), cfg).Listen("n1:2380")
	require.NoError(t, err)
	mux := NewMux(l, ClusterIdentity{})
	defer mux.Close()
	_, _, err = DialProto(t.Context(), m.Host("n2"), "n1:2380", ProtoNode, ClusterIdentity{})
	require.ErrorIs(t, err, ErrNeedsTLS)
	require.ErrorIs(t, <-refused, errPlainMember)
}

// With optional TLS, members with and without TLS can connect in both directions. Two members with TLS use it.
func TestOptionalTLSAcceptsPlaintextMembers(t *testing.T) {
	for _, row := range []struct {
		listener, dialer bool // whether each end uses TLS
		name             string
	}{{true, true, "holdfast"}, {true, false, ""}, {false, true, ""}, {false, false, ""}} {
		m := transporttest.NewMemory()
		var plain []error
		cfg := secured(m.Host("n1")).(*tlsNetwork).cfg
		cfg.Optional = true
		cfg.OnPlaintext = func(_ string, cause error) { plain = append(plain, cause) }
		over := func(host string, use bool) Network {
			if use {
				return TLS(m.Host(host), cfg)
			}
			return m.Host(host)
		}
		l, err := over("n1", row.listener).Listen("n1:2380")
		require.NoError(t, err)
		mux := NewMux(l, ClusterIdentity{Cluster: 1, Lineage: [16]byte{1}})
		raft := mux.Listener(ProtoLink)
		c, _, err := DialProto(t.Context(), over("n2", row.dialer), "n1:2380", ProtoLink, ClusterIdentity{
			Cluster: 1,
			Lineage: [16]byte{1},
		})
		require.NoError(t, err)
		require.Equal(t, row.name, PeerName(c))
		accepted, err := raft.Accept()
		require.NoError(t, err)
		_, err = c.Write([]byte("entries"))
		require.NoError(t, err)
		got := make([]byte, 7)
		_, err = io.ReadFull(accepted, got)
		require.NoError(t, err)
		require.Equal(t, "entries", string(got))
		require.Equal(t, row.dialer && !row.listener, len(plain) > 0)
		require.NoError(t, errors.Join(c.Close(), accepted.Close(), mux.Close()))
	}
}
