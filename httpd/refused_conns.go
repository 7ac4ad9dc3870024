package httpd

import (
	"io"
	"net"
	"sync"
	"time"
)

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
	if before := r.conns[r.next]; before != nil {
		_ = before.Close()
	}
	r.conns[r.next] = c
	r.next = (r.next + 1) % maxRefusedConns
	time.AfterFunc(drainTimeout, func() { _ = c.Close() })
}
