package forward

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/internal/request"
	"holdfast/node/internal/wait"
)

// frameWriter sends frames from multiple goroutines. Frames queued during a write are coalesced into the next write.
type frameWriter struct {
	nc       net.Conn
	onError  func(error)
	notified atomic.Uint64 // highest committed index sent to the peer in a response

	mu     sync.Mutex
	buf    []byte
	closed bool
	wake   chan struct{}
}

const (
	// maxUnsentBytes limits the bytes that are queued on one connection.
	maxUnsentBytes = 64 << 20
	// writeTimeout limits how long a write to the peer may block.
	writeTimeout = 10 * time.Second
)

func newFrameWriter(nc net.Conn, failed func(error)) *frameWriter {
	w := &frameWriter{nc: nc, onError: failed, wake: make(chan struct{}, 1)}
	go w.run()
	return w
}

// write queues a frame. The connection fails if the peer stops reading for writeTimeout, or if more
// than maxUnsentBytes are queued.
func (w *frameWriter) write(f frame) {
	if !w.tryWrite(f) {
		w.onError(request.ErrBusy)
	}
}

// tryWrite queues a frame. It returns false if the queue is full. After the writer is closed, frames are silently
// dropped.
func (w *frameWriter) tryWrite(f frame) bool {
	w.mu.Lock()
	full := request.CountedBytes(len(w.buf), len(f.body)) > maxUnsentBytes
	if !w.closed && !full {
		w.buf = appendFrame(w.buf, f)
	}
	w.mu.Unlock()
	wait.Signal(w.wake)
	return !full
}

func (w *frameWriter) unsentBytes() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return uint64(len(w.buf))
}

func (w *frameWriter) close() {
	w.mu.Lock()
	w.closed = true
	w.buf = nil
	w.mu.Unlock()
	wait.Signal(w.wake)
}

// run writes the queued frames to the connection until the writer is closed or a write fails. It alternates between two
// buffers, so that frames can be queued in one while the other is being written.
func (w *frameWriter) run() {
	var spare []byte
	for range w.wake {
		for {
			w.mu.Lock()
			queued, closed := w.buf, w.closed
			w.buf = spare[:0]
			w.mu.Unlock()
			if closed {
				return
			}
			if len(queued) == 0 {
				spare = queued
				break
			}
			if err := w.send(queued); err != nil {
				w.onError(err)
				return
			}
			spare = queued
		}
	}
}

func (w *frameWriter) send(b []byte) error {
	if err := w.nc.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := w.nc.Write(b)
	return err
}
