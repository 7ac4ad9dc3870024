package httpd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/internal/fair"
)

const (
	// connBytes is the memory that a connection is assumed to occupy without its requests.
	connBytes = 32 << 10
	// minShedBytes is the weight below which clients cannot be the cause of a memory shortage.
	minShedBytes = 1 << 20
)

// heavyClient is a candidate for [Server.Shed].
type heavyClient struct {
	client fair.Client // of its first connection
	conns  []*serverConn
	weight int64 // bytes
}

// Shed frees memory when the process is about to run out of it. It closes all connections of the clients that appear to
// hold the most, and logs who they were. It then calls collect, which should collect the garbage, and reads nothing from
// these clients until collect returns. If they are too light to matter, Shed closes nothing.
//
// Shed does not rely on the accounting of memory, because it exists for the allocations that were missed.
func (s *Server) Shed(collect func()) {
	victims := s.stopHeaviest()
	if len(victims) == 0 {
		return
	}
	for _, heavy := range victims {
		unblock := s.clientPort.traffic.Block(heavy.client)
		defer unblock()
	}
	s.disconnect(victims)
	collect()
}

// stopHeaviest ends the lifetime of the heaviest clients' connections, which is much faster than closing them, and
// returns these clients. No new request starts in the meantime: an overloaded process could otherwise use up its
// remaining memory before this goroutine has had enough CPU time.
func (s *Server) stopHeaviest() []*heavyClient {
	s.clientPort.pause.Lock()
	defer s.clientPort.pause.Unlock()
	victims := heaviest(s.weighClients())
	for _, heavy := range victims {
		for _, c := range heavy.conns {
			c.endLifetime()
		}
	}
	return victims
}

// weighClients groups the connections of the client port by user or host, the heaviest first. A connection weighs as
// much as its calls, its unsent responses, and the data that it has received recently.
func (s *Server) weighClients() []*heavyClient {
	s.mu.Lock()
	conns := slices.Collect(s.clientPort.conns.All())
	s.mu.Unlock()

	var clients []*heavyClient
	byOwner := map[string]*heavyClient{}
	for _, c := range conns {
		client := c.owner()
		heavy := byOwner[client.Owner()]
		if heavy == nil {
			heavy = &heavyClient{client: client}
			byOwner[client.Owner()] = heavy
			clients = append(clients, heavy)
		}
		heavy.conns = append(heavy.conns, c)
		heavy.weight += connBytes + c.recent.bytes.Load() + c.unsentBytes.Load()
		if calls := c.calls.Load(); calls != nil {
			heavy.weight += int64(calls.count()) * requestBytes
		}
	}
	slices.SortStableFunc(clients, func(a, b *heavyClient) int { return cmp.Compare(b.weight, a.weight) })
	return clients
}

// heaviest returns the leading clients that together have half of the weight of all clients, or nil if they are too light
// to matter. No single one of them needs to be heavy, because an attacker may use many addresses.
func heaviest(clients []*heavyClient) []*heavyClient {
	var total int64
	for _, c := range clients {
		total += c.weight
	}
	var sum int64
	count := 0
	for 2*sum < total {
		sum += clients[count].weight
		count++
	}
	if sum < minShedBytes {
		return nil
	}
	return clients[:count]
}

// disconnect closes the connections of clients, and logs the first few of them.
func (s *Server) disconnect(clients []*heavyClient) {
	const maxLogged = 5
	var names []string
	for _, heavy := range clients {
		for _, c := range heavy.conns {
			_ = c.Close() // the client sees a broken connection in any case
		}
		s.shed.Add(uint64(len(heavy.conns)))
		if len(names) < maxLogged {
			names = append(names, fmt.Sprintf("%v (%d connections, about %d MiB)", heavy.client, len(heavy.conns), heavy.weight>>20))
		}
	}
	if len(clients) > maxLogged {
		names = append(names, fmt.Sprintf("%d more clients", len(clients)-maxLogged))
	}
	s.log.WarnRecurring("low memory", "closed the connections of "+strings.Join(names, "; "))
}

// recentTraffic estimates the data that a connection's pending requests have received. Its count halves with each second
// in which more data arrives, so a long-lived connection does not outweigh one that has stalled in a large request.
type recentTraffic struct {
	bytes  atomic.Int64
	halved time.Time // used only by the reading goroutine
}

func (r *recentTraffic) add(bytes int) {
	if time.Since(r.halved) >= time.Second {
		r.halved = time.Now()
		r.bytes.Store(r.bytes.Load() / 2)
	}
	r.bytes.Add(int64(bytes))
}
