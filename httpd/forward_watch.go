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

// aliveInterval is how often the watch of a client agent checks that its server is still there. A server
// whose process ends is noticed at once.
const aliveInterval = 5 * time.Second

// Cursor tracks the position of a watch that a client agent forwards, so that it can resume at another member.
type Cursor interface {
	// Start receives the headers of the first response.
	Start(http.Header) error
	// Advance receives each event, which is one line, before the client does. It reports whether the watch continues after
	// that event. After an error the event is dropped, and the watch resumes.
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
	conn   net.Conn // to the server of now
	member string   // its client URL
	gone   bool     // the client has closed its connection, or this node stops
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

// open asks one server after the other, until one answers or forwardTimeout has passed.
func (w *forwardedWatch) open() (*http.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout)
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

// use makes conn the connection to the server of now, unless the client is gone.
func (w *forwardedWatch) use(conn net.Conn, member string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.gone {
		_ = conn.Close()
		return false
	}
	if w.conn != nil {
		_ = w.conn.Close() // of the former server
	}
	w.conn, w.member = conn, member
	return true
}

func (w *forwardedWatch) isGone() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.gone
}

// stop ends the watch.
func (w *forwardedWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gone = true
	_ = w.conn.Close()
}

// serve writes the response, whose body ends with the connection.
func (w *forwardedWatch) serve(head []byte, resp *http.Response) {
	var wg sync.WaitGroup
	defer wg.Wait()
	defer w.client.wakeReader() // the caller closes the connection, with closeAnswered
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
			return // its events are no longer kept: the client asks again, and is told so
		}
	}
}

// copyEvents copies whole events to the client. It returns true if the watch is to go on at another server.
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

// readEvent reads an event, which is one line. A large one gets a buffer of its own, which counts in clientMemory
// while it grows, and again while it is written. The result is valid until the next call.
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

// readClient notices when the client closes its connection, and when the server of now has failed.
func (w *forwardedWatch) readClient() {
	ignored := make([]byte, 256) // the connection closes after this response
	for {
		err := w.client.serverConn.SetReadDeadline(time.Now().Add(aliveInterval))
		if w.isGone() { // after the deadline is set, which may have replaced that of wakeReader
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
				_ = w.conn.Close() // copyEvents then goes on at another server
			}
			w.mu.Unlock()
		}
	}
}
