package httpd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/proxy"
	"holdfast/node"
)

// aliveInterval is how often a forwarded watch checks that its member is still alive. A member whose process exits is
// detected immediately.
const aliveInterval = 5 * time.Second

// Cursor tracks the position of a watch that a client agent forwards, so that it can resume at another member.
type Cursor interface {
	// Start receives the headers of the first response.
	Start(http.Header) error
	// Advance receives each event, which is one line, before the client does. It reports whether the watch continues
	// after that event. After an error the event is dropped, and the watch resumes.
	Advance(event []byte) (more bool, err error)
	// Resume returns the URI that continues the watch after the last event.
	Resume(original []byte) []byte
}

// forwardedWatch is a watch that a client agent forwards. If its member fails, it resumes at another one.
type forwardedWatch struct {
	*forwarder
	request *proxy.Request
	cursor  Cursor
	client  *hijackedConn

	mu     sync.Mutex
	conn   net.Conn // connection to the current member
	member string   // client URL of the current member
	gone   bool     // the client disconnected, or this node is stopping
}

// ForwardWatch is like Forward for a watch. The client receives the headers of the first member's response.
func (r *Request) ForwardWatch(ctx *fasthttp.RequestCtx, cursor Cursor) {
	r.forwarded = true
	kept := new(fasthttp.RequestHeader) // the request's own header is reused after the handler has returned
	r.Header.CopyTo(kept)
	w := &forwardedWatch{forwarder: r.server.forwarder, request: r.agentRequest(kept, kept.RequestURI()), cursor: cursor}
	resp, err := w.open()
	if err != nil {
		r.unavailable(ctx, err.Error())
		return
	}
	if resp.StatusCode != fasthttp.StatusOK {
		err = r.CopyResponse(ctx, resp)
	} else {
		err = cursor.Start(resp.Header)
	}
	if err != nil {
		r.unavailable(ctx, err.Error())
	}
	if err != nil || resp.StatusCode != fasthttp.StatusOK {
		_ = w.conn.Close()
		return
	}
	proxy.CopyHeader(&ctx.Response.Header, resp.StatusCode, resp.Header)
	head := appendHead(nil, ctx)
	r.server.hijack(ctx, func(c *hijackedConn) bool {
		w.client = c
		w.serve(head, resp)
		return false
	}, w.stop)
}

// open tries the members in turn until one responds or ForwardTimeout expires.
func (w *forwardedWatch) open() (*http.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), ForwardTimeout)
	defer cancel()
	for {
		urls, err := w.request.Targets(w.node.Upstream().ServerURLs())
		if err != nil {
			return nil, err
		}
		for _, member := range urls {
			resp, conn, err := w.request.Open(ctx, w.networks, member)
			if err == nil && w.use(conn, member) {
				return resp, nil
			}
		}
		switch {
		case len(urls) == 0:
			return nil, errors.New(w.node.UnavailableReason())
		case ctx.Err() != nil || w.isGone() || w.conns.stopping():
			return nil, node.ErrNoLeader
		}
		time.Sleep(proxyRetryPause)
	}
}

// use makes conn the current upstream connection, unless the client has disconnected.
func (w *forwardedWatch) use(conn net.Conn, member string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.gone {
		_ = conn.Close()
		return false
	}
	if w.conn != nil {
		_ = w.conn.Close() // connection to the previous member
	}
	w.conn = conn
	w.member = member
	return true
}

func (w *forwardedWatch) isGone() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.gone
}

func (w *forwardedWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gone = true
	_ = w.conn.Close()
}

// serve writes the response. The body is delimited by closing the connection.
func (w *forwardedWatch) serve(head []byte, resp *http.Response) {
	var wg sync.WaitGroup
	defer wg.Wait()
	defer w.client.wakeReader() // the caller closes the connection with closeGracefully
	defer w.stop()
	wg.Go(w.readClient)
	if !w.write(head) {
		return
	}
	for w.copyEvents(resp) {
		var err error
		w.request.URI = w.cursor.Resume(w.request.Header.RequestURI())
		if resp, err = w.open(); err != nil {
			return
		}
		if resp.StatusCode != fasthttp.StatusOK {
			return // the events were compacted; the client gets that error when it retries
		}
	}
}

// copyEvents copies complete events to the client. It returns true if the watch should resume on another member.
func (w *forwardedWatch) copyEvents(resp *http.Response) (again bool) {
	events := bufio.NewReader(resp.Body)
	for {
		event, err := w.readEvent(events)
		more := false
		if err == nil {
			more, err = w.cursor.Advance(event)
		}
		if err != nil {
			return !w.isGone() && !w.conns.stopping()
		}
		if !w.write(event) || !more {
			return false
		}
	}
}

// readEvent reads one event, which is a single line. A large event gets its own buffer, which counts against the client
// memory limit while it is read and written. The result is valid until the next call.
func (w *forwardedWatch) readEvent(from *bufio.Reader) ([]byte, error) {
	piece, err := from.ReadSlice('\n')
	if !errors.Is(err, bufio.ErrBufferFull) {
		return piece, err
	}
	memory, conn := w.conns.clientMemory, w.client.serverConn
	defer memory.set(conn, 0, nil, time.Time{})
	event := bytes.Clone(piece)
	for errors.Is(err, bufio.ErrBufferFull) {
		if cap(event) >= minTrackedBytes && !memory.set(conn, cap(event), nil, time.Time{}) {
			w.stop()
			return nil, net.ErrClosed
		}
		piece, err = from.ReadSlice('\n')
		event = append(event, piece...)
	}
	return event, err
}

func (w *forwardedWatch) write(b []byte) bool {
	_, err := w.client.writeUntil(b, time.Now().Add(w.conns.limits.WriteTimeout), true)
	return err == nil
}

// readClient detects when the client disconnects or the current member fails.
func (w *forwardedWatch) readClient() {
	ignored := make([]byte, 256) // the connection closes after this response
	for {
		err := w.client.serverConn.SetReadDeadline(time.Now().Add(aliveInterval))
		if w.isGone() { // check after setting the deadline, which may have overwritten wakeReader's
			return
		}
		if err == nil {
			_, err = w.client.serverConn.Read(ignored)
		}
		switch {
		case err == nil:
		case !errors.Is(err, os.ErrDeadlineExceeded) || w.conns.stopping():
			w.stop()
			return
		default:
			alive := w.node.Upstream().ServerURLs()
			w.mu.Lock()
			if !slices.Contains(alive, w.member) {
				_ = w.conn.Close() // makes copyEvents resume on another member
			}
			w.mu.Unlock()
		}
	}
}
