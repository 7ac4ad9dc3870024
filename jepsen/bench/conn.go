package bench

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"
)

const (
	// bufferBytes is the size of a connection's read buffer, which limits the length of a header line.
	bufferBytes  = 16 << 10
	maxHeadLines = 200
	// sampleBytes is the maximum number of bytes of an error response to show.
	sampleBytes = 160
)

// socket is a connection to one address that can be reopened. Only setDeadline and close may be
// called concurrently with other methods.
type socket struct {
	address string
	tls     *tls.Config   // nil for plain TCP
	timeout time.Duration // dial timeout

	mu       sync.Mutex // guards the fields below
	raw      net.Conn   // nil if not connected
	deadline time.Time
	closed   bool
}

// dial opens a new connection, which replaces the previous one.
func (s *socket) dial() (raw net.Conn, err error) {
	s.drop()
	dialer := &net.Dialer{Timeout: s.timeout}
	if s.tls != nil {
		raw, err = tls.DialWithDialer(dialer, "tcp", s.address, s.tls)
	} else {
		raw, err = dialer.Dial("tcp", s.address)
	}
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errors.Join(net.ErrClosed, raw.Close())
	}
	s.raw = raw
	return raw, raw.SetDeadline(s.deadline)
}

func (s *socket) setDeadline(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = at
	if s.raw != nil {
		// This fails only on a broken connection, which the next read or write reports.
		_ = s.raw.SetDeadline(at)
	}
}

// drop closes the current connection. Unlike close, it allows redialing.
func (s *socket) drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.raw != nil {
		_ = s.raw.Close()
		s.raw = nil
	}
}

func (s *socket) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.raw != nil {
		_ = s.raw.Close()
	}
}

// conn is a minimal HTTP/1.1 client. It does not allocate, because the generator usually shares
// its CPUs with the servers that it measures.
type conn struct {
	*socket
	in   *bufio.Reader
	kept []byte // the beginning of the last response body
}

func (c *conn) connect() error {
	if c.raw != nil {
		return nil
	}
	raw, err := c.dial()
	c.in.Reset(raw)
	return err
}

// do sends a request and returns the status and up to keep bytes of the body (for an error status, the limit is at
// least sampleBytes). The body is valid until the next call. On error, do closes the connection.
func (c *conn) do(request []byte, keep int) (status int, body []byte, err error) {
	h, err := c.send(request)
	if err == nil {
		if h.status >= 300 && keep < sampleBytes {
			keep = sampleBytes
		}
		err = c.readBody(h, keep)
	}
	if err != nil || h.last {
		c.drop()
	}
	return h.status, c.kept, err
}

// send sends a request and reads the response header.
func (c *conn) send(request []byte) (head, error) {
	if err := c.connect(); err != nil {
		return head{}, err
	}
	if _, err := c.raw.Write(request); err != nil {
		return head{}, fmt.Errorf("send request: %w", err)
	}
	h, err := c.readHead()
	if err != nil {
		return head{}, fmt.Errorf("read response: %w", err)
	}
	return h, nil
}

// head holds the parts of a response header that the client needs.
type head struct {
	status  int
	length  int // body length; -1 if unknown
	chunked bool
	last    bool // the server closes the connection after this response
}

func (c *conn) readHead() (head, error) {
	line, err := c.line()
	if err != nil {
		return head{}, err
	}
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.")) {
		return head{}, fmt.Errorf("invalid HTTP status line %.40q", line)
	}
	status, err := strconv.Atoi(string(line[9:12]))
	if err != nil {
		return head{}, fmt.Errorf("missing HTTP status in %.40q", line)
	}
	h := head{status: status, length: -1, last: line[7] == '0'}
	for range maxHeadLines {
		if line, err = c.line(); err != nil {
			return head{}, err
		}
		if len(line) == 0 {
			return h, nil
		}
		if err := h.parseLine(line); err != nil {
			return head{}, err
		}
	}
	return head{}, fmt.Errorf("more than %d header lines", maxHeadLines)
}

// parseLine parses a header line, ignoring headers that the client does not need.
func (h *head) parseLine(line []byte) error {
	switch line[0] | 0x20 {
	case 'c':
		if value, ok := headerValue(line, "content-length:"); ok {
			n, err := strconv.Atoi(string(value))
			if err != nil || n < 0 {
				return fmt.Errorf("invalid content length %.40q", line)
			}
			h.length = n
		} else if value, ok := headerValue(line, "connection:"); ok {
			h.last = bytes.EqualFold(value, []byte("close"))
		}
	case 't':
		if value, ok := headerValue(line, "transfer-encoding:"); ok {
			h.chunked = bytes.EqualFold(value, []byte("chunked"))
		}
	}
	return nil
}

// headerValue returns the value of a header line that starts with name, which must include the colon.
func headerValue(line []byte, name string) ([]byte, bool) {
	if len(line) < len(name) || !bytes.EqualFold(line[:len(name)], []byte(name)) {
		return nil, false
	}
	return bytes.TrimSpace(line[len(name):]), true
}

// line reads a line and strips the line terminator.
func (c *conn) line() ([]byte, error) {
	line, err := c.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return nil, fmt.Errorf("line is longer than %d bytes", bufferBytes)
	}
	if errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("the server closed the connection: %w", io.ErrUnexpectedEOF)
	}
	if err != nil {
		return nil, err
	}
	return bytes.TrimRight(line, "\r\n"), nil
}

// readBody reads the whole body and keeps up to keep bytes of it.
func (c *conn) readBody(h head, keep int) error {
	c.kept = c.kept[:0]
	if !h.chunked {
		if h.length < 0 {
			return errors.New("read response: missing Content-Length or chunked encoding")
		}
		return c.readBytes(h.length, keep)
	}
	for {
		n, err := c.chunk()
		if err != nil {
			return fmt.Errorf("read response: %w", err)
		}
		if err := c.readBytes(n, keep); err != nil {
			return err
		}
		if err := c.chunkEnd(); err != nil || n == 0 {
			return err
		}
	}
}

// chunk reads the length of the next chunk. A length of 0 marks the last chunk.
func (c *conn) chunk() (int, error) {
	line, err := c.line()
	if err != nil {
		return 0, err
	}
	size, _, _ := bytes.Cut(line, []byte{';'})
	n, err := strconv.ParseUint(string(size), 16, 31)
	if err != nil {
		return 0, fmt.Errorf("invalid chunk length %.40q", line)
	}
	return int(n), nil
}

// chunkEnd reads the empty line after a chunk. Trailers are not supported.
func (c *conn) chunkEnd() error {
	line, err := c.line()
	if err == nil && len(line) > 0 {
		err = fmt.Errorf("unexpected data %.40q after a chunk", line)
	}
	if err != nil {
		return fmt.Errorf("read response: %w", err)
	}
	return nil
}

// readBytes reads n bytes and appends them to c.kept, discarding any that would grow it beyond keep bytes.
func (c *conn) readBytes(n, keep int) error {
	before := len(c.kept)
	wanted := max(0, min(n, keep-before))
	if wanted > 0 {
		c.kept = append(c.kept, make([]byte, wanted)...)
		if _, err := io.ReadFull(c.in, c.kept[before:]); err != nil {
			return fmt.Errorf("read response: %w", err)
		}
	}
	if _, err := c.in.Discard(n - wanted); err != nil {
		return fmt.Errorf("read response: %w", err)
	}
	return nil
}
