package holdfasttest

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/transport"
)

// port keeps a TCP port open for a whole test, so that no other process can take it while its member is stopped.
type port struct {
	socket    net.Listener
	current   atomic.Pointer[listener] // nil before the first start
	accepting sync.WaitGroup
}

func openPort() (*port, error) {
	socket, err := transport.TCP().Listen("127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	p := &port{socket: socket}
	p.accepting.Go(p.accept)
	return p, nil
}

// accept passes each connection to the current listener, until the port is closed.
func (p *port) accept() {
	for {
		conn, err := p.socket.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // for example, too many open files
			time.Sleep(pollInterval)
			continue
		}
		if l := p.current.Load(); l == nil || !l.deliver(conn) {
			_ = conn.Close() // the client reports the failure
		}
	}
}

// listen returns a listener for one run of the member. Closing it does not close the port.
func (p *port) listen() net.Listener {
	l := &listener{addr: p.socket.Addr(), conns: make(chan net.Conn)}
	l.open, l.cancel = context.WithCancel(context.Background())
	p.current.Store(l)
	return l
}

// close closes the port. Its last listener must already be closed.
func (p *port) close() error {
	defer p.accepting.Wait()
	return p.socket.Close()
}

// listener implements net.Listener.
type listener struct {
	addr   net.Addr
	conns  chan net.Conn
	open   context.Context
	cancel context.CancelFunc
}

// deliver waits until conn is accepted. It returns false if the listener is closed first.
func (l *listener) deliver(conn net.Conn) bool {
	select {
	case l.conns <- conn:
		return true
	case <-l.open.Done():
		return false
	}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Close() error {
	l.cancel()
	return nil
}
