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

// refuseConn answers 503 to a client because there are too many connections. The caller closes the
// connection a little later: if it were closed at once, a client that has already sent its request
// would not get the response. The response fits into the socket's buffer. The deadline is for
// networks without such a buffer, and long enough for a busy machine.
func refuseConn(c net.Conn) {
	if c.SetWriteDeadline(time.Now().Add(drainTime)) == nil {
		_, _ = io.WriteString(c, tooManyConns)
	}
	if w, ok := c.(interface{ CloseWrite() error }); ok {
		_ = w.CloseWrite()
	}
}

// refusedConns are the connections that were refused last and are not closed yet.
type refusedConns struct {
	mu    sync.Mutex
	conns [maxRefusedConns]net.Conn
	next  int
}

// add refuses a connection. It is closed after drainTime, or earlier when maxRefusedConns more have
// been refused.
func (r *refusedConns) add(c net.Conn) {
	refuseConn(c)
	r.mu.Lock()
	defer r.mu.Unlock()
	if before := r.conns[r.next]; before != nil {
		_ = before.Close()
	}
	r.conns[r.next] = c
	r.next = (r.next + 1) % maxRefusedConns
	time.AfterFunc(drainTime, func() { _ = c.Close() })
}
