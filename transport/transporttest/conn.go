package transporttest

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of an in-memory connection. It reads from one pipe and writes to the other.
// All fields are guarded by the network's lock.
type conn struct {
	m             *Memory
	rd, wr        *pipe
	local, remote Addr
	closed        bool
}

// pipe is one direction of a connection.
type pipe struct {
	m      *Memory
	link   link
	cond   sync.Cond // uses m.mu; signaled when a field below or the link changes
	buf    []byte
	ended  bool // the writing end is closed: readers get io.EOF when buf is empty
	broken bool // the reading end is closed: writers get an error

	inFlight int // the number of bytes at the end of buf that cannot be read yet

	readDeadline, writeDeadline deadline
}

func newPipe(m *Memory, from, to string) *pipe {
	p := &pipe{m: m, link: link{from: from, to: to}}
	p.cond.L = &m.mu
	return p
}

// linkUp reports whether the pipe's link is up. The caller holds the lock.
func (p *pipe) linkUp() bool { return !p.m.cut[p.link] }

// delay withholds the last n bytes from the reader for half a round trip. The caller holds the lock.
func (p *pipe) delay(n int) {
	roundTrip := time.Duration(p.m.roundTrip.Load())
	if roundTrip == 0 {
		return
	}
	p.inFlight += n
	time.AfterFunc(roundTrip/2, func() {
		p.m.mu.Lock()
		defer p.m.mu.Unlock()
		p.inFlight -= n
		p.cond.Broadcast()
	})
}

// deadline is a read or write deadline. When it expires, a timer sets passed and wakes the waiting goroutines.
// generation detects a timer that fires after it was stopped.
type deadline struct {
	timer      *time.Timer
	generation int
	passed     bool
}

// set replaces the deadline, which belongs to p. A zero t means no deadline. The caller holds the lock.
func (d *deadline) set(p *pipe, t time.Time) {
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

// Read implements net.Conn. While the link is cut, it delivers neither data nor the end of the stream.
func (c *conn) Read(b []byte) (int, error) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	p := c.rd
	for {
		switch {
		case c.closed:
			return 0, c.opError("read", net.ErrClosed)
		case p.readDeadline.passed:
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		case len(b) == 0:
			return 0, nil
		case p.linkUp() && len(p.buf) > p.inFlight:
			n := copy(b, p.buf[:len(p.buf)-p.inFlight])
			p.buf = append(p.buf[:0], p.buf[n:]...)
			p.cond.Broadcast()
			return n, nil
		case p.linkUp() && p.ended && p.inFlight == 0:
			return 0, io.EOF
		}
		p.cond.Wait()
	}
}

// Write copies b into the pipe's buffer, and waits whenever the buffer is full.
func (c *conn) Write(b []byte) (int, error) {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	p := c.wr
	written := 0
	for {
		switch {
		case c.closed:
			return written, c.opError("write", net.ErrClosed)
		case p.writeDeadline.passed:
			return written, c.opError("write", os.ErrDeadlineExceeded)
		case p.ended, p.broken && c.rd.linkUp(): // the reset arrives over the reverse link
			return written, c.opError("write", syscall.EPIPE)
		}
		if room := BufferSize - len(p.buf); room > 0 {
			n := min(room, len(b)-written)
			p.buf = append(p.buf, b[written:written+n]...)
			p.delay(n)
			written += n
			p.cond.Broadcast()
		}
		if written == len(b) {
			return written, nil
		}
		p.cond.Wait()
	}
}

func (c *conn) Close() error {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

// CloseWrite closes the sending direction. This end can still read.
func (c *conn) CloseWrite() error {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.closed {
		return c.opError("close write", net.ErrClosed)
	}
	c.wr.ended = true
	c.wr.cond.Broadcast()
	return nil
}

// closeLocked closes both directions. Data already written is still delivered, but unread data is discarded.
func (c *conn) closeLocked() {
	if c.closed {
		return
	}
	c.closed = true
	c.wr.ended = true
	c.rd.broken = true
	c.rd.buf = nil
	c.rd.readDeadline.set(c.rd, time.Time{}) // stops the timer and wakes waiting goroutines
	c.wr.writeDeadline.set(c.wr, time.Time{})
	c.m.drop(c)
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.closed {
		return c.opError("set deadline", net.ErrClosed)
	}
	c.rd.readDeadline.set(c.rd, t)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	if c.closed {
		return c.opError("set deadline", net.ErrClosed)
	}
	c.wr.writeDeadline.set(c.wr, t)
	return nil
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "memory", Source: c.local, Addr: c.remote, Err: err}
}
