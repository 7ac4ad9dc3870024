package link

import (
	"net"
	"sync"
	"sync/atomic"
)

// The positions of the lanes in a link.
const (
	controlLane = 0
	bulkLane    = 1
)

// lane is one connection of a link.
type lane struct {
	link *Link
	conn net.Conn

	// received is set by each read, and sent by each request or response. Both are cleared at each tick.
	received, sent atomic.Bool
	stalled        atomic.Bool
	// These fields are used only by Link.probe.
	silentTicks int
	owesPing    bool

	mu      sync.Mutex
	wake    sync.Cond
	queue   []byte // frames that have not been passed to conn yet
	closing bool   // the connection is closed once the queue is empty
}

func newLane(l *Link, conn net.Conn) *lane {
	ln := &lane{link: l, conn: conn}
	ln.wake.L = &ln.mu
	return ln
}

// Read implements io.Reader. Any data counts as a sign of life, even if its frame is not complete yet.
func (ln *lane) Read(p []byte) (int, error) {
	n, err := ln.conn.Read(p)
	if n > 0 {
		ln.link.counters.received.Add(uint64(n))
		ln.received.Store(true)
		if ln.stalled.CompareAndSwap(true, false) {
			ln.link.m.resumed()
		}
	}
	return n, err
}

// enqueue queues a frame without blocking. It returns an error if the frame will never be sent.
func (ln *lane) enqueue(f frame) error {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	if ln.closing {
		return ErrClosed
	}
	ln.link.addBuffered(HeaderBytes + len(f.payload))
	ln.queue = f.append(ln.queue)
	ln.wake.Signal()
	return nil
}

func (ln *lane) unsentBytes() int {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	return len(ln.queue)
}

// write sends the queued frames until the lane is finished, and then closes the connection. Frames that are queued
// during one write are combined in the next.
func (ln *lane) write() {
	var batch []byte
	for {
		// A large buffer is reused during a bulk transfer, and released after the next small write, such as a ping.
		if cap(batch) > maxSpareBytes && len(batch) <= maxControlBytes {
			batch = nil
		}
		ln.mu.Lock()
		for len(ln.queue) == 0 && !ln.closing {
			ln.wake.Wait()
		}
		batch, ln.queue = ln.queue, batch[:0]
		ln.mu.Unlock()

		if len(batch) == 0 {
			ln.close()
			return
		}
		n, err := ln.conn.Write(batch)
		ln.link.counters.sent.Add(uint64(n))
		ln.link.addBuffered(-len(batch))
		if err != nil {
			ln.finish() // the reader receives the last responses, and then fails too
			ln.discard()
			return
		}
	}
}

// discard drops the frames that are still queued on a finished lane.
func (ln *lane) discard() {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	ln.link.addBuffered(-len(ln.queue))
	ln.queue = nil
}

// finish makes write close the connection after the queued frames.
func (ln *lane) finish() {
	ln.mu.Lock()
	defer ln.mu.Unlock()
	ln.closing = true
	ln.wake.Signal()
}

// close closes the connection immediately.
func (ln *lane) close() {
	ln.finish()
	_ = ln.conn.Close() // fails only if it is closed already
}
