//go:build linux

package hostile

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	// responseTimeout is longer than any of the daemon's request timeouts.
	responseTimeout = 50 * time.Second
	// observeTime is how long an attack is sustained at full strength so that it can be measured.
	observeTime = time.Second
	// dialers is the default number of concurrent connection attempts.
	dialers = 64
)

// A harness holds the daemon under attack, the attacker's connections, and the count of each response.
type harness struct {
	count             int // copied from Case.count
	pid               int
	logFile           string
	client, peer, ops string   // the host:port of each of the daemon's ports
	members           []string // the client addresses of all members

	mu        sync.Mutex
	conns     []*conn
	responses map[string]int
}

func (s *harness) record(response string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.responses == nil {
		s.responses = map[string]int{}
	}
	s.responses[response]++
}

func (s *harness) logBytes() int64 {
	if info, err := os.Stat(s.logFile); err == nil {
		return info.Size()
	}
	return 0
}

// dial opens a connection that stays open for the rest of the attack.
func (s *harness) dial(address string) (*conn, error) { return s.dialFrom(nil, address) }

func (s *harness) dialFrom(local net.IP, address string) (*conn, error) {
	c, err := dial(local, address)
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.conns = append(s.conns, c)
	}
	return c, err
}

// closeAll closes all connections. It must not be called while an attack is running.
func (s *harness) closeAll() {
	for _, c := range s.conns {
		_ = c.Close() // the attacker or the daemon may have closed it already
	}
	s.conns = nil
}

// clients opens n connections to address and calls f for each, with at most parallel concurrent calls.
func (s *harness) clients(ctx context.Context, address string, n, parallel int, f func(c *conn, i int) error) error {
	return each(ctx, n, parallel, func(i int) error {
		c, err := s.dial(address)
		if err != nil {
			return err
		}
		return f(c, i)
	})
}

// each calls f for each i in [0, n), with at most parallel concurrent calls. It stops at the first error.
func each(ctx context.Context, n, parallel int, f func(i int) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for i := 0; i < n && running.Err() == nil; i++ {
		group.Go(func() error { return f(i) })
	}
	return errors.Join(group.Wait(), ctx.Err())
}

// sendAll sends n requests over separate connections and records the responses. It reads while it
// writes, because a response may arrive before the end of its request.
func (s *harness) sendAll(ctx context.Context, address string, n, parallel int, request func(i int) io.Reader) error {
	return s.clients(ctx, address, n, parallel, func(c *conn, i int) error {
		var sender sync.WaitGroup
		defer sender.Wait()
		sender.Go(func() { _, _ = io.Copy(c, request(i)) }) // on failure, the response reports the cause
		s.record(c.readResponse())
		return c.Close()
	})
}

// open sends a request with a long or unbounded response and records the outcome. It does not read the body of a
// successful response.
func (s *harness) open(c *conn, request string) {
	switch response, err := c.send(request); {
	case err != nil:
		s.record(describeError(err))
	case response.StatusCode == http.StatusOK:
		s.record(accepted)
	default:
		s.record(describe(response))
	}
}

// writeValues writes n values over one connection.
func (s *harness) writeValues(ctx context.Context, n int, entry func(i int) (key, value string)) error {
	return s.clients(ctx, s.client, 1, 1, func(c *conn, _ int) error {
		return each(ctx, n, 1, func(i int) error { return c.put(entry(i)) })
	})
}

// startWriters starts n clients that write continuously until they are stopped.
func (s *harness) startWriters(
	ctx context.Context, n int, entry func(client, i int) (key, value string),
) (stop func() error) {
	return background(ctx, func(writing context.Context) error {
		return s.clients(ctx, s.client, n, n, func(c *conn, client int) (err error) {
			for i := 0; err == nil && writing.Err() == nil; i++ {
				err = c.put(entry(client, i))
			}
			return err
		})
	})
}

