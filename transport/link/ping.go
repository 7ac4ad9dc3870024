package link

import (
	"encoding/binary"
	"fmt"
	"time"

	"holdfast/transport"
	"holdfast/transport/latency"
)

// ping is the payload of a kindPing frame. Sent and Echo are nanoseconds since the start of a process.
type ping struct {
	Identity transport.ClusterIdentity
	// Sent is the time on the sender's clock.
	Sent int64
	// Echo is the Sent of the last ping on the control lane, or 0 if it was echoed already, and Held is the time since
	// that ping arrived. The receiver subtracts both from its own clock to obtain the round-trip time, as in RFC 3550,
	// section 6.4.1.
	Echo int64
	Held time.Duration
	// Latency is the sender's Config.LocalLatency.
	Latency time.Duration
	// UnixNano is the time on the sender's wall clock.
	UnixNano int64
}

func (p *ping) encode() []byte {
	payload, _ := binary.Append(nil, binary.LittleEndian, p) // cannot fail: all fields have a fixed size
	return payload
}

// Sample is what one ping has measured.
type Sample struct {
	RoundTrip time.Duration
	// MinClockOffset is how far the peer's wall clock is ahead of the local one if the ping arrived instantly. The true
	// offset is higher by at most RoundTrip.
	MinClockOffset time.Duration
}

// echo is a received ping that has not been echoed yet.
type echo struct {
	sent    int64
	arrived time.Time
}

// Measurement holds a copy of the latencies of a link.
type Measurement struct {
	// MemberID is the member ID that the peer claims.
	MemberID string
	// RoundTrip is the duration of a typical round trip on the control lane, or of the last two if both took longer. It
	// does not depend on the size of the messages, or on the peer's disk.
	RoundTrip time.Duration
	// PeerLatency is the latency of the peer's disk and CPU, from 0 to [latency.Max]; see Config.LocalLatency.
	PeerLatency time.Duration
	// Latency is the duration that a timeout should allow for each round trip, and for each step on the peer. It ranges
	// from PeerLatency to [latency.Max], and a single stall after the handshake does not affect it.
	Latency time.Duration
}

// Measure returns the current latencies without blocking. Call it once per decision, because a ping can change the values.
func (l *Link) Measure() Measurement {
	peer := time.Duration(l.peerLatency.Load())
	return Measurement{
		MemberID:    l.peer.Member,
		RoundTrip:   max(l.roundTrips.Typical(time.Now()), time.Duration(l.steady.Load())),
		PeerLatency: peer,
		Latency:     max(l.networkLatency(), peer),
	}
}

// Latency returns [Measurement.Latency]. It is cheaper than [Link.Measure].
func (l *Link) Latency() time.Duration {
	return max(l.networkLatency(), time.Duration(l.peerLatency.Load()))
}

// networkLatency returns the duration that a timeout should allow for a round trip.
func (l *Link) networkLatency() time.Duration {
	steady := min(time.Duration(l.steady.Load()), latency.Max)
	return max(l.roundTrips.Estimate(time.Now()), steady)
}

// observeRoundTrip records a round trip that has just ended. The handshake has no predecessor, and counts on its own.
func (l *Link) observeRoundTrip(took time.Duration) {
	steady := took
	if previous := l.roundTrips.Last(); !previous.End.IsZero() {
		steady = min(took, previous.Took)
	}
	l.steady.Store(int64(steady))
	now := time.Now()
	l.roundTrips.Observe(now.Add(-took), now)
}

// probe is called at each tick. It marks silent lanes as stalled, and pings the others.
func (l *Link) probe() {
	roundTrip := max(l.Measure().RoundTrip, l.roundTrips.Last().Took)
	limit := stallTicks + int(3*min(roundTrip, latency.Max)/tick)

	l.mu.Lock()
	used := len(l.calls) > 0 || l.serving.Load() > 0
	l.mu.Unlock()
	for i, ln := range l.lanes {
		ln.silentTicks++
		if ln.received.Swap(false) {
			ln.silentTicks = 0
			ln.owesPing = true
		}
		ln.stalled.Store(ln.silentTicks >= limit)

		// Other frames are as good as a ping, except on the control lane, whose pings measure the round-trip time.
		sent := ln.sent.Swap(false)
		used = used || sent
		if ln.owesPing && (!sent || i == controlLane) {
			ln.owesPing = false
			l.sendPing(ln)
		}
	}

	l.unusedTicks++
	if used {
		l.unusedTicks = 0
	}
}

// sendPing queues a ping on a lane.
func (l *Link) sendPing(ln *lane) {
	l.mu.Lock() // also keeps an older identity from being queued after a newer one
	defer l.mu.Unlock()
	now := time.Now()
	p := ping{Identity: l.m.cfg.Mux.Identity(), Sent: l.m.clock(), Latency: l.m.cfg.LocalLatency(), UnixNano: now.UnixNano()}
	if ln == l.lanes[controlLane] && l.echo.sent != 0 {
		p.Echo = l.echo.sent
		p.Held = now.Sub(l.echo.arrived)
		l.echo = echo{}
	}
	_ = ln.enqueue(frame{kind: kindPing, payload: p.encode()}) // a lane that is closed needs no ping
}

// receivePing records the contents of a ping. It returns an error if the link must be closed.
func (l *Link) receivePing(ln *lane, payload []byte) error {
	var p ping
	if _, err := binary.Decode(payload, binary.LittleEndian, &p); err != nil {
		return fmt.Errorf("%w: ping: %w", ErrFrame, err)
	}
	l.mu.Lock()
	// A lineage is never withdrawn, but an older ping can arrive later on the other lane.
	if p.Identity.HasLineage() || !l.Identity().HasLineage() {
		l.identity.Store(&p.Identity)
	}
	if ln == l.lanes[controlLane] {
		l.echo = echo{sent: p.Sent, arrived: time.Now()}
		l.peerLatency.Store(int64(min(max(p.Latency, 0), latency.Max)))
	}
	l.mu.Unlock()

	offset := time.Until(time.Unix(0, p.UnixNano)) // read before the round trip ends, so that it covers any pause

	// A stall delays all pings that are on their way, so only those that were sent after the last measurement count.
	sinceSent := time.Duration(l.m.clock() - p.Echo)
	if p.Echo > 0 && sinceSent >= 0 && sinceSent <= time.Since(l.roundTrips.Last().End) {
		took := max(sinceSent-max(p.Held, 0), 0)
		l.observeRoundTrip(took)
		l.m.cfg.OnPing(l.peer.Member, Sample{RoundTrip: took, MinClockOffset: offset})
	}
	return l.m.checkIdentity(l.Identity())
}
