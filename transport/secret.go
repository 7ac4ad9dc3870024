package transport

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"strconv"
)

// SecretConfig configures [Secret].
type SecretConfig struct {
	// Keys lists the secrets accepted from dialers. This node uses the first key when it dials. An empty key or list
	// means no authentication. Multiple keys allow a rolling key change in a running cluster.
	Keys [][]byte
	// Refused, if not nil, is called for each inbound connection that fails authentication.
	Refused func(peer net.Addr, cause error)
	// OtherKey, if not nil, is called for each inbound connection that authenticates with a key other than the first.
	OtherKey func(peer net.Addr)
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
	return &secretNetwork{under: nw, cfg: cfg}
}

type secretNetwork struct {
	under Network
	cfg   SecretConfig
}

// Dial implements Network.
func (n *secretNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	key := n.cfg.Keys[0]
	if len(key) == 0 {
		return n.under.Dial(ctx, addr)
	}
	return dialAndHandshake(ctx, n.under, addr, func(c net.Conn) error { return proveAsDialer(c, key) })
}

// proveAsDialer exchanges proofs on an outbound connection.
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
	if err == nil && !hmac.Equal(response, proof(key, byListener, hello, challenge)) {
		err = ErrOtherSecret
	}
	return err
}

// preambleSecret is the preamble version that marks authentication messages, which the dialer sends before its
// preamble.
const preambleSecret = 3

// secretBytes is the length of a nonce, proof or channel binding in an authentication message.
const secretBytes = sha256.Size

// appendSecretMessage appends an authentication message with the given body.
func appendSecretMessage(b, body []byte) []byte {
	return append(append(append(b, preambleMagic...), served, preambleSecret, 0, 0), body...)
}

// isSecretMessage reports whether head is the header of an authentication message.
func isSecretMessage(head []byte) bool {
	return string(head) == string(appendSecretMessage(nil, nil))
}

// readSecretResponse reads the body of an authentication response. It returns an error if the listener rejected the
// connection.
func readSecretResponse(r io.Reader) ([]byte, error) {
	response := make([]byte, headBytes+secretBytes)
	head, field := response[:headBytes], response[headBytes:]
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	if err := rejectionOf(head); err != nil {
		return nil, err
	}
	if !isSecretMessage(head) {
		return nil, fmt.Errorf("unexpected response % x: %w", head, ErrPreamble)
	}
	_, err := io.ReadFull(r, field)
	return field, err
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
