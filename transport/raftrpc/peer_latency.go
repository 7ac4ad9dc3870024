package raftrpc

import (
	"sync"
	"time"

	"holdfast/transport/latency"

	"github.com/hashicorp/raft"
)

// timeoutLatencies is the minimum timeout of a request, in multiples of Config.Latency. It allows for a round trip,
// and for the writes of this request and of the ones that raft handles before it.
const timeoutLatencies = 7

// latencyTable tracks how slowly each peer responds.
//
// A peer's latency is the larger of two figures. The first is the round-trip time of requests without entries, which
// does not depend on their size. The second is the latency that the peer reports in each response (see
// [Config.LocalLatency]), which predicts the cost of a write even while there are none.
type latencyTable struct {
	mu     sync.Mutex
	peers  map[raft.ServerID]*peerLatency
	sender time.Duration // see SenderLatency
	// inherited is the latency in the last request from any peer. A follower measures nothing, so it starts with this figure
	// when it campaigns. Its requests would otherwise reset the timeouts of all voters to their minimum.
	inherited latency.Sample
}

type peerLatency struct {
	roundTrips latency.Estimator
	reported   latency.Sample // from the last response
}

// estimate returns a peer's latency. One slow round trip is enough if it confirms the inherited latency. The caller holds mu.
func (l *latencyTable) estimate(p *peerLatency, now time.Time) time.Duration {
	confirmed := min(p.roundTrips.Last().At(now), l.inherited.At(now))
	return max(p.roundTrips.Estimate(now), p.reported.At(now), confirmed)
}

// recordResponse updates the latency of the peer that responded to req. The request lasted from begin to end, and
// reported is the latency that the peer stated in its response.
func (l *latencyTable) recordResponse(req outboundRequest, begin, end time.Time, reported time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	peer := l.getOrAddPeer(req.target)
	peer.reported = latency.Sample{End: end, Took: reported}

	// The duration of a request with entries depends on their size, so it is no measure of the round-trip time.
	if !req.hasEntries {
		peer.roundTrips.Observe(begin, end)
	}
}

// getOrAddPeer returns the measurements of a peer, which are empty if it is new. The caller holds mu.
func (l *latencyTable) getOrAddPeer(id raft.ServerID) *peerLatency {
	if peer, ok := l.peers[id]; ok {
		return peer
	}
	l.resetIfFull()
	if l.peers == nil {
		l.peers = map[raft.ServerID]*peerLatency{}
	}
	peer := &peerLatency{}
	l.peers[id] = peer
	return peer
}

// resetIfFull bounds the table, which would otherwise keep the peers that have left the cluster forever. Current peers
// are added again by their next response. The caller holds mu.
func (l *latencyTable) resetIfFull() {
	if len(l.peers) >= MaxProgress {
		clear(l.peers)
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
	l.inherited = latency.Sample{End: time.Now(), Took: reported}
}

// forgetSender resets the result of SenderLatency.
func (l *latencyTable) forgetSender() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sender = 0
}

// latencyOf returns a peer's latency. Until the peer has responded, that is the inherited latency, as far as the link's
// round-trip time confirms it: the former leader may have been the only slow server.
func (l *latencyTable) latencyOf(id raft.ServerID, now time.Time, roundTrip func() time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.peers[id]
	if p == nil {
		return min(l.inherited.At(now), 2*roundTrip())
	}
	return l.estimate(p, now)
}

// slowest returns the highest latency of any peer, or 0 if none has responded recently.
func (l *latencyTable) slowest() time.Duration {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	var slowest time.Duration
	for _, p := range l.peers {
		slowest = max(slowest, l.estimate(p, now))
	}
	return slowest
}

// senderLatency implements [Transport.SenderLatency].
func (l *latencyTable) senderLatency() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sender
}

// networkLatency returns the typical round-trip time to a peer. It returns 0 if the time is unknown, or if the peer's
// slow disk or CPU is enough to explain it.
func (l *latencyTable) networkLatency(id raft.ServerID) time.Duration {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	peer := l.peers[id]
	if peer == nil {
		return 0
	}

	// The slowest request is a vote: it can wait for a disk write in progress, and then needs two writes of its own.
	const writesPerVote = 3
	timeOnPeer := writesPerVote * peer.reported.Took
	typical := peer.roundTrips.Typical(now)
	if typical > timeOnPeer {
		return typical
	}
	return 0
}
