package transport

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
)

// SecretConfig configures [Secret].
type SecretConfig struct {
	// Keys lists the secrets accepted from dialers. This node uses the first key when it dials. An empty key or list
	// means no authentication. Multiple keys allow a rolling key change in a running cluster.
	Keys [][]byte
	// OnReject, if not nil, is called for each inbound connection that fails authentication.
	OnReject func(peer net.Addr, cause error)
	// OnSecondaryKey, if not nil, is called for each inbound connection that authenticates with a key other than the
	// first.
	OnSecondaryKey func(peer net.Addr)
}

// Secret returns a [Network] that wraps nw and requires both ends to prove possession of the same secret. No other data
// from an unauthenticated peer is decoded.
//
// A proof is valid for one connection. If nw was returned by [TLS], the proof is bound to the TLS session, which
// prevents man-in-the-middle attacks regardless of the certificates. Without TLS, it is bound to the dialed address. An
// attacker then cannot relay it to another node, but can hijack the connection by tampering with traffic.
//
// Dial returns after authentication. An accepted connection authenticates during the first Read, and Write fails until
// then.
func Secret(nw Network, cfg SecretConfig) Network {
	if len(cfg.Keys) == 0 {
		cfg.Keys = [][]byte{nil}
	}
	return &secretNetwork{base: nw, cfg: cfg}
}

type secretNetwork struct {
	base Network
	cfg  SecretConfig
}

// Dial implements Network.
func (n *secretNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	key := n.cfg.Keys[0]
	if len(key) == 0 {
		return n.base.Dial(ctx, addr)
	}
	return dialAndHandshake(ctx, n.base, addr, func(c net.Conn) error { return proveAsDialer(c, key) })
}

// proveAsDialer authenticates an outbound connection. It sends a nonce and the channel binding, handles the listener's
// challenge with a proof that it has key, and then verifies the listener's own proof.
func proveAsDialer(c net.Conn, key []byte) error {
	channel, err := channelOf(c, c.RemoteAddr())
	if err != nil {
		return err
	}
	hello := appendSecretMessage(nil, append(newNonce(), channel...))
	if _, err := c.Write(hello); err != nil {
		return err
	}
	challenge, err := readSecretResponse(c)
	if err != nil {
		return err
	}
	if _, err := c.Write(proof(key, byDialer, hello, challenge)); err != nil {
		return err
	}
	response, err := readSecretResponse(c)
	if err != nil {
		return err
	}
	if !hmac.Equal(response, proof(key, byListener, hello, challenge)) {
		return ErrOtherSecret
	}
	return nil
}

// preambleSecret is the preamble version that marks authentication messages, which the dialer sends before its
// preamble.
const preambleSecret = 3

// secretBytes is the length of a nonce, proof or channel binding in an authentication message.
const secretBytes = sha256.Size

// appendSecretMessage appends an authentication message with the given body.
func appendSecretMessage(b, body []byte) []byte {
	b = append(b, preambleMagic...)
	b = append(b, statusAccepted, preambleSecret)
	b = append(b, 0, 0) // in place of the feature level
	return append(b, body...)
}

// isSecretMessage reports whether head is the header of an authentication message.
func isSecretMessage(head []byte) bool {
	return string(head) == string(appendSecretMessage(nil, nil))
}

// readSecretResponse reads the body of an authentication response. It returns an error if the listener rejected the
// connection.
func readSecretResponse(r io.Reader) ([]byte, error) {
	response := make([]byte, headBytes+secretBytes)
	head, body := response[:headBytes], response[headBytes:]
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	if err := rejectionOf(head); err != nil {
		return nil, err
	}
	if !isSecretMessage(head) {
		return nil, fmt.Errorf("unexpected response % x: %w", head, ErrPreamble)
	}
	_, err := io.ReadFull(r, body)
	return body, err
}

func newNonce() []byte {
	nonce := make([]byte, secretBytes)
	_, _ = rand.Read(nonce) // never fails
	return nonce
}

// Labels for proof. Each end uses a different label to prevent reflection attacks.
const (
	byDialer   = "holdfast peer port: dialer"
	byListener = "holdfast peer port: listener"
)

// proof returns an HMAC that proves possession of key. hello and nonce contain the two ends' random values for this
// connection.
func proof(key []byte, by string, hello, nonce []byte) []byte {
	return digest(digest(key, []byte(by)), hello, nonce)
}

func digest(key []byte, parts ...[]byte) []byte {
	h := hmac.New(sha256.New, key)
	for _, p := range parts {
		h.Write(p)
	}
	return h.Sum(nil)
}

// channelOf returns a channel binding, which differs between the two ends if the connection is relayed. With TLS it is
// the RFC 9266 exporter value; otherwise it is a hash of the listener's address.
func channelOf(c net.Conn, listener net.Addr) ([]byte, error) {
	if t, ok := c.(*tlsConn); ok && t.state.Load() == tlsEstablished {
		state := t.ConnectionState()
		return state.ExportKeyingMaterial("EXPORTER-Channel-Binding", []byte{}, secretBytes)
	}
	address := listener.String()
	if tcp, ok := listener.(*net.TCPAddr); ok { // omit the IPv6 zone, which can differ between the ends
		address = net.JoinHostPort(tcp.IP.String(), strconv.Itoa(tcp.Port))
	}
	return digest(nil, []byte(address)), nil
}

