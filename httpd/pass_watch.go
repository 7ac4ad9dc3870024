package httpd

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/proxy"
	"holdfast/node/cluster"
	"holdfast/node/replica"
)

// aliveInterval is how often the watch of a client agent checks that its server is still there. A server
// whose process ends is noticed at once.
const aliveInterval = 5 * time.Second

// passedWatch is a watch that a client agent passes on. When its server is gone, it goes on at another,
// after the last event that the client has got.
type passedWatch struct {
	server  *Server
	agent   *cluster.Agent
	request *proxy.Request
	stream  bool
	next    uint64 // index from which the watch goes on
	client  *hijackedConn

	mu     sync.Mutex
	conn   net.Conn // to the server of now
	member string   // its client URL
	gone   bool     // the client has closed its connection, or this node stops
}

// passedWatchOf returns the watch that a request asks for, or nil.
func (s *Server) passedWatchOf(ctx *fasthttp.RequestCtx, x *requestState, a *cluster.Agent) *passedWatch {
	h := &ctx.Request.Header
	if !h.IsGet() || !isUnder(x.path, keysPrefix) || x.parseKeysRequest(h, nil) != nil || !x.request.watches() {
		return nil
	}
	kept := new(fasthttp.RequestHeader) // the request's own is reused when the handler has returned
	h.CopyTo(kept)
	return &passedWatch{
		server: s, agent: a, stream: x.request.stream, next: x.request.waitIndex,
		request: agentRequest(ctx, a, kept, kept.RequestURI()),
	}
}

// passWatch passes a watch on. The client gets the head of the first server's response.
func (s *Server) passWatch(ctx *fasthttp.RequestCtx, w *passedWatch) {
	resp, err := w.open()
	switch {
	case err != nil:
		unavailable(ctx, err.Error())
		return
	case resp.StatusCode != fasthttp.StatusOK:
		defer w.conn.Close()
		if err := s.copyResponse(ctx, resp); err != nil {
			unavailable(ctx, err.Error())
		}
		return
	}
	if w.next == 0 {
		index, err := strconv.ParseUint(resp.Header.Get(string(headerEtcdIndex)), 10, 64)
		if err != nil {
			defer w.conn.Close()
			unavailable(ctx, err.Error())
			return
		}
		w.next = index + 1
	}
	proxy.CopyHeader(&ctx.Response.Header, resp.StatusCode, resp.Header)
	head := appendHead(nil, ctx)
	s.hijack(ctx, func(c *hijackedConn) bool {
		w.client = c
		w.serve(head, resp)
		return false
	}, w.stop)
}

// open asks one server after the other, until one answers or passTime has passed.
func (w *passedWatch) open() (*http.Response, error) {
	ctx, cancel := context.WithTimeout(context.Background(), passTime)
	defer cancel()
	for {
		urls, err := w.request.Targets(w.agent.ServerURLs())
		if err != nil {
			return nil, err
		}
		for _, member := range urls {
			resp, conn, err := w.request.Open(ctx, w.server.networks, member)
			if err == nil && w.use(conn, member) {
				return resp, nil
			}
		}
		switch {
		case len(urls) == 0:
			return nil, errors.New(w.agent.Lacks())
		case ctx.Err() != nil || w.isGone() || w.server.stopping():
			return nil, replica.ErrNoLeader
		}
		time.Sleep(proxyRetryPause)
	}
}

// use makes conn the connection to the server of now, unless the client is gone.
func (w *passedWatch) use(conn net.Conn, member string) bool {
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

func (w *passedWatch) isGone() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.gone
}

// stop ends the watch.
func (w *passedWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gone = true
	_ = w.conn.Close()
}

// serve writes the response, whose body ends with the connection.
func (w *passedWatch) serve(head []byte, resp *http.Response) {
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
		// The first of several parameters with the same name counts.
		path, query, _ := bytes.Cut(w.request.Header.RequestURI(), []byte("?"))
		w.request.URI = fmt.Appendf(nil, "%s?waitIndex=%d&%s", path, w.next, query)
		if resp, err = w.open(); err != nil {
			return
		}
		if resp.StatusCode != fasthttp.StatusOK {
			return // its events are no longer kept: the client asks again, and is told so
		}
	}
}

// copyEvents copies whole events to the client. It returns true if the watch is to go on at another server.
func (w *passedWatch) copyEvents(resp *http.Response) (again bool) {
	events := bufio.NewReader(resp.Body)
	for {
		var about struct {
			Node struct {
				ModifiedIndex uint64 `json:"modifiedIndex"`
			} `json:"node"`
		}
		event, err := w.readEvent(events)
		if err != nil || json.Unmarshal(event, &about) != nil {
			return !w.isGone() && !w.server.stopping()
		}
		if !w.write(event) || !w.stream {
			return false
		}
		w.next = about.Node.ModifiedIndex + 1
	}
}

// readEvent reads an event, which is one line. A large one gets a buffer of its own, which counts in clientMemory
// while it grows, and again while it is written. The result is valid until the next call.
func (w *passedWatch) readEvent(from *bufio.Reader) ([]byte, error) {
	piece, err := from.ReadSlice('\n')
	if !errors.Is(err, bufio.ErrBufferFull) {
		return piece, err
	}
	memory, conn := w.server.clientMemory, w.client.serverConn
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

func (w *passedWatch) write(b []byte) bool {
	_, err := w.client.writeUntil(b, time.Now().Add(w.server.limits.WriteTimeout), true)
	return err == nil
}

// readClient notices when the client closes its connection, and when the server of now has failed.
func (w *passedWatch) readClient() {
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
		case !errors.Is(err, os.ErrDeadlineExceeded) || w.server.stopping():
			w.stop()
			return
		default:
			alive := w.agent.ServerURLs()
			w.mu.Lock()
			if !slices.Contains(alive, w.member) {
				_ = w.conn.Close() // copyEvents then goes on at another server
			}
			w.mu.Unlock()
		}
	}
}
