package httpd

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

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

// Accept implements net.Listener. Only one goroutine at a time may call it.
func (ln *reserveListener) Accept() (net.Conn, error) {
	for {
		ln.openReserve()
		c, err := ln.Listener.Accept()
		if ln.reserve == nil || !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) {
			if _, refused := ln.reserve.(net.Conn); refused || errors.Is(err, net.ErrClosed) {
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
