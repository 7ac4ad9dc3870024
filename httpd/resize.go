package httpd

import (
	"fmt"

	"holdfast/internal/fair"
)

// Resize changes MaxConns, MaxStreams and MaxClientMemory, and ignores the other limits. None may exceed its value in
// [Config]. Excess connections are closed, starting with the longest idle ones of the client that has the most. Open streams
// continue, as do writes in progress.
func (s *Server) Resize(limits Limits) {
	s.clientMemory.limit.Store(int64(limits.MaxClientMemory))
	s.openStreams.resize(limits.MaxStreams)
	evicted := s.resizeClientPort(limits.MaxConns)
	for _, c := range evicted {
		_ = c.Close() // the client sees a broken connection in any case
	}
	if len(evicted) > 0 {
		s.pressure.record(tooManyConnections)
		s.log.WarnRecurring("low memory for clients",
			fmt.Sprintf("closed %d connections, because the store has grown and leaves memory for only %d", len(evicted), limits.MaxConns))
	}
}

// resizeClientPort sets the limit of the client port, and returns the connections that it has evicted.
func (s *connections) resizeClientPort(limit int) (evicted []*serverConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &s.clientPort
	p.limit = limit
	for p.conns.Total() > limit {
		c := p.connToEvict(fair.Client{})
		if c == nil || !c.markEvicted() {
			break // they are busy, and no further connection is accepted without closing another
		}
		p.conns.Remove(c.share)
		p.refused++
		evicted = append(evicted, c)
	}
	return evicted
}
