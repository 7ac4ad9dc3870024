package raftrpc

import (
	"sync"
	"time"

	"holdfast/transport/latency"

	"github.com/hashicorp/raft"
)

// timeoutLatencies is the minimum timeout of a request, in multiples of Config.Latency. It allows for a
// new connection with a TLS handshake, which takes four round trips.
const timeoutLatencies = 6

// latencyTable tracks how slowly each peer responds.
//
// A peer's latency is the larger of two figures. The first is the round-trip time of requests without entries, which
// does not depend on their size. The second is the latency that the peer reports in each response (see
// [Config.LocalLatency]), which predicts the cost of a write even while there are none.
type latencyTable struct {
	mu     sync.Mutex
	peers  map[raft.ServerID]*peerLatency
	sender time.Duration // see SenderLatency
}

type peerLatency struct {
	roundTrips latency.Estimator
	reported   latency.Sample // from the last response
}

func (p *peerLatency) estimate(now time.Time) time.Duration {
	return max(p.roundTrips.Estimate(now), p.reported.At(now))
}

// recordResponse records that a peer responded to req, and the latency that it reported.
func (l *latencyTable) recordResponse(req outboundRequest, begin, end time.Time, reported time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.peers[req.target]
	if p == nil {
		if l.peers == nil || len(l.peers) >= MaxProgress {
			l.peers = map[raft.ServerID]*peerLatency{} // reset, because some peers may have left the cluster
		}
		p = &peerLatency{}
		l.peers[req.target] = p
	}
	p.reported = latency.Sample{End: end, Took: reported}
	if !req.hasEntries {
		p.roundTrips.Observe(begin, end)
	}
}

// forgetPeers discards the measurements of a server that has become a follower, because it takes no new ones that could
// replace them.
func (l *latencyTable) forgetPeers() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.peers = nil
}

// setSenderLatency sets the result of SenderLatency.
func (l *latencyTable) setSenderLatency(reported time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sender = min(reported, latency.Max)
}

// latencyOf returns a peer's latency, or 0 if it is unknown.
func (l *latencyTable) latencyOf(id raft.ServerID, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.peers[id]
	if p == nil {
		return 0
	}
	return p.estimate(now)
}

// slowest implements [Transport.SlowestLatency].
func (l *latencyTable) slowest() time.Duration {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	var slowest time.Duration
	for _, p := range l.peers {
		slowest = max(slowest, p.estimate(now))
	}
	return slowest
}

// senderLatency implements [Transport.SenderLatency].
func (l *latencyTable) senderLatency() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sender
}

// networkLatency implements [Transport.NetworkLatency].
func (l *latencyTable) networkLatency(id raft.ServerID) time.Duration {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.peers[id]
	if p == nil {
		return 0
	}
	// A request can wait for one write, and a vote then needs two more.
	const writesPerVote = 3
	if typical := p.roundTrips.Typical(now); typical > writesPerVote*p.reported.Took {
		return typical
	}
	return 0
}
