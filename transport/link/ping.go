package link

import (
	"encoding/binary"
	"fmt"
	"time"

	"holdfast/transport"
	"holdfast/transport/latency"
)

// ping is the payload of a kindPing frame. Times are nanoseconds since the start of a process.
type ping struct {
	Identity transport.ClusterIdentity
	// Sent is the time on the sender's clock.
	Sent int64
	// Echo is the Sent of the last ping on the control lane, plus the time since it arrived, or 0 if it was echoed
	// already. The receiver subtracts it from its own clock to obtain the round-trip time, as in RFC 3550, section 6.4.1.
	Echo int64
}

// echo is a received ping that has not been echoed yet.
type echo struct {
	sent    int64
	arrived time.Time
}

// probe is called at each tick. It marks silent lanes as stalled, and pings the others.
func (l *Link) probe() {
	limit := stallTicks + int(3*min(l.RoundTrip(), latency.Max)/tick)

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
	p := ping{Identity: l.m.cfg.Mux.Identity(), Sent: l.m.clock()}
	if ln == l.lanes[controlLane] && l.echo.sent != 0 {
		p.Echo = l.echo.sent + int64(time.Since(l.echo.arrived))
		l.echo = echo{}
	}
	payload, _ := binary.Append(nil, binary.LittleEndian, &p) // cannot fail: all fields have a fixed size
	_ = ln.enqueue(frame{kind: kindPing, payload: payload})   // a lane that is closed needs no ping
}

// receivePing records the peer's identity and the round-trip time. It returns an error if the link must be closed.
func (l *Link) receivePing(ln *lane, payload []byte) error {
	var p ping
	if _, err := binary.Decode(payload, binary.LittleEndian, &p); err != nil {
		return fmt.Errorf("%w: ping: %w", ErrFrame, err)
	}
	now := time.Now()
	l.mu.Lock()
	// A lineage is never withdrawn, but an older ping can arrive later on the other lane.
	if p.Identity.HasLineage() || !l.Identity().HasLineage() {
		l.identity.Store(&p.Identity)
	}
	if ln == l.lanes[controlLane] {
		l.echo = echo{sent: p.Sent, arrived: now}
	}
	l.mu.Unlock()

	if p.Echo > 0 {
		took := time.Duration(max(l.m.clock()-p.Echo, 0))
		l.roundTrips.Observe(now.Add(-took), now)
	}
	return l.m.checkIdentity(l.Identity())
}
