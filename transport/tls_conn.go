package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/transport/certs"
)

var (
	errPlainHTTP       = errors.New("the client sent a plain HTTP request to a TLS port")
	errPlainMember     = errors.New("the peer does not use TLS; start it with --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, or with --peer-auto-tls if the other members use it; to enable TLS one member at a time, start this node with --peer-tls prefer")
	errNoCertificate   = errors.New("no TLS certificate is configured")
	errBeforeHandshake = errors.New("cannot write before the TLS handshake is complete")
)

// maxRecordBytes is the maximum payload of a TLS record.
const maxRecordBytes = 16 << 10

// tlsConn is a connection of a [TLS] or [Secret] network. It records the peer's identity, and may fall back to
// plaintext.
type tlsConn struct {
	*tls.Conn
	raw     *peekingConn
	cfg     *TLSConfig
	state   atomic.Int32
	name    string // the user name in the peer's certificate
	agent   bool   // the peer has an agent certificate
	closed  atomic.Bool
	revoked atomic.Pointer[error] // why the watchdog has closed the connection, or nil
}

// The states of a tlsConn.
const (
	tlsNew         = iota // before the handshake
	tlsEstablished        // after the handshake
	tlsPlain              // the peer uses plaintext
)

func newTLSConn(c net.Conn, cfg *TLSConfig, wrap func(net.Conn) *tls.Conn) *tlsConn {
	raw := &peekingConn{Conn: c}
	return &tlsConn{Conn: wrap(raw), raw: raw, cfg: cfg}
}

// PeerName returns the common name in the peer's verified certificate. It returns "" if there is no such certificate,
// before the handshake, and for member and agent certificates, which do not identify users.
func PeerName(c net.Conn) string {
	if t, ok := c.(*tlsConn); ok && t.state.Load() == tlsEstablished {
		return t.name
	}
	return ""
}

// IsTLS reports whether c is encrypted: whether it has completed a handshake of a [TLS] or [Secret] network. It returns
// false if c is wrapped.
func IsTLS(c net.Conn) bool {
	if s, ok := c.(*secretConn); ok {
		return s.admitted.Load() && IsTLS(s.session) || IsTLS(s.Conn)
	}
	t, ok := c.(*tlsConn)
	return ok && t.state.Load() == tlsEstablished
}

// agentAddr is the remote address of a peer with an agent certificate. Marking the address instead of the connection
// ensures that wrapping the connection cannot hide an agent.
type agentAddr struct{ net.Addr }

// RemoteAddr implements net.Conn.
func (c *tlsConn) RemoteAddr() net.Addr {
	if c.state.Load() == tlsEstablished && c.agent {
		return agentAddr{Addr: c.Conn.RemoteAddr()}
	}
	return c.Conn.RemoteAddr()
}

// IsAgent reports whether the other end of a peer connection has presented an agent certificate. On an accepted
// connection the result is valid after the first Read.
func IsAgent(c net.Conn) bool {
	_, ok := c.RemoteAddr().(agentAddr)
	return ok
}

// doHandshake performs the TLS handshake and records the peer's identity.
func (c *tlsConn) doHandshake(ctx context.Context) error {
	if err := c.HandshakeContext(ctx); err != nil {
		return err
	}

	// Only a verified certificate identifies the peer. A member's certificate needs no record.
	state := c.ConnectionState()
	if len(state.VerifiedChains) > 0 {
		leaf := state.PeerCertificates[0]
		switch certs.KindOf(leaf) {
		case certs.Agent:
			c.agent = c.cfg.PeerPort // agents are told apart only on the peer port
		case certs.User:
			c.name = leaf.Subject.CommonName
		}
		if c.cfg.Monitor != nil {
			if recheck := c.cfg.Monitor(state.PeerCertificates); recheck != nil {
				c.cfg.watchdog.add(c, recheck)
			}
		}
	}
	c.state.Store(tlsEstablished)
	return nil
}

// Read implements net.Conn. The first Read on an accepted connection performs the handshake.
func (c *tlsConn) Read(p []byte) (int, error) {
	if c.state.Load() == tlsNew {
		if err := c.negotiate(); err != nil {
			return 0, err
		}
	}
	if c.state.Load() == tlsPlain {
		return c.raw.Read(p)
	}
	n, err := c.Conn.Read(p)
	return n, c.explain(err)
}

