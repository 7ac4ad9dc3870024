package transport

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
	"net"
	"slices"
	"sync/atomic"
)

// SecretConfig configures [Secret].
type SecretConfig struct {
	// Keys lists the secrets accepted from dialers. This node uses the first key when it dials. An empty key or list
	// means no authentication. Multiple keys allow a rolling key change in a running cluster. Keys must be random: an
	// eavesdropper can test guesses offline.
	Keys [][]byte
	// OnReject, if not nil, is called for each inbound connection that fails authentication.
	OnReject func(peer net.Addr, cause error)
	// OnSecondaryKey, if not nil, is called for each inbound connection that authenticates with a key other than the
	// first.
	OnSecondaryKey func(peer net.Addr)
}

// Secret returns a [Network] that authenticates and encrypts the connections of nw with a shared secret. Both ends
// derive the same key pair from the secret, and prove possession of it in a TLS 1.3 handshake. If nw was returned by
// [TLS], this session runs inside the other, so it does not depend on the certificates.
//
// Dial returns after authentication. An accepted connection authenticates during the first Read, and Write fails until
// then.
func Secret(nw Network, cfg SecretConfig) Network {
	n := &secretNetwork{base: nw, cfg: cfg, keys: make([]*sharedKey, max(len(cfg.Keys), 1))}
	for i, secret := range cfg.Keys {
		if len(secret) > 0 && n.err == nil {
			n.keys[i], n.err = deriveKey(secret)
		}
	}
	return n
}

type secretNetwork struct {
	base Network
	cfg  SecretConfig
	keys []*sharedKey // nil represents an empty key
	err  error        // from deriving the keys; returned by Dial and Listen
}

// sharedKey is the key pair that is derived from a secret.
type sharedKey struct {
	public ed25519.PublicKey
	config *tls.Config // for both ends
}

// keyPairLabel separates the key pair from other uses of the secret. It is part of the wire format.
const keyPairLabel = "holdfast peer port: Ed25519 seed"

// deriveKey derives a key pair from secret, and builds a TLS configuration that accepts only peers with the same pair.
func deriveKey(secret []byte) (*sharedKey, error) {
	seed, err := hkdf.Key(sha256.New, secret, nil /* salt */, keyPairLabel, ed25519.SeedSize)
	if err != nil {
		return nil, fmt.Errorf("transport: derive a key pair from the shared key: %w", err)
	}
	private := ed25519.NewKeyFromSeed(seed)
	key := &sharedKey{public: ed25519.PublicKey(private[ed25519.SeedSize:])}

	// The certificate only carries the public key. It has no names or validity period, so clocks do not matter.
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.public, private)
	if err != nil {
		return nil, fmt.Errorf("transport: create a certificate for the shared key: %w", err)
	}
	key.config = &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		Certificates:                []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: private}},
		ClientAuth:                  tls.RequireAnyClientCert,
		InsecureSkipVerify:          true, // replaced by VerifyConnection
		VerifyConnection:            key.verify,
		SessionTicketsDisabled:      true, // every connection proves possession of the key
		DynamicRecordSizingDisabled: true, // reduces the system calls per message
	}
	return key, nil
}

// verify checks that the peer's certificate holds k's public key. crypto/tls checks that the peer has the private key.
func (k *sharedKey) verify(state tls.ConnectionState) error {
	if len(state.PeerCertificates) == 0 || !k.public.Equal(state.PeerCertificates[0].PublicKey) {
		return ErrOtherSecret
	}
	return nil
}

// secretHead starts a connection that uses a secret, and distinguishes it from one that uses only [TLS]. It has the
// form of a preamble with the reserved version 3. The dialer's public key follows, so that the listener can select one
// of its keys, and then the TLS handshake.
const secretHead = preambleMagic + "\x00\x03\x00\x00"

// Dial implements Network.
func (n *secretNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if n.err != nil {
		return nil, n.err
	}
	key := n.keys[0]
	if key == nil {
		return n.base.Dial(ctx, addr)
	}

	var session *tlsConn
	_, err := dialAndHandshake(ctx, n.base, addr, func(c net.Conn) error {
		if _, err := c.Write(append([]byte(secretHead), key.public...)); err != nil {
			return err
		}
		var err error
		session, err = key.handshake(c, tls.Client)
		return explainRejection(err)
	})
	if err != nil {
		return nil, err
	}
	return session, nil
}

