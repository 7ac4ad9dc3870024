package process

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Relay forwards TCP connections to a server that can be changed, and optionally delays them.
type Relay struct {
	// URL is the relay's own address.
	URL string
	// Budget is the number of bytes that the relay still forwards, in both directions. It is initially unlimited.
	// Connections stall when it is used up, until the next call of Point.
	Budget atomic.Int64

	listener net.Listener
	delay    func(client net.Conn) time.Duration

	mu      sync.Mutex
	address string
	ctx     context.Context // ends the current connections
	cancel  context.CancelFunc
}

// StartRelay starts a relay to the server at url. It calls delay for each connection, and delays the data in each
// direction by the result.
func StartRelay(url string, delay func(client net.Conn) time.Duration) (*Relay, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("start a relay: %w", err)
	}
	r := &Relay{URL: "http://" + listener.Addr().String(), listener: listener, delay: delay, cancel: func() {}}
	r.Point(url)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go r.serve(conn)
		}
	}()
	return r, nil
}

// TestRelay starts a relay without a delay to the server at url, and stops it during test cleanup.
func TestRelay(t TB, url string) *Relay {
	r, err := StartRelay(url, func(net.Conn) time.Duration { return 0 })
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(r.Close)
	return r
}

// Close stops the relay and closes its connections.
func (r *Relay) Close() {
	_ = r.listener.Close() // fails only if already closed
	r.Point("")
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
	delay := r.delay(client)
	forward := func(to, from net.Conn) {
		chunks := make(chan chunk, maxChunks)
		go readChunks(ctx, from, chunks)
		for c := range chunks {
			time.Sleep(time.Until(c.received.Add(delay)))
			if r.Budget.Add(-int64(len(c.data))) < 0 {
				return
			}
			if _, err := to.Write(c.data); err != nil {
				break
			}
		}
		cancel()
	}
	go forward(server, client)
	go forward(client, server)
	<-ctx.Done()
}

// maxChunks limits the chunks in transit in one direction of a connection.
const maxChunks = 1024

// A chunk is the result of one read.
type chunk struct {
	data     []byte
	received time.Time
}

// readChunks reads from conn until that fails or ctx is done, and then closes chunks.
func readChunks(ctx context.Context, conn io.Reader, chunks chan<- chunk) {
	defer close(chunks)
	buffer := make([]byte, 32<<10)
	for {
		n, err := conn.Read(buffer)
		if err != nil {
			return
		}
		select {
		case chunks <- chunk{data: slices.Clone(buffer[:n]), received: time.Now()}:
		case <-ctx.Done():
			return
		}
	}
}