// explain replaces the error of a read or write if the watchdog has closed the connection.
func (c *tlsConn) explain(err error) error {
	if err == nil {
		return nil
	}
	if revoked := c.revoked.Load(); revoked != nil {
		return *revoked
	}
	return err
}

// negotiate detects whether the peer uses TLS and, if so, performs the handshake.
func (c *tlsConn) negotiate() error {
	if c.cfg.Optional {
		usesTLS, err := c.raw.peek()
		if err != nil {
			return err
		}
		if !usesTLS {
			c.state.Store(tlsPlain)
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), HandshakeTimeout)
	defer cancel()
	err := c.doHandshake(ctx)
	if err != nil {
		c.reject(err)
	}
	return err
}

// plainHTTP is the response that net/http, and therefore etcd, sends to a plaintext request on a TLS port.
const plainHTTP = "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n"

// httpStarts lists the first five bytes of plaintext HTTP requests.
var httpStarts = []string{"GET /", "HEAD ", "POST ", "PUT /", "OPTIO", "DELET", "PATCH"}

// reject reports a failed handshake and sends an error response to a plaintext client or member.
func (c *tlsConn) reject(cause error) {
	var response []byte
	if header, ok := errors.AsType[tls.RecordHeaderError](cause); ok {
		// The peer did not send a TLS record. Its first bytes show which protocol it speaks instead.
		firstBytes := string(header.RecordHeader[:])
		switch {
		case slices.Contains(httpStarts, firstBytes):
			cause = errPlainHTTP
			response = []byte(plainHTTP)
		case strings.HasPrefix(firstBytes, preambleMagic):
			cause = errPlainMember
			response = appendPreamble(nil, statusNeedsTLS, ClusterIdentity{})
		}
	}
	if c.cfg.OnReject != nil && !isClosed(cause) {
		c.cfg.OnReject(c.RemoteAddr(), cause)
	}
	if response != nil {
		sendFinalResponse(c.raw.Conn, response)
	}
}

// isClosed reports whether a handshake failed only because the connection was closed, as after a TCP health check.
func isClosed(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) }

// finalResponseTimeout bounds sending a rejection to a peer.
const finalResponseTimeout = time.Second

// sendFinalResponse sends a rejection and waits for the peer to close the connection. Closing first could discard the
// response.
func sendFinalResponse(c net.Conn, response []byte) {
	if c.SetDeadline(time.Now().Add(finalResponseTimeout)) != nil {
		return
	}
	if _, err := c.Write(response); err != nil {
		return
	}
	if w, ok := c.(interface{ CloseWrite() error }); ok {
		_ = w.CloseWrite() // without it, a peer that reads to the end waits for the deadline
	}
	_, _ = io.CopyN(io.Discard, c, maxRecordBytes)
}

// Write implements net.Conn.
func (c *tlsConn) Write(p []byte) (int, error) {
	switch c.state.Load() {
	case tlsNew:
		return 0, errBeforeHandshake
	case tlsPlain:
		return c.raw.Write(p)
	}
	n, err := c.Conn.Write(p)
	return n, c.explain(err)
}

// CloseWrite closes the sending direction. This end can still read.
func (c *tlsConn) CloseWrite() error {
	switch c.state.Load() {
	case tlsNew:
		return errBeforeHandshake
	case tlsEstablished:
		if err := c.Conn.CloseWrite(); err != nil {
			return err
		}
	}
	if w, ok := c.raw.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

// Close implements net.Conn. Unlike tls.Conn, it sends no close_notify alert, with which a peer that does not read could
// block the caller. If the end of the connection delimits a message, call CloseWrite first.
func (c *tlsConn) Close() error {
	c.closed.Store(true)
	if c.cfg.watchdog != nil {
		c.cfg.watchdog.remove(c)
	}
	return c.raw.Close()
}

// peekingConn is a connection whose first bytes may have been read to detect the protocol.
type peekingConn struct {
	net.Conn
	first []byte // the bytes that were read ahead, until Read returns them
}

// handshakeRecord is the first byte of a TLS connection. No preamble or HTTP request starts with it.
const handshakeRecord = 0x16

// peek reads the first byte and reports whether it starts a TLS handshake. The next Read returns the same byte.
func (c *peekingConn) peek() (usesTLS bool, err error) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(c.Conn, first); err != nil {
		return false, err
	}
	c.first = first
	return first[0] == handshakeRecord, nil
}

// Read implements net.Conn.
func (c *peekingConn) Read(p []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.first)
	c.first = c.first[n:]
	return n, nil
}
