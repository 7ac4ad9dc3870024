package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/transport/certs"
)

var (
	errPlainHTTP       = errors.New("the client sent a plain HTTP request to a TLS port")
	errPlainMember     = errors.New("the peer does not use TLS; start it with --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, or with --peer-auto-tls if the other members use it")
	errNoCertificate   = errors.New("no TLS certificate is configured")
	errBeforeHandshake = errors.New("cannot write before the TLS handshake is complete")
	errUnreadResponse  = errors.New("the peer is sending TLS messages without reading the responses")
)

// maxRecordBytes is the maximum payload of a TLS record, and the amount encrypted at a time.
const maxRecordBytes = 16 << 10

// tlsConn is a TLS connection that, unlike tls.Conn, supports nonblocking writes (see TryWriter). Ciphertext that does
// not fit in the socket buffer is held in out.
type tlsConn struct {
	*tls.Conn
	out      *tlsOut
	optional bool // plaintext connections are allowed
	onReject func(peer net.Addr, cause error)
	state    atomic.Int32
	name     string // the user name in the peer's certificate
	agent    bool   // the peer has an agent certificate
	peerPort bool   // see TLSConfig.PeerPort

	mu sync.Mutex // held during writes
	// encrypted is the number of pending plaintext bytes whose ciphertext is already in out.
	encrypted int
}

// The states of a tlsConn.
const (
	tlsNew         = iota // before the handshake
	tlsEstablished        // after the handshake
	tlsPlain              // the peer uses plaintext
)

func newTLSConn(raw net.Conn, wrap func(net.Conn) *tls.Conn) *tlsConn {
	out := &tlsOut{Conn: raw, try: NewTryWriter(raw)}
	return &tlsConn{Conn: wrap(out), out: out}
}

// PeerName returns the common name in the peer's verified certificate. It returns "" if there is no such certificate,
// before the handshake, and for member and agent certificates, which do not identify users.
func PeerName(c net.Conn) string {
	if t, ok := c.(*tlsConn); ok && t.state.Load() == tlsEstablished {
		return t.name
	}
	return ""
}

// IsTLS reports whether c belongs to a [TLS] network and has completed its handshake.
func IsTLS(c net.Conn) bool {
	t, ok := c.(*tlsConn)
	return ok && t.state.Load() == tlsEstablished
}

// agentAddr is the remote address of a peer with an agent certificate. Marking the address instead of the connection
// ensures that wrapping the connection cannot make an agent look like a member.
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
			c.agent = c.peerPort // agents are told apart only on the peer port
		case certs.User:
			c.name = leaf.Subject.CommonName
		}
	}
	c.out.established.Store(true)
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
		return c.out.Read(p)
	}
	return c.Conn.Read(p)
}

