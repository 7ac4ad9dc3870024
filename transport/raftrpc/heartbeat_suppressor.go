package raftrpc

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatSuppressor decides which heartbeats can be skipped.
//
// raft sends each follower two streams of AppendEntries that reset its election timer: heartbeats and replication
// requests. On an idle cluster, replication requests are empty and almost as frequent as heartbeats. If a follower has
// just acknowledged one, the heartbeat is skipped and reported to raft as successful. This saves almost half of all
// requests on an idle cluster.
//
// As a result, raft's last contact time can be too recent by up to [Config.HeartbeatTimeout]/suppressDivisor. A leader
// without a quorum steps down that much later, and a follower can go that much longer without contact. The election
// timeout is several times longer. Reads never rely on a suppressed heartbeat; see [Transport.ForceHeartbeats].
//
// Some heartbeats are still sent to keep their connection open. A new connection would not reveal that the peer has
// restarted and lost earlier requests (see [peerMonitor]).
type heartbeatSuppressor struct {
	forcedAfter atomic.Uint64 // set by ForceHeartbeats; requests up to this number do not suppress heartbeats

	mu       sync.Mutex
	contacts map[raft.ServerID]lastContact
}

// lastContact describes the latest replication request and heartbeat that a peer acknowledged.
type lastContact struct {
	term, number  uint64    // the replication request's term and number
	appendBegin   time.Time // when that request began
	heartbeatTime time.Time // when the heartbeat began
}

// An acknowledged replication request suppresses heartbeats for Config.HeartbeatTimeout/suppressDivisor. In the daemon
// this is 100 ms, the longest interval between raft's heartbeats.
const suppressDivisor = 10

// A heartbeat is sent at least every Config.IdleTimeout/keepOpenDivisor to keep its connection in use. A connection
// that is idle for half of IdleTimeout is not reused.
const keepOpenDivisor = 4

// recordSuccess records that a peer acknowledged a request that started at begin.
func (s *heartbeatSuppressor) recordSuccess(id raft.ServerID, heartbeat bool, term, number uint64, begin time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, known := s.contacts[id]
	if !known && len(s.contacts) >= maxTrackedPeers {
		return // an untracked peer simply receives all of its heartbeats
	}

	if heartbeat {
		last.heartbeatTime = begin
	} else if number > last.number { // ignore a response that was overtaken by a later one
		last.term = term
		last.number = number
		last.appendBegin = begin
	}
	if s.contacts == nil {
		s.contacts = map[raft.ServerID]lastContact{}
	}
	s.contacts[id] = last
}

// forget clears a peer's last contact after a failed request.
func (s *heartbeatSuppressor) forget(id raft.ServerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.contacts, id)
}

// isRedundant reports whether a heartbeat can be skipped because the peer recently acknowledged this server as the
// leader of term, in a request numbered above the last ForceHeartbeats.
func (s *heartbeatSuppressor) isRedundant(id raft.ServerID, term uint64, now time.Time, cfg *Config) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, known := s.contacts[id]
	if !known || last.term != term || last.number <= s.forcedAfter.Load() {
		return false
	}
	recentAppend := now.Sub(last.appendBegin) < cfg.HeartbeatTimeout/suppressDivisor
	connInUse := now.Sub(last.heartbeatTime) < cfg.IdleTimeout/keepOpenDivisor
	return recentAppend && connInUse
}

// force stops the requests numbered up to n from suppressing heartbeats. It never lowers that threshold.
func (s *heartbeatSuppressor) force(n uint64) {
	for {
		old := s.forcedAfter.Load()
		if old >= n || s.forcedAfter.CompareAndSwap(old, n) {
			return
		}
	}
}