// handshake establishes a TLS session on c, within c's deadline. end is tls.Client or tls.Server.
func (k *sharedKey) handshake(c net.Conn, end func(net.Conn, *tls.Config) *tls.Conn) (*tlsConn, error) {
	session := newTLSConn(c, &TLSConfig{}, func(raw net.Conn) *tls.Conn { return end(raw, k.config) })
	return session, session.doHandshake(context.Background())
}

// Listen implements Network.
func (n *secretNetwork) Listen(addr string) (net.Listener, error) {
	if n.err != nil {
		return nil, n.err
	}
	l, err := n.base.Listen(addr)
	if err != nil {
		return nil, err
	}
	return &secretListener{Listener: l, network: n}, nil
}

type secretListener struct {
	net.Listener
	network *secretNetwork
}

// Accept implements net.Listener.
func (l *secretListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &secretConn{Conn: c, network: l.network}, nil
}

// secretConn is an inbound connection that authenticates its peer on the first Read.
type secretConn struct {
	net.Conn
	network  *secretNetwork
	admitted atomic.Bool
	session  net.Conn // carries the data once the peer is admitted
}

// Read implements net.Conn. The first Read authenticates the peer.
func (c *secretConn) Read(p []byte) (int, error) {
	if !c.admitted.Load() {
		if err := c.admit(); err != nil {
			return 0, err
		}
		c.admitted.Store(true)
	}
	return c.session.Read(p)
}

// Write implements net.Conn.
func (c *secretConn) Write(p []byte) (int, error) {
	if !c.admitted.Load() {
		return 0, errBeforeHandshake
	}
	return c.session.Write(p)
}

// admit authenticates the peer and sets c.session.
func (c *secretConn) admit() error {
	head := make([]byte, len(secretHead))
	if _, err := io.ReadFull(c.Conn, head); err != nil {
		return err
	}

	var keyIndex int
	var err error
	switch {
	case head[0] == handshakeRecord:
		sendFinalResponse(c.Conn, appendPreamble(nil, statusWithoutTLS, ClusterIdentity{}))
		return ErrPreamble // the peer reports the error or retries without TLS
	case string(head) == secretHead:
		keyIndex, err = c.admitWithKey()
	default:
		keyIndex, err = c.admitWithoutKey(head)
	}
	if report := c.network.cfg.OnSecondaryKey; err == nil && keyIndex > 0 && report != nil {
		report(c.RemoteAddr())
	}
	return err
}

// admitWithoutKey admits a peer that skips authentication if there is an empty key, and returns the index of that key.
// head holds the bytes that have already been read.
func (c *secretConn) admitWithoutKey(head []byte) (keyIndex int, err error) {
	keyIndex = slices.Index(c.network.keys, nil)
	if keyIndex < 0 {
		return 0, c.reject(statusNeedsSecret, ErrWithoutSecret)
	}
	c.session = &peekingConn{Conn: c.Conn, first: head}
	return keyIndex, nil
}

// admitWithKey performs the handshake with the key that the peer has selected, and returns the index of that key.
func (c *secretConn) admitWithKey() (keyIndex int, err error) {
	keys := c.network.keys
	if !slices.ContainsFunc(keys, func(k *sharedKey) bool { return k != nil }) {
		return 0, c.reject(statusWithoutSecret, ErrNeedsSecret)
	}
	public := make([]byte, ed25519.PublicKeySize)
	if _, err := io.ReadFull(c.Conn, public); err != nil {
		return 0, err
	}
	keyIndex = slices.IndexFunc(keys, func(k *sharedKey) bool { return k != nil && bytes.Equal(k.public, public) })
	if keyIndex < 0 {
		return 0, c.reject(statusOtherSecret, ErrOtherSecret)
	}

	c.session, err = keys[keyIndex].handshake(c.Conn, tls.Server)
	if err != nil && !isClosed(err) {
		c.report(fmt.Errorf("the handshake with the --encrypt key failed: %w", err))
	}
	return keyIndex, err
}

// reject sends a rejection to the peer and returns cause. response describes this node, and cause describes the peer.
func (c *secretConn) reject(response Proto, cause error) error {
	c.report(cause)
	sendFinalResponse(c.Conn, appendPreamble(nil, response, ClusterIdentity{}))
	return cause
}

func (c *secretConn) report(cause error) {
	if onReject := c.network.cfg.OnReject; onReject != nil {
		onReject(c.RemoteAddr(), cause)
	}
}
