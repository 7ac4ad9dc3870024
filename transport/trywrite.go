package transport

import (
	"errors"
	"net"
	"syscall"
)

// nonblockingConn is a connection that can write without blocking.
type nonblockingConn interface {
	WriteNonblocking(p []byte) (n int, err error)
}

// TryWriter writes to a connection without blocking. It lets one goroutine send an event to thousands of clients, so
// that only slow clients need their own goroutine.
type TryWriter struct {
	conn nonblockingConn
	raw  syscall.RawConn
	try  func(fd uintptr) bool // cached to avoid allocating a closure per call
	p    []byte
	n    int
	err  error
}

// NewTryWriter returns a TryWriter for a connection of any type.
func NewTryWriter(c net.Conn) *TryWriter {
	w := new(TryWriter)
	if own, ok := c.(nonblockingConn); ok {
		w.conn = own
	} else if s, ok := c.(syscall.Conn); ok {
		// If the connection is closed already, the first write returns an error.
		w.raw, _ = s.SyscallConn()
		w.try = w.write
	}
	return w
}

// TryWrite writes as much of p as possible without blocking. A short write with a nil error means that the send buffer
// is full. For unsupported connection types it always returns 0. It must not be called concurrently with itself or with
// the connection's Write.
func (w *TryWriter) TryWrite(p []byte) (n int, err error) {
	switch {
	case w.conn != nil:
		return w.conn.WriteNonblocking(p)
	case w.raw == nil:
		return 0, nil
	}
	// The callback takes its argument and returns its results through fields, which avoids allocating a closure.
	w.p = p
	w.n = 0
	w.err = nil
	err = w.raw.Write(w.try)
	w.p = nil
	if err == nil {
		err = w.err
	}
	return w.n, err
}

// write is the callback for syscall.RawConn.Write. It writes w.p to fd, and stores the result in w.n and w.err. A full
// send buffer (EAGAIN) is not an error. It always reports that it is done, because RawConn would otherwise wait for the
// socket to become writable.
func (w *TryWriter) write(fd uintptr) (done bool) {
	for {
		n, err := syscall.Write(int(fd), w.p)
		switch {
		case err == nil:
			w.n = n
		case errors.Is(err, syscall.EINTR):
			continue
		case !errors.Is(err, syscall.EAGAIN):
			w.err = err
		}
		return true
	}
}
