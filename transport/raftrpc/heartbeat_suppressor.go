package raftrpc

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatSuppressor decides which heartbeats need not be sent.
//
// raft sends each follower two streams of AppendEntries that keep it from starting an election:
// heartbeats, and replication requests. While nothing is written the latter are empty and nearly as
// frequent. A follower that has just answered one of them needs no heartbeat as well. Such a
// heartbeat is not sent, and raft gets a successful answer for it at once. On an idle cluster this
// saves almost half of all requests.
//
// The cost: raft believes that it heard from the follower now, while it did so up to
// [Config.HeartbeatTimeout]/suppressDivisor earlier. A leader without a quorum steps down later by
// that much, and a follower may be without any contact for longer by that much. Raft's election
// timeout is several times as long. No read relies on a suppressed heartbeat: see
// [Transport.ForceHeartbeats].
//
// Some heartbeats are sent nevertheless, to keep their connection open. On a new connection nobody
// would notice that the peer has restarted and lost the requests sent to it (see [peerMonitor]).
type heartbeatSuppressor struct {
	forcedAfter atomic.Uint64 // set by ForceHeartbeats: requests up to this number suppress nothing

	mu       sync.Mutex
	contacts map[raft.ServerID]lastContact
}

// lastContact describes the newest replication request and the newest heartbeat that a peer answered
// with success.
type lastContact struct {
	term, number  uint64    // of the replication request
	appendBegin   time.Time // when that request began
	heartbeatTime time.Time // when the heartbeat began
}

// suppressDivisor sets for how long an answered replication request replaces heartbeats:
// Config.HeartbeatTimeout divided by it. In the daemon that is 1 s / 10 = 100 ms. raft's own heartbeat
// timeout there is 500 ms, and raft sends a heartbeat every 50 to 100 ms. So an answered request
// replaces the heartbeats of one interval at its longest.
const suppressDivisor = 10

// keepOpenDivisor sets how often a heartbeat is sent only to keep its connection open: after
// Config.IdleTimeout divided by it. After half of IdleTimeout the connection would not be reused.
const keepOpenDivisor = 4

// recordSuccess notes that a peer answered with success a request that began at the given time.
func (s *heartbeatSuppressor) recordSuccess(id raft.ServerID, heartbeat bool, term, number uint64, begin time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, known := s.contacts[id]
	if !known && len(s.contacts) >= maxTrackedPeers {
		return
	}
	switch {
	case heartbeat:
		last.heartbeatTime = begin
	case last.number < number:
		last.term, last.number, last.appendBegin = term, number, begin
	}
	if s.contacts == nil {
		s.contacts = map[raft.ServerID]lastContact{}
	}
	s.contacts[id] = last
}

// forget notes that a request to a peer failed.
func (s *heartbeatSuppressor) forget(id raft.ServerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.contacts, id)
}

// redundant reports whether a heartbeat to a peer may be left out: the peer accepted this server as
// the leader of term recently, in a request numbered above the last ForceHeartbeats.
func (s *heartbeatSuppressor) redundant(id raft.ServerID, term uint64, now time.Time, cfg *Config) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, known := s.contacts[id]
	return known && last.term == term && last.number > s.forcedAfter.Load() &&
		now.Sub(last.appendBegin) < cfg.HeartbeatTimeout/suppressDivisor && now.Sub(last.heartbeatTime) < cfg.IdleTimeout/keepOpenDivisor
}

// ForceHeartbeats makes the transport send raft's next heartbeat to each peer that has not yet answered
// a request with a number above n. Call it when you need confirmations of leadership (see
// [Transport.OnConfirmed]), before you make raft send heartbeats. n is at most
// [Transport.LastRequestNumber].
func (s *heartbeatSuppressor) ForceHeartbeats(n uint64) {
	for {
		old := s.forcedAfter.Load()
		if old >= n || s.forcedAfter.CompareAndSwap(old, n) {
			return
		}
	}
}
