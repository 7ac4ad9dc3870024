package httpd

import (
	"cmp"
	"fmt"
	"slices"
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
	// rank is the weight of the client and of the lighter clients of the same user or host.
	rank int64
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
	var total int64
	for _, heavy := range clients {
		total += heavy.weight
	}
	if total < excess {
		return nil
	}
	sortForShedding(clients)
	for freed := int64(0); freed < max(excess, total-total/2); {
		heavy := clients[len(victims)]
		victims = append(victims, heavy)
		freed += heavy.weight
		for _, c := range heavy.conns {
			c.endLifetime()
		}
	}
	return victims
}

// sortForShedding orders clients so that each is the heaviest one of the user or host that has the most weight left.
func sortForShedding(clients []*heavyClient) {
	slices.SortStableFunc(clients, func(a, b *heavyClient) int { return cmp.Compare(a.weight, b.weight) })
	byOwner := map[string]int64{}
	for _, heavy := range clients {
		byOwner[heavy.client.Owner()] += heavy.weight
		heavy.rank = byOwner[heavy.client.Owner()]
	}
	slices.SortStableFunc(clients, func(a, b *heavyClient) int { return cmp.Compare(b.rank, a.rank) })
}

// weighClients groups the connections of the client port that are not idle by client. The clients of a client agent are
// distinct. It omits the users and hosts that hold little in total.
func (s *Server) weighClients() (clients []*heavyClient) {
	s.mu.Lock()
	defer s.mu.Unlock()
	byClient := map[fair.Client]*heavyClient{}
	byOwner := map[string]int64{}
	for c := range s.clientPort.conns.All() {
		weight := s.clientMemory.heldBy(c) + c.unreported.Load() + c.pendingBytes.Load()
		if weight < requestBytes {
			continue
		}
		client := c.client
		client.User = c.user()
		heavy := byClient[client]
		if heavy == nil {
			heavy = &heavyClient{client: client}
			byClient[client] = heavy
			clients = append(clients, heavy)
		}
		heavy.conns = append(heavy.conns, c)
		heavy.weight += weight
		byOwner[client.Owner()] += weight
	}
	return slices.DeleteFunc(clients, func(heavy *heavyClient) bool { return byOwner[heavy.client.Owner()] < minTrackedBytes })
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
