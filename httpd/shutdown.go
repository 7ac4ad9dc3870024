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

// Shutdown gracefully stops the server. It closes the listeners, ends watches with a complete response, and waits for
// other requests to finish. When ctx is done or ShutdownTimeout expires, it closes the remaining connections and
// returns an error with their count.
//
// Shutdown only interrupts reads. Each connection is closed by its own goroutine, so every request that was read gets a
// response.
func (s *Server) Shutdown(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, ShutdownTimeout)
	defer cancel()
	s.beginStop()

	// Give the connections time to finish before each stage: first close the idle ones, then reject partial requests.
	deadline, _ := ctx.Deadline()
	timeLeft := time.Until(deadline)
	s.waitForConns(ctx, min(idleGraceTime, timeLeft/4))
	s.interruptReads(stageCloseIdle)
	s.waitForConns(ctx, timeLeft/2)
	s.interruptReads(stageRejectPartial)
	s.waitForConns(ctx, timeLeft)
	if s.agent != nil {
		defer s.agent.Close()
	}
	defer s.grpc.awaitStop(ctx)
	if unanswered := s.closeRemaining(); unanswered > 0 {
		return fmt.Errorf("stop serving: %d connections were closed forcibly", unanswered)
	}
	return nil
}

// beginStop closes the listeners and ends the watches. Refusing connections is better than responding with errors,
// because few clients and proxies fail over after an error response.
func (s *connections) beginStop() {
	s.mu.Lock()
	for _, ln := range s.listeners {
		_ = ln.Close() // fails only if already closed
	}
	// This must follow closing the listeners, because disconnected clients redial immediately.
	if s.stage.CompareAndSwap(stageServing, stageStopping) {
		s.stopServing()
	}
	s.mu.Unlock()
	s.grpc.beginStop()
}

// waitForConns blocks until all connections are closed, the timeout has passed, or ctx is done.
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

// interruptReads enters a shutdown stage and interrupts the reads that the stage terminates. See
// fasthttpConn.shutdownError.
func (s *connections) interruptReads(stage int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stage.Store(stage)
	for _, c := range s.sortedConns() {
		readsRequests := !c.draining.Load() && !c.http2.Load()
		if readsRequests && (stage == stageRejectPartial || !c.active.Load()) {
			_ = c.Conn.SetReadDeadline(longAgo) // fails only if already closed
		}
	}
}

// sortedConns returns the connections in accept order, so that a simulated shutdown does not depend on map order. The
// caller must hold mu.
func (s *connections) sortedConns() []*serverConn {
	return slices.SortedFunc(maps.Keys(s.conns), func(a, b *serverConn) int { return cmp.Compare(a.number, b.number) })
}

func (s *connections) busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hijacked > 0 || len(s.conns) > 0
}

// closeRemaining closes all connections and returns how many were still waiting for a response.
func (s *connections) closeRemaining() (unanswered int) {
	s.mu.Lock()
	remaining := s.sortedConns()
	s.mu.Unlock()
	for _, c := range remaining {
		responded := c.draining.Load() || (c.http2.Load() && c.idleSince.Load() != notIdle)
		if !responded {
			unanswered++
		}
		_ = c.Close()
	}
	return unanswered
}
