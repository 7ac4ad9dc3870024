package transport

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// memConn is one end of an in-memory connection. It reads from one pipe and writes to the other.
// All fields are guarded by the network's lock.
type memConn struct {
	m             *Memory
	rd, wr        *memPipe
	local, remote memAddr
	closed        bool
}

// memPipe is one direction of a connection.
type memPipe struct {
	m      *Memory
	link   memLink
	cond   sync.Cond // uses m.mu; signaled when a field below or the link changes
	buf    []byte
	ended  bool // the writing end is closed: readers get io.EOF when buf is empty
	broken bool // the reading end is closed: writers get an error

	readBy, writeBy memDeadline
}

func newMemPipe(m *Memory, from, to string) *memPipe {
	p := &memPipe{m: m, link: memLink{from: from, to: to}}
	p.cond.L = &m.mu
	return p
}

// linkUp reports whether the pipe's link is up. The caller holds the lock.
func (p *memPipe) linkUp() bool { return !p.m.cut[p.link] }

// memDeadline is a read or write deadline. When it expires, a timer sets passed and wakes the waiting goroutines.
// generation detects a timer that fires after it was stopped.
type memDeadline struct {
	timer      *time.Timer
	generation int
	passed     bool
}

func (d *memDeadline) set(p *memPipe, t time.Time) {
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	d.generation++
	d.passed = false
	p.cond.Broadcast()
	if t.IsZero() {
		return
	}
	wait := time.Until(t)
	if wait <= 0 {
		d.passed = true
		return
	}
	generation := d.generation
	d.timer = time.AfterFunc(wait, func() {
		p.m.mu.Lock()
		defer p.m.mu.Unlock()
		if d.generation == generation {
			d.passed = true
			p.cond.Broadcast()
		}
	})
}

func (c *memConn) Read(b []byte) (int, error) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	p := c.rd
	for {
		switch {
		case c.closed:
			return 0, c.fail("read", net.ErrClosed)
		case p.readBy.passed:
			return 0, c.fail("read", os.ErrDeadlineExceeded)
		case len(b) == 0:
			return 0, nil
		case p.linkUp() && len(p.buf) > 0:
			n := copy(b, p.buf)
			p.buf = append(p.buf[:0], p.buf[n:]...)
			p.cond.Broadcast()
			return n, nil
		case p.linkUp() && p.ended:
			return 0, io.EOF
		}
		p.cond.Wait()
	}
}

func (c *memConn) Write(b []byte) (int, error) { return c.write(b, true) }

// WriteNonblocking implements nonblockingConn.
func (c *memConn) WriteNonblocking(b []byte) (int, error) { return c.write(b, false) }

func (c *memConn) write(b []byte, wait bool) (int, error) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	p := c.wr
	written := 0
	for {
		switch {
		case c.closed:
			return written, c.fail("write", net.ErrClosed)
		case p.writeBy.passed:
			return written, c.fail("write", os.ErrDeadlineExceeded)
		case p.ended || p.broken && c.rd.linkUp(): // the reset arrives over the reverse link
			return written, c.fail("write", syscall.EPIPE)
		}
		if room := memoryBuffer - len(p.buf); room > 0 {
			n := min(room, len(b)-written)
			p.buf = append(p.buf, b[written:written+n]...)
			written += n
			p.cond.Broadcast()
		}
		if written == len(b) || !wait {
			return written, nil
		}
		p.cond.Wait()
	}
}

func (c *memConn) Close() error {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.closed {
		return c.fail("close", net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

// CloseWrite closes the sending direction. This end can still read.
func (c *memConn) CloseWrite() error {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.closed {
		return c.fail("close write", net.ErrClosed)
	}
	c.wr.ended = true
	c.wr.cond.Broadcast()
	return nil
}

// closeLocked closes both directions. Data already written is still delivered, but unread data is discarded.
func (c *memConn) closeLocked() {
	if c.closed {
		return
	}
	c.closed = true
	c.wr.ended = true
	c.rd.broken = true
	c.rd.buf = nil
	c.rd.readBy.set(c.rd, time.Time{}) // stops the timer and wakes waiting goroutines
	c.wr.writeBy.set(c.wr, time.Time{})
	c.m.drop(c)
}

func (c *memConn) LocalAddr() net.Addr  { return c.local }
func (c *memConn) RemoteAddr() net.Addr { return c.remote }

func (c *memConn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *memConn) SetReadDeadline(t time.Time) error {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.closed {
		return c.fail("set deadline", net.ErrClosed)
	}
	c.rd.readBy.set(c.rd, t)
	return nil
}

func (c *memConn) SetWriteDeadline(t time.Time) error {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.closed {
		return c.fail("set deadline", net.ErrClosed)
	}
	c.wr.writeBy.set(c.wr, t)
	return nil
}

func (c *memConn) fail(op string, err error) error {
	return &net.OpError{Op: op, Net: "memory", Source: c.local, Addr: c.remote, Err: err}
}
