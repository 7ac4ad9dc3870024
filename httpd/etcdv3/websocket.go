package etcdv3

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gorilla/websocket"
	"github.com/valyala/fasthttp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"holdfast/httpd"
	"holdfast/node"
)

// bearerProtocol is the subprotocol with which browsers, which cannot set headers, pass a token: "Bearer, TOKEN". etcd
// also reads a token from a cookie, but browsers would attach that to the requests of other sites.
const bearerProtocol = "Bearer"

// errMessageTimeout ends a call whose client takes too long to send its first message, or to complete a later one.
var errMessageTimeout = status.Error(codes.DeadlineExceeded, "timed out waiting for a complete request message")

var upgrader = websocket.Upgrader{
	Subprotocols: []string{bearerProtocol},
	CheckOrigin:  func(*http.Request) bool { return true }, // httpd has applied its BrowserPolicy
}

// socketCall is a gateway call over a WebSocket, in which each message is one request or one response. It also
// implements the call's stream.
type socketCall struct {
	call
	socket   *websocket.Conn
	requests chan []byte
	// received is signaled when a request has arrived completely.
	received chan struct{}
	// timeout ends the call. It runs until the first request has arrived, and while a later one is incomplete.
	timeout        *time.Timer
	messageTimeout time.Duration
	// socketCtx is canceled when the client disconnects or times out. Unlike call.ctx, the reading goroutine may use it.
	socketCtx context.Context
}

// serveWebSocket serves a gateway call over a WebSocket. Unlike the body of a POST, it can carry further requests after
// the first response.
func (s *server) serveWebSocket(ctx *fasthttp.RequestCtx, r *httpd.Request, method *Method) {
	request := &http.Request{Method: http.MethodGet, Header: http.Header{}}
	for name, value := range r.Header.All() {
		request.Header.Add(string(name), string(value))
	}
	c := &socketCall{
		call:           call{server: s, method: method, conn: r.CallConn(), caller: r.Caller()},
		requests:       make(chan []byte),
		received:       make(chan struct{}, 1),
		messageTimeout: r.BodyTimeout(),
	}
	c.stream = c

	// Browsers cannot set headers on a WebSocket, so they pass their token as a subprotocol.
	protocols := request.Header.Get("Sec-WebSocket-Protocol")
	if token, ok := strings.CutPrefix(protocols, bearerProtocol+","); ok {
		c.caller.Authorization = []byte(strings.TrimSpace(token))
	}
	c.readMetadata(func(key string) string { return request.Header.Get("Grpc-Metadata-" + key) })
	r.Upgrade(ctx, func(conn net.Conn) {
		socket, err := upgrader.Upgrade(handshake{Conn: conn}, request, nil)
		if err != nil {
			return // Upgrade has responded
		}
		c.socket = socket
		c.serve(conn)
	})
}

// serve runs the call until it ends or the client disconnects. Write errors are ignored, because the connection closes
// next.
func (c *socketCall) serve(conn net.Conn) {
	ctx, cancel := context.WithCancelCause(context.Background())
	c.ctx = ctx
	c.socketCtx = ctx
	c.timeout = time.AfterFunc(c.messageTimeout, func() { cancel(errMessageTimeout) })
	defer c.timeout.Stop()
	var reading sync.WaitGroup
	reading.Go(func() {
		defer cancel(nil)
		c.readRequests()
	})
	err := c.runAfterFirstRequest()
	if err != nil && errors.Is(context.Cause(ctx), errMessageTimeout) {
		err = errMessageTimeout
	}
	if err != nil {
		_ = c.socket.WriteJSON(errorBody(err, c.method.shape))
	}
	_ = c.socket.WriteMessage(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""))
	cancel(nil)
	// Interrupt the reading goroutine.
	if conn.SetReadDeadline(time.Now()) != nil {
		_ = conn.Close()
	}
	reading.Wait()
}

// runAfterFirstRequest delays the call until it has a request, so that waiting for the client does not count as a slow
// request. It returns a gRPC status.
func (c *socketCall) runAfterFirstRequest() error {
	select {
	case <-c.received:
		return c.run()
	case <-c.conn.Stopping():
		return c.statusOf(node.ErrStopped)
	case <-c.ctx.Done():
		return status.FromContextError(c.ctx.Err()).Err()
	}
}

// readRequests passes the client's messages to RecvMsg until the connection ends. If the method has a single request,
// later messages are discarded.
func (c *socketCall) readRequests() {
	c.socket.SetReadLimit(int64(ServerLimits(c.server.limits).MaxBodyBytes))
	for count := 0; ; count++ {
		_, message, err := c.socket.NextReader()
		if err != nil {
			return
		}
		isFirst := count == 0
		if !isFirst { // the timeout for the first message has been running since the upgrade
			c.timeout.Reset(c.messageTimeout)
		}
		if isFirst || c.method.shape == bidiStream {
			err = c.readRequest(message)
		} else {
			_, err = io.Copy(io.Discard, message)
			c.timeout.Stop()
		}
		if err != nil {
			return
		}
	}
}

// readRequest reads one message completely, signals its arrival, and waits until RecvMsg has taken it. The message
// counts against the memory limit until then.
func (c *socketCall) readRequest(message io.Reader) error {
	text := heldBuffer{memory: c.conn.NewBuffer()}
	defer text.memory.Release()
	if _, err := io.Copy(&text, message); err != nil {
		return err
	}
	c.timeout.Stop()
	select {
	case c.received <- struct{}{}:
	default:
	}
	select {
	case c.requests <- text.bytes:
		return nil
	case <-c.socketCtx.Done():
		return c.socketCtx.Err()
	}
}

// RecvMsg implements stream.
func (c *socketCall) RecvMsg(v any) error {
	select {
	case text := <-c.requests:
		v.(*incoming).setJSON(text)
		return nil
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

// SendMsg implements stream.
func (c *socketCall) SendMsg(v any) error {
	m := v.(*message)
	w, err := c.socket.NextWriter(websocket.TextMessage)
	if err != nil {
		m.pieces.Free()
		return err
	}
	if err := writeJSON(w, &c.call, m, ""); err != nil {
		_ = c.conn.Close() // the next write would complete the truncated message
		return err
	}
	return w.Close()
}

// handshake adapts a connection to the http.ResponseWriter that a websocket.Upgrader needs.
type handshake struct{ net.Conn }

// Header implements http.ResponseWriter. The headers of an error response are not sent.
func (handshake) Header() http.Header { return http.Header{} }

// WriteHeader implements http.ResponseWriter. It is called only for an error, after which the connection closes.
func (h handshake) WriteHeader(status int) {
	_, _ = fmt.Fprintf(h, "HTTP/1.1 %d %s\r\nConnection: close\r\n\r\n", status, http.StatusText(status))
}

// Hijack implements http.Hijacker.
func (h handshake) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return h.Conn, bufio.NewReadWriter(bufio.NewReader(h), bufio.NewWriter(h)), nil
}
