package transport

import (
	"crypto/hmac"
	"io"
	"net"
	"slices"
	"sync/atomic"
)

// Listen implements Network.
func (n *secretNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.under.Listen(addr)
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
		sendFinalResponse(c.Conn, appendPreamble(nil, withoutTLS, ClusterIdentity{}))
		return ErrPreamble // the peer reports the error or retries without TLS
	}
	key := slices.IndexFunc(c.cfg.Keys, isNone)
	switch proves := isSecretMessage(head); {
	case !proves && key < 0:
		return c.reject(needsSecret, ErrWithoutSecret)
	case !proves:
		c.first = head
	case !slices.ContainsFunc(c.cfg.Keys, func(k []byte) bool { return !isNone(k) }):
		return c.reject(withoutSecret, ErrNeedsSecret)
	default:
		var err error
		if key, err = c.verify(head); err != nil {
			return err
		}
	}
	if key > 0 && c.cfg.OtherKey != nil {
		c.cfg.OtherKey(c.RemoteAddr())
	}
	return nil
}

// verify exchanges proofs with the peer, whose first message begins with head. It returns the index of the matching
// key.
func (c *secretConn) verify(head []byte) (key int, err error) {
	hello := append(head, make([]byte, 2*secretBytes)...)
	if _, err := io.ReadFull(c.Conn, hello[headBytes:]); err != nil {
		return 0, err
	}
	nonce := newNonce()
	if _, err := c.Conn.Write(appendSecretMessage(nil, nonce)); err != nil {
		return 0, err
	}
	claim := make([]byte, secretBytes)
	if _, err := io.ReadFull(c.Conn, claim); err != nil {
		return 0, err
	}
	key = slices.IndexFunc(c.cfg.Keys, func(k []byte) bool {
		return !isNone(k) && hmac.Equal(claim, proof(k, byDialer, hello, nonce))
	})
	if key < 0 {
		return 0, c.reject(otherSecret, ErrOtherSecret)
	}
	channel, err := channelOf(c.Conn, c.LocalAddr())
	if err != nil {
		return 0, err
	}
	if !hmac.Equal(channel, hello[headBytes+secretBytes:]) {
		return 0, c.reject(relayed, ErrRelayed)
	}
	_, err = c.Conn.Write(appendSecretMessage(nil, proof(c.cfg.Keys[key], byListener, hello, nonce)))
	return key, err
}

// reject sends a rejection to the peer and returns cause.
func (c *secretConn) reject(response Proto, cause error) error {
	if c.cfg.Refused != nil {
		c.cfg.Refused(c.RemoteAddr(), cause)
	}
	sendFinalResponse(c.Conn, appendPreamble(nil, response, ClusterIdentity{}))
	return cause
}
