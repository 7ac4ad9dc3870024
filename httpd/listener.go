package httpd

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"holdfast/internal/fair"
)

// listener accepts connections for fasthttp, up to a limit per port.
type listener struct {
	net.Listener
	server   *connections
	port     *port
	httpOnly bool // see [Server.ServeHTTPOnly]
}

// Accept implements net.Listener. It retries after temporary errors, such as running out of file descriptors, and
// returns an error only when the listener is closed.
func (ln *listener) Accept() (net.Conn, error) {
	pause := acceptPauseMin
	for {
		c, err := ln.Listener.Accept()
		if err != nil {
			closed := errors.Is(err, net.ErrClosed) || errors.Is(err, io.EOF)
			if closed || ln.server.stopping() {
				return nil, err
			}
			ln.server.log.Warnf("failed to accept a connection on %v: %v; retrying in %v", ln.Addr(), err, pause)
			time.Sleep(pause)
			pause = min(2*pause, acceptPauseMax)
			continue
		}
		pause = acceptPauseMin
		conn := ln.server.newConn(c, fair.ClientAt(c.RemoteAddr()), ln.port)
		conn.httpOnly = ln.httpOnly
		if ln.server.addConn(conn) {
			servesGRPC := ln.port == &ln.server.clientPort && !ln.httpOnly
			accepted := &fasthttpConn{serverConn: conn, mayBeHTTP2: servesGRPC}
			// Reading needs a write deadline too, because TLS responds to control messages.
			_ = accepted.SetDeadline(time.Now().Add(ln.server.limits.HeadTimeout)) // fails only if already closed
			return accepted, nil
		}
		ln.server.refusedConns.add(c)
	}
}

const tooManyConnsText = "too many connections; try again later"

const tooManyConns = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain; charset=utf-8\r\n" +
	"Connection: close\r\nContent-Length: 38\r\n\r\n" + tooManyConnsText + "\n"

// refuseConn sends status 503 because there are too many connections. The caller delays closing the connection, because
// a client that has already sent its request would otherwise lose the response. The response fits in the socket buffer,
// so the deadline matters only on unbuffered networks.
func refuseConn(c net.Conn) {
	if c.SetWriteDeadline(time.Now().Add(drainTimeout)) == nil {
		_, _ = io.WriteString(c, tooManyConns)
	}
	if w, ok := c.(interface{ CloseWrite() error }); ok {
		_ = w.CloseWrite()
	}
}

// refusedConns holds recently rejected connections that are not closed yet.
type refusedConns struct {
	mu    sync.Mutex
	conns [maxRefusedConns]net.Conn
	next  int
}

// add rejects a connection. It is closed after drainTimeout, or sooner if maxRefusedConns more connections are
// rejected.
func (r *refusedConns) add(c net.Conn) {
	refuseConn(c)
	r.mu.Lock()
	defer r.mu.Unlock()
	if oldest := r.conns[r.next]; oldest != nil {
		_ = oldest.Close()
	}
	r.conns[r.next] = c
	r.next = (r.next + 1) % maxRefusedConns
	time.AfterFunc(drainTimeout, func() { _ = c.Close() })
}

// reserveListener keeps one file descriptor in reserve. When the process runs out of descriptors, it uses the reserve
// to accept a connection and respond with 503. Otherwise the client would hang until other connections close.
type reserveListener struct {
	net.Listener
	reserve io.Closer // nil if no descriptor could be reserved
	// onRefused is called for each client that is rejected this way.
	onRefused func()
}

func (s *connections) withReserve(ln net.Listener, refused *uint64) *reserveListener {
	return &reserveListener{Listener: ln, onRefused: func() {
		s.mu.Lock()
		*refused++
		s.mu.Unlock()
	}}
}

// Accept implements net.Listener. When the process is out of file descriptors, it gives up the reserved one to accept
// the next client and respond with 503. Only one goroutine at a time may call it.
func (ln *reserveListener) Accept() (net.Conn, error) {
	for {
		ln.openReserve()
		c, err := ln.Listener.Accept()
		outOfDescriptors := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
		if ln.reserve == nil || !outOfDescriptors {
			_, reserveIsRefusedConn := ln.reserve.(net.Conn)
			if reserveIsRefusedConn || errors.Is(err, net.ErrClosed) {
				ln.closeReserve()
			}
			return c, err
		}
		ln.closeReserve()
		c, err = ln.Listener.Accept()
		ln.openReserve()
		if err != nil || ln.reserve != nil {
			return c, err // descriptors are available again
		}
		ln.onRefused() // count first, so that the metric is updated before the client sees the response
		refuseConn(c)
		ln.reserve = c // stays open until the next client needs the descriptor
	}
}

func (ln *reserveListener) openReserve() {
	if ln.reserve == nil {
		if f, err := os.Open(os.DevNull); err == nil {
			ln.reserve = f
		}
	}
}

func (ln *reserveListener) closeReserve() {
	if ln.reserve != nil {
		_ = ln.reserve.Close()
		ln.reserve = nil
	}
}
