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
type heartbeatSuppressor struct {
	forcedAfter atomic.Uint64 // set by ForceHeartbeats; requests up to this number do not suppress heartbeats

	mu       sync.Mutex
	contacts map[raft.ServerID]lastContact
}

// lastContact describes the latest replication request that a peer acknowledged.
type lastContact struct {
	term, number uint64
	begin        time.Time
}

// An acknowledged replication request suppresses heartbeats for Config.HeartbeatTimeout/suppressDivisor. In the daemon
// this is 143 ms, a little more than the longest interval between the replication requests of an idle leader.
const suppressDivisor = 7

// recordSuccess records that a peer acknowledged a replication request that started at begin.
func (s *heartbeatSuppressor) recordSuccess(id raft.ServerID, term, number uint64, begin time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, known := s.contacts[id]
	if !known && len(s.contacts) >= maxTrackedPeers {
		return // an untracked peer simply receives all of its heartbeats
	}

	if number <= last.number {
		return // the response was overtaken by a later one
	}
	if s.contacts == nil {
		s.contacts = map[raft.ServerID]lastContact{}
	}
	s.contacts[id] = lastContact{term: term, number: number, begin: begin}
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
	return now.Sub(last.begin) < cfg.HeartbeatTimeout/suppressDivisor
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
