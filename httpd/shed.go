package httpd

import (
	"fmt"
	"strings"

	"holdfast/internal/fair"
)

// streamedBodyBytes is the memory that a response of unknown length is assumed to keep alive.
const streamedBodyBytes = 4 << 20

// heavyClient is a candidate for [Server.Shed].
type heavyClient struct {
	client fair.Client
	conns  []*serverConn // only those with a weight
	weight int64         // bytes
	share  *fair.Share[*heavyClient]
}

// Shed frees memory when the process has exceeded its limit by excess bytes. It closes the connections with unfinished
// requests or unread responses of the clients that appear to hold the most, and logs who they were. It then calls collect,
// which should collect the garbage, and reads nothing from these clients until collect returns.
//
// If all clients together hold less than the excess, Shed does nothing and returns false. It never closes an idle
// connection, with or without watches.
//
// Unlike the other limits, Shed assumes the worst: that the data of a response is no longer shared with the store.
func (s *Server) Shed(excess uint64, collect func()) bool {
	victims := s.stopHeaviest(int64(excess))
	if len(victims) == 0 {
		return false
	}
	blocked := map[string]bool{}
	for _, heavy := range victims {
		if owner := heavy.client.Owner(); !blocked[owner] {
			blocked[owner] = true
			unblock := s.clientPort.traffic.Block(heavy.client)
			defer unblock()
		}
	}
	s.disconnect(victims)
	collect()
	return true
}

// stopHeaviest ends the lifetime of the heaviest clients' connections, which is much faster than closing them, and
// returns these clients. No new request starts in the meantime: an overloaded process could otherwise use up its
// remaining memory before this goroutine has had enough CPU time.
//
// The clients together hold the excess, and at least half of the weight of all clients. No single one of them needs to be
// heavy, because an attacker may use many addresses.
func (s *Server) stopHeaviest(excess int64) (victims []*heavyClient) {
	s.clientPort.pause.Lock()
	defer s.clientPort.pause.Unlock()
	clients := s.weighClients()
	total := int64(clients.Total())
	if total < excess {
		return nil
	}
	for int64(clients.Total()) > min(total-excess, total/2) {
		heavy, _ := clients.NewestOfLargest(fair.Client{})
		clients.Remove(heavy.share)
		victims = append(victims, heavy)
		for _, c := range heavy.conns {
			c.endLifetime()
		}
	}
	return victims
}

// weighClients groups the connections of the client port that are not idle by client. The clients of a client agent are
// distinct.
func (s *Server) weighClients() *fair.Shares[*heavyClient] {
	s.mu.Lock()
	defer s.mu.Unlock()
	clients := new(fair.Shares[*heavyClient])
	byClient := map[fair.Client]*heavyClient{}
	for c := range s.clientPort.conns.All() {
		weight := s.clientMemory.heldBy(c) + c.pendingBytes.Load()
		if weight < minTrackedBytes {
			continue
		}
		client := c.client
		client.User = c.user()
		heavy := byClient[client]
		if heavy == nil {
			heavy = &heavyClient{client: client}
			heavy.share = clients.Add(client, heavy, 0)
			byClient[client] = heavy
		}
		heavy.conns = append(heavy.conns, c)
		heavy.weight += weight
		clients.Update(heavy.share, int(heavy.weight))
	}
	return clients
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
	s.pressure.record(closedConnections)
	s.log.WarnRecurring("low memory", "closed the connections of "+strings.Join(names, "; "))
}
