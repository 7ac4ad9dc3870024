package httpd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// The stages of a shutdown.
const (
	stageServing       = iota
	stageStopping      // no new connections; each response closes its connection
	stageCloseIdle     // connections without a request are closed
	stageRejectPartial // partially received requests are rejected
)

func (s *connections) stopping() bool { return s.stage.Load() != stageServing }

// Shutdown stops serving: it accepts no new connections, ends watches with a complete response, and
// lets other requests finish. When ctx ends, or after ShutdownTimeout, it closes the remaining
// connections and returns an error that says how many there were.
//
// To end a connection Shutdown only makes its read return. The goroutine that reads the connection
// closes it, so that no request is read without being answered.
func (s *Server) Shutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, ShutdownTimeout)
	defer cancel()
	s.beginStop()
	end, _ := ctx.Deadline()
	left := time.Until(end)
	s.waitForConns(ctx, min(idleGraceTime, left/4))
	s.interruptReads(stageCloseIdle)
	s.waitForConns(ctx, left/2)
	s.interruptReads(stageRejectPartial)
	s.waitForConns(ctx, left)
	defer s.forwarder.close()
	if n := s.closeRemaining(); n > 0 {
		return fmt.Errorf("stop serving: %d connections were closed forcibly", n)
	}
	return nil
}

// beginStop closes the listeners and ends the watches. The operating system then refuses new
// connections. Every client and proxy tries another member after that, with any request; few do so
// after an error response.
func (s *connections) beginStop() {
	s.mu.Lock()
	for _, ln := range s.listeners {
		_ = ln.Close() // the only possible error is that it is closed already
	}
	// Only after the listeners are closed: a client whose connection ends dials again at once.
	s.stage.Store(stageStopping)
	conns := s.sortedConns()
	s.mu.Unlock()
	for _, c := range conns {
		if w := c.watch.Load(); w != nil {
			w.stop()
		}
	}
}

// waitForConns waits until all connections are closed, at most for the timeout.
func (s *connections) waitForConns(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for s.busy() {
		select {
		case <-s.changed:
		case <-ctx.Done():
			return
		}
	}
}

// interruptReads begins a stage and makes the reads return that end in it: see
// fasthttpConn.shutdownError.
func (s *connections) interruptReads(stage int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stage.Store(stage)
	for _, c := range s.sortedConns() {
		if !c.draining.Load() && (stage == stageRejectPartial || !c.active.Load()) {
			_ = c.Conn.SetReadDeadline(longAgo) // the only possible error is that it is closed already
		}
	}
}

// sortedConns returns the connections in the order of their accepts: a shutdown in the simulator must
// not depend on the order of a map. The caller holds mu.
func (s *connections) sortedConns() []*serverConn {
	return slices.SortedFunc(maps.Keys(s.conns), func(a, b *serverConn) int { return cmp.Compare(a.number, b.number) })
}

func (s *connections) busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hijacked > 0 || len(s.conns) > 0
}

// closeRemaining closes all connections. It returns the number of those that still waited for a
// response.
func (s *connections) closeRemaining() (unanswered int) {
	s.mu.Lock()
	left := s.sortedConns()
	s.mu.Unlock()
	for _, c := range left {
		if !c.draining.Load() {
			unanswered++
		}
		_ = c.Close()
	}
	return unanswered
}