// negotiate detects whether the peer uses TLS and, if so, performs the handshake.
func (c *tlsConn) negotiate() error {
	if c.optional {
		usesTLS, err := c.out.peek()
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
	var header tls.RecordHeaderError
	var response []byte
	if errors.As(cause, &header) {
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
	peerClosed := errors.Is(cause, io.EOF) || errors.Is(cause, net.ErrClosed) // typical of TCP health checks
	if c.onReject != nil && !peerClosed {
		c.onReject(c.RemoteAddr(), cause)
	}
	if response != nil {
		sendFinalResponse(c.out.Conn, response)
	}
}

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
func (c *tlsConn) Write(p []byte) (int, error) { return c.write(p, true /* mayWait */) }

// WriteNonblocking implements nonblockingConn.
func (c *tlsConn) WriteNonblocking(p []byte) (int, error) { return c.write(p, false /* mayWait */) }

// write encrypts and sends p one record at a time. A record counts as written only when it is fully sent. A partly sent
// record is completed by the next call without being encrypted again.
func (c *tlsConn) write(p []byte, mayWait bool) (written int, err error) {
	switch c.state.Load() {
	case tlsNew:
		return 0, errBeforeHandshake
	case tlsPlain:
		return c.out.writePlain(p, mayWait)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		// Finish sending the previous record, which may be left over from an earlier call, and count it as written.
		flushed, err := c.out.flush(mayWait)
		if err != nil || !flushed {
			return written, err
		}
		written += min(c.encrypted, len(p)-written)
		c.encrypted = 0
		if written == len(p) {
			return written, nil
		}

		// Encrypt the next record. This never blocks, because c.out buffers what the socket does not accept.
		record := p[written:min(written+maxRecordBytes, len(p))]
		if _, err := c.Conn.Write(record); err != nil {
			return written, err
		}
		c.encrypted = len(record)
	}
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
	if w, ok := c.out.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

// Close implements net.Conn.
func (c *tlsConn) Close() error {
	if c.state.Load() != tlsEstablished {
		return c.out.Close() // skip the TLS alert, which could block on the handshake
	}
	// Ignore other errors, which only mean that close_notify was not delivered.
	if err := c.Conn.Close(); errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// tlsOut is the connection underlying a tlsConn. After the handshake its Write never blocks, because the reading
// goroutine sends TLS control messages while holding a lock that WriteNonblocking needs.
type tlsOut struct {
	net.Conn
	established atomic.Bool
	first       []byte // the byte read by peek, until Read returns it

	mu       sync.Mutex // guards the fields below; released during blocking writes
	try      *TryWriter
	waiting  []byte // unsent ciphertext
	flushing bool   // flush is blocked in a write, and will also send data added meanwhile
}

// maxWaitingBytes limits the unsent ciphertext, which consists of the last record and any TLS control messages.
const maxWaitingBytes = 4 * maxRecordBytes

// handshakeRecord is the first byte of a TLS connection. No preamble or HTTP request starts with it.
const handshakeRecord = 0x16

// peek reads the first byte and reports whether it starts a TLS handshake. The next Read returns the same byte.
func (o *tlsOut) peek() (usesTLS bool, err error) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(o.Conn, first); err != nil {
		return false, err
	}
	o.first = first
	return first[0] == handshakeRecord, nil
}

// Read implements net.Conn.
func (o *tlsOut) Read(p []byte) (int, error) {
	if len(o.first) == 0 {
		return o.Conn.Read(p)
	}
	n := copy(p, o.first)
	o.first = o.first[n:]
	return n, nil
}

// writePlain writes without TLS.
func (o *tlsOut) writePlain(p []byte, mayWait bool) (int, error) {
	if mayWait {
		return o.Conn.Write(p)
	}
	return o.try.TryWrite(p)
}

// Write implements net.Conn. After the handshake it never blocks: it buffers what the socket does not accept immediately,
// and fails if the buffer would exceed maxWaitingBytes.
func (o *tlsOut) Write(p []byte) (int, error) {
	if !o.established.Load() {
		return o.Conn.Write(p)
	}
	o.mu.Lock()
	defer o.mu.Unlock()

	// To keep the bytes in order, write directly only if no earlier data is unsent.
	sent := 0
	if len(o.waiting) == 0 && !o.flushing {
		var err error
		if sent, err = o.try.TryWrite(p); err != nil {
			return sent, err
		}
	}
	if len(o.waiting)+len(p)-sent > maxWaitingBytes {
		return sent, errUnreadResponse
	}
	o.waiting = append(o.waiting, p[sent:]...)
	return len(p), nil
}

// flush sends the buffered ciphertext and reports whether all of it was sent. Unless mayWait is set, it sends only what
// the socket accepts without blocking.
func (o *tlsOut) flush(mayWait bool) (sent bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !mayWait && len(o.waiting) > 0 {
		n, err := o.try.TryWrite(o.waiting)
		o.discard(n)
		return len(o.waiting) == 0, err
	}
	for len(o.waiting) > 0 {
		// Unlock during the blocking write, so that Write can keep buffering.
		piece := o.waiting
		o.waiting = nil
		o.flushing = true
		o.mu.Unlock()
		n, err := o.Conn.Write(piece)
		o.mu.Lock()
		o.flushing = false
		if err != nil {
			o.waiting = append(piece[n:], o.waiting...) // put the unsent part back in front
			return false, err
		}
	}
	return true, nil
}

// discard removes the first n bytes from the buffer.
func (o *tlsOut) discard(n int) {
	o.waiting = o.waiting[n:]
	if len(o.waiting) == 0 {
		o.waiting = nil
	}
}