// conn is a connection with a small read buffer, so that an attacker can leave data unread.
type conn struct {
	*net.TCPConn
	in *bufio.Reader
}

// dialer connects from a local address, or from any address if local is nil.
func dialer(local net.IP) *net.Dialer {
	// Let connect choose the port, because bind takes seconds to find one when thousands are in use.
	return &net.Dialer{
		Timeout:   responseTimeout,
		LocalAddr: &net.TCPAddr{IP: local},
		Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
			})
		},
	}
}

// dial opens a connection with [dialer].
func dial(local net.IP, address string) (*conn, error) {
	c, err := dialer(local).Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	return &conn{TCPConn: c.(*net.TCPConn), in: bufio.NewReaderSize(c, 512)}, c.SetDeadline(time.Now().Add(responseTimeout))
}

// send sends a request and reads the response header.
func (c *conn) send(request string) (*http.Response, error) {
	if err := c.SetDeadline(time.Now().Add(responseTimeout)); err != nil {
		return nil, err
	}
	_, writeErr := io.WriteString(c, request) // the daemon may respond before it has read everything
	response, err := http.ReadResponse(c.in, nil)
	if err != nil {
		return nil, errors.Join(err, writeErr)
	}
	return response, nil
}

func (c *conn) put(key, value string) error {
	response, err := c.send(put("/v2/keys"+key+"?noValueOnSuccess=true", "value="+value))
	if err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	if outcome := describe(response); outcome != "200" && outcome != "201" {
		return fmt.Errorf("write %s: %s", key, outcome)
	}
	return nil
}

func get(target string) string { return "GET " + target + " HTTP/1.1\r\nHost: h\r\n\r\n" }

func put(target, form string) string {
	return fmt.Sprintf(
		"PUT %s HTTP/1.1\r\nHost: h\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n\r\n%s",
		target, len(form), form)
}

// Outcomes other than a complete response.
const (
	accepted        = "200, body not read"
	closedSilently  = "closed without a response"
	connectionReset = "reset"
	timedOut        = "no response"
)

// readResponse reads and describes the next response other than 100 Continue.
func (c *conn) readResponse() string {
	for {
		response, err := http.ReadResponse(c.in, nil)
		if err != nil {
			return describeError(err)
		}
		if response.StatusCode != http.StatusContinue {
			return describe(response)
		}
	}
}

func describeError(err error) string {
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return closedSilently
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return connectionReset
	case errors.Is(err, os.ErrDeadlineExceeded):
		return timedOut
	}
	return err.Error()
}

// describe reads a response and returns its status and, for an error, the reason.
func describe(response *http.Response) string {
	body, err := io.ReadAll(response.Body)
	var reply struct {
		ErrorCode      int
		Message, Cause string
		Action         string
	}
	isJSON := json.Unmarshal(body, &reply) == nil
	reason, _, _ := strings.Cut(strings.TrimSpace(string(body)), "\n")
	switch {
	case err != nil:
		reason = "truncated: " + describeError(err)
	case response.Header.Get("Injected") != "": // see the case "header splitting"
		reason = "with an injected header"
	case reply.Action != "", bytes.HasPrefix(body, []byte("<a ")): // a success or a redirect
		reason = ""
	case isJSON && reply.ErrorCode < 200: // the cause contains the client's key
		reason = fmt.Sprintf("%d %s", reply.ErrorCode, reply.Message)
	case isJSON:
		reason = fmt.Sprintf("%d %s: %s", reply.ErrorCode, reply.Message, reply.Cause)
	}
	return strings.TrimSpace(fmt.Sprintf("%d %.120s", response.StatusCode, reason))
}

// countLines reads up to limit lines and returns the number of complete ones.
func countLines(r *bufio.Reader, limit int) (n int) {
	for n < limit {
		if _, err := r.ReadSlice('\n'); err == nil {
			n++
		} else if !errors.Is(err, bufio.ErrBufferFull) {
			break
		}
	}
	return n
}
