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
	// Keys are the secrets that are accepted from who dials. This node proves the first when it dials. An
	// empty key stands for no proof, and so does an empty list. So the nodes of a running cluster can change their
	// secret one after the other.
	Keys [][]byte
	// Refused, if not nil, is called for each accepted connection whose peer is refused.
	Refused func(peer net.Addr, cause error)
	// OtherKey, if not nil, is called for each accepted connection whose peer has proved another than the first key.
	OtherKey func(peer net.Addr)
}

// Secret returns a [Network] whose connections are those of nw. Both ends first prove that they know the same
// secret. Nothing else of a stranger is decoded.
//
// The proof holds for one connection. With TLS it is bound to the TLS session, so nobody can be between the two
// ends, whatever their certificates. For that nw must be the network that [TLS] returns. Without TLS the proof is bound
// to the address that was dialled. A stranger cannot pass it on to another node, but who can change what the
// network carries can take over the connection afterwards.
//
// Dial returns after the proof. An accepted connection makes it in the first Read. Until then Write fails.
func Secret(nw Network, cfg SecretConfig) Network {
	if len(cfg.Keys) == 0 {
		cfg.Keys = [][]byte{nil}
	}
	return &secretNetwork{nw, cfg}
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

// proveAsDialer exchanges proofs on a connection that this end has dialled.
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

// preambleSecret is the version of the messages with which both ends prove that they know the secret. The dialer
// sends them before its preamble.
const preambleSecret = 3

// secretBytes is the length of each field of these messages: a nonce, a proof, or what identifies the connection.
const secretBytes = sha256.Size

// appendSecretMessage appends a message of the proof.
func appendSecretMessage(b, body []byte) []byte {
	return append(append(append(b, preambleMagic...), served, preambleSecret, 0, 0), body...)
}

// isSecretMessage reports whether a message of the proof begins with head.
func isSecretMessage(head []byte) bool {
	return string(head) == string(appendSecretMessage(nil, nil))
}

// readSecretResponse reads the field of an answer. If the listener refuses this end, that is the error.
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

// The two ends prove different things, so that no proof can be sent back.
const (
	byDialer   = "holdfast peer port: dialer"
	byListener = "holdfast peer port: listener"
)

// proof returns what only who knows the key can compute. hello and nonce have what both ends have drawn for this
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

// channelOf returns what identifies a connection for both ends, and is different if somebody is between them. With TLS
// it is that of RFC 9266. Without TLS it is the address of the listener.
func channelOf(c net.Conn, listener net.Addr) ([]byte, error) {
	if t, ok := c.(*tlsConn); ok && t.state.Load() == tlsEstablished {
		state := t.ConnectionState()
		return state.ExportKeyingMaterial("EXPORTER-Channel-Binding", []byte{}, secretBytes)
	}
	address := listener.String()
	if tcp, ok := listener.(*net.TCPAddr); ok { // the two ends may name different zones
		address = net.JoinHostPort(tcp.IP.String(), strconv.Itoa(tcp.Port))
	}
	return digest(nil, []byte(address)), nil
}
