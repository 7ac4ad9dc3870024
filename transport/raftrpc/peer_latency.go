package raftrpc

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/transport/latency"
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

// SlowestLatency returns the highest latency among the peers that have recently responded, up to [latency.Max].
func (l *latencyTable) SlowestLatency() time.Duration {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	var slowest time.Duration
	for _, p := range l.peers {
		slowest = max(slowest, p.estimate(now))
	}
	return slowest
}

// SenderLatency returns the latency that the most recent request reported, up to [latency.Max]. It covers the sender
// and its round trips to this server, which a follower cannot measure because it sends no requests. It is 0 on a
// leader.
func (l *latencyTable) SenderLatency() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sender
}

// NetworkLatency returns the typical round-trip time to a peer. It returns 0 if the time is unknown, or if the latency
// that the peer reports explains it.
func (l *latencyTable) NetworkLatency(id raft.ServerID) time.Duration {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.peers[id]
	if p == nil {
		return 0
	}
	// A request can wait for one write, and a vote then needs two more.
	if typical := p.roundTrips.Typical(now); typical > 3*p.reported.Took {
		return typical
	}
	return 0
}

// reportedLatency returns the latency that a request to a peer reports: that of this server or of its round trips to
// the peer. It never includes what other servers have reported in their requests, because the figure could then
// circulate forever.
func (t *Transport) reportedLatency(peer raft.ServerID, now time.Time) time.Duration {
	return max(t.latencyOf(peer, now), t.cfg.LocalLatency())
}

// extend returns a timeout that is at least minimum, and allows for the current latency.
func (t *Transport) extend(minimum time.Duration) time.Duration {
	return max(minimum, timeoutLatencies*t.cfg.Latency())
}