// Listen implements Network.
func (n *secretNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.base.Listen(addr)
	if err != nil {
		return nil, err
	}
	return &secretListener{Listener: l, cfg: &n.cfg}, nil
}

type secretListener struct {
	net.Listener
	cfg *SecretConfig
}

// Accept implements net.Listener.
func (l *secretListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &secretConn{Conn: c, cfg: l.cfg}, nil
}

// secretConn is an inbound connection that authenticates its peer on the first Read.
type secretConn struct {
	net.Conn
	cfg      *SecretConfig
	admitted atomic.Bool
	// first holds the bytes read from a peer that skipped authentication. Read replays them.
	first []byte
}

// Read implements net.Conn. The first Read authenticates the peer.
func (c *secretConn) Read(p []byte) (int, error) {
	if !c.admitted.Load() {
		if err := c.admit(); err != nil {
			return 0, err
		}
		c.admitted.Store(true)
	}
	if len(c.first) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c *secretConn) Write(p []byte) (int, error) {
	if !c.admitted.Load() {
		return 0, errBeforeHandshake
	}
	return c.Conn.Write(p)
}

func isNone(key []byte) bool { return len(key) == 0 }

// admit authenticates the peer. A peer that skips authentication is accepted only if Keys includes an empty key.
func (c *secretConn) admit() error {
	head := make([]byte, headBytes)
	if _, err := io.ReadFull(c.Conn, head); err != nil {
		return err
	}
	if head[0] == handshakeRecord {
		sendFinalResponse(c.Conn, appendPreamble(nil, statusWithoutTLS, ClusterIdentity{}))
		return ErrPreamble // the peer reports the error or retries without TLS
	}

	keyIndex, err := c.matchKey(head)
	if err != nil {
		return err
	}
	if keyIndex > 0 && c.cfg.OnSecondaryKey != nil {
		c.cfg.OnSecondaryKey(c.RemoteAddr())
	}
	return nil
}

// matchKey returns the index of the configured key that the peer uses, or rejects the peer if there is none. head is
// the start of the peer's first message. A rejection describes this node to the peer, and its error describes the peer.
func (c *secretConn) matchKey(head []byte) (keyIndex int, err error) {
	if !isSecretMessage(head) { // the peer skips authentication
		emptyKeyIndex := slices.IndexFunc(c.cfg.Keys, isNone)
		if emptyKeyIndex < 0 {
			return 0, c.reject(statusNeedsSecret, ErrWithoutSecret)
		}
		c.first = head // it belongs to the next protocol layer, so Read must return it
		return emptyKeyIndex, nil
	}

	hasSecret := slices.ContainsFunc(c.cfg.Keys, func(key []byte) bool { return !isNone(key) })
	if !hasSecret {
		return 0, c.reject(statusWithoutSecret, ErrNeedsSecret)
	}
	return c.verify(head)
}

// verify exchanges proofs with the peer, whose first message begins with head. It returns the index of the matching
// key.
func (c *secretConn) verify(head []byte) (keyIndex int, err error) {
	// The rest of the peer's first message is its nonce and its channel binding.
	hello := append(head, make([]byte, 2*secretBytes)...)
	if _, err := io.ReadFull(c.Conn, hello[headBytes:]); err != nil {
		return 0, err
	}

	// Challenge the peer, and find the key that its proof was made with.
	nonce := newNonce()
	if _, err := c.Conn.Write(appendSecretMessage(nil, nonce)); err != nil {
		return 0, err
	}
	peerProof := make([]byte, secretBytes)
	if _, err := io.ReadFull(c.Conn, peerProof); err != nil {
		return 0, err
	}
	keyIndex = slices.IndexFunc(c.cfg.Keys, func(k []byte) bool {
		return !isNone(k) && hmac.Equal(peerProof, proof(k, byDialer, hello, nonce))
	})
	if keyIndex < 0 {
		return 0, c.reject(statusOtherSecret, ErrOtherSecret)
	}

	// The channel bindings of the two ends differ if the connection is relayed.
	channel, err := channelOf(c.Conn, c.LocalAddr())
	if err != nil {
		return 0, err
	}
	if !hmac.Equal(channel, hello[headBytes+secretBytes:]) {
		return 0, c.reject(statusRelayed, ErrRelayed)
	}

	// Prove to the peer that this end has the key too.
	response := proof(c.cfg.Keys[keyIndex], byListener, hello, nonce)
	_, err = c.Conn.Write(appendSecretMessage(nil, response))
	return keyIndex, err
}

// reject sends a rejection to the peer and returns cause.
func (c *secretConn) reject(response Proto, cause error) error {
	if c.cfg.OnReject != nil {
		c.cfg.OnReject(c.RemoteAddr(), cause)
	}
	sendFinalResponse(c.Conn, appendPreamble(nil, response, ClusterIdentity{}))
	return cause
}
