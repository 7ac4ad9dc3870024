package bench

import (
	"errors"
	"net"
	"sync"
	"time"
)

// socket is a connection to one address that can be reopened. Only setDeadline and close may be
// called concurrently with other methods.
type socket struct {
	address string
	timeout time.Duration // dial timeout

	mu       sync.Mutex // guards the fields below
	raw      net.Conn   // nil if not connected
	deadline time.Time
	closed   bool
}

// dial opens a new connection, which replaces the previous one.
func (s *socket) dial() (raw net.Conn, err error) {
	s.drop()
	raw, err = net.DialTimeout("tcp", s.address, s.timeout)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errors.Join(net.ErrClosed, raw.Close())
	}
	s.raw = raw
	return raw, raw.SetDeadline(s.deadline)
}

func (s *socket) setDeadline(at time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = at
	if s.raw != nil {
		// This fails only on a broken connection, which the next read or write reports.
		_ = s.raw.SetDeadline(at)
	}
}

// drop closes the current connection. Unlike close, it allows redialing.
func (s *socket) drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.raw != nil {
		_ = s.raw.Close()
		s.raw = nil
	}
}

func (s *socket) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.raw != nil {
		_ = s.raw.Close()
	}
}
