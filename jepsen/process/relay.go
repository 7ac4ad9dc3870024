package process

import (
	"context"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
)

// Relay forwards TCP connections to a server that can be changed.
type Relay struct {
	// URL is the relay's own address.
	URL string
	// Budget is the number of bytes that the relay still forwards, in both directions. It is initially unlimited.
	// Connections stall when it is used up, until the next call of Point.
	Budget atomic.Int64

	mu      sync.Mutex
	address string
	ctx     context.Context // ends the current connections
	cancel  context.CancelFunc
}

// TestRelay starts a relay to the server at url, and stops it during test cleanup.
func TestRelay(t TB, url string) *Relay {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("start a relay: %v", err)
	}
	r := &Relay{URL: "http://" + listener.Addr().String(), cancel: func() {}}
	r.Point(url)
	t.Cleanup(func() {
		listener.Close()
		r.Point("")
	})
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go r.serve(conn)
		}
	}()
	return r
}

// Point closes all connections, resets the budget, and forwards new connections to url. If url is empty, they are
// closed.
func (r *Relay) Point(url string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancel()
	r.address = strings.TrimPrefix(url, "http://")
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.Budget.Store(math.MaxInt64)
}

func (r *Relay) serve(client net.Conn) {
	defer client.Close()
	r.mu.Lock()
	address := r.address
	ctx, cancel := context.WithCancel(r.ctx)
	r.mu.Unlock()
	defer cancel()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	forward := func(to, from net.Conn) {
		for buffer := make([]byte, 32<<10); ; {
			n, err := from.Read(buffer)
			if r.Budget.Add(-int64(n)) < 0 {
				return
			}
			if _, failed := to.Write(buffer[:n]); failed != nil || err != nil {
				cancel()
				return
			}
		}
	}
	go forward(server, client)
	go forward(client, server)
	<-ctx.Done()
}
