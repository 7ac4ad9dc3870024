package engine

import "strings"

// Condition describes the faults on one direction of a link. The zero value is a healthy link. Faults can be combined
// freely. They also apply to datagrams, except that datagrams are never retransmitted and have no connection to reset.
type Condition struct {
	// Cut drops all segments. When the link is restored, surviving senders retransmit after a delay. Dropped resets,
	// and data lost before a reset, are not retransmitted; the peer then stays half-open until its next keep-alive or
	// write.
	Cut bool `json:"cut,omitempty"`
	// Clogged holds all segments, including resets. They are delivered in order as soon as it is cleared.
	Clogged bool `json:"clogged,omitempty"`
	// Times is a latency multiplier of at most 10,000. Zero means 1.
	Times int64 `json:"times,omitempty"`
	// ExtraNanos is added to each segment's latency. At most one minute.
	ExtraNanos int64 `json:"extra_ns,omitempty"`
	// TailNanos is the maximum of a heavy-tailed extra latency: each segment is delayed by TailNanos/k, with k uniform
	// in [1, 1000]. It is capped at one minute.
	TailNanos int64 `json:"tail_ns,omitempty"`
	// LossPerMille is the packet loss rate. A lost segment is retransmitted up to six times, with exponential backoff
	// starting at 200 ms, and blocks later segments. Resets are not retransmitted.
	LossPerMille int `json:"loss_per_mille,omitempty"`
	// BreakPerMillion is the number of segments per million that reset both ends of their connection instead of being
	// delivered.
	BreakPerMillion int `json:"break_per_million,omitempty"`
	// MaxSegmentBytes, if positive, drops larger segments, as a path MTU black hole does. Such a segment blocks its
	// direction of the connection until it can be retransmitted. Datagrams are not affected.
	MaxSegmentBytes int `json:"max_segment_bytes,omitempty"`
	// DroppedPort and RefusedPort, if nonzero, are ports to which connection requests are dropped or refused.
	// Established connections are not affected.
	DroppedPort int `json:"dropped_port,omitempty"`
	RefusedPort int `json:"refused_port,omitempty"`
}

// Limits on the fields of a Condition. Larger values are clamped.
const (
	maxTimes      = 10_000
	maxExtraNanos = 60_000_000_000
	maxLosses     = 6
	lossNanos     = 200_000_000 // initial retransmission timeout
	tailParts     = 1000
)

func (c *Condition) slow() bool { return c.Times > 1 || c.ExtraNanos > 0 || c.TailNanos > 0 }

// drops reports whether the link drops a segment that is addressed to the given port.
func (c *Condition) drops(seg *segment, port int) bool {
	return c.Cut || seg.kind == segSyn && port == c.DroppedPort ||
		c.MaxSegmentBytes > 0 && len(seg.data) > c.MaxSegmentBytes
}

// String lists the link's faults. It returns "" for a healthy link.
func (c Condition) String() string {
	var parts []string
	names := []string{"cut", "clogged", "slow", "lossy", "flaky", "small segments only", "filtered"}
	for i, applies := range []bool{
		c.Cut, c.Clogged, c.slow(), c.LossPerMille > 0, c.BreakPerMillion > 0, c.MaxSegmentBytes > 0,
		c.DroppedPort > 0 || c.RefusedPort > 0,
	} {
		if applies {
			parts = append(parts, names[i])
		}
	}
	return strings.Join(parts, ", ")
}

// slowed returns the latency on a slow link. The random value draw determines the tail latency.
func (c *Condition) slowed(nanos int64, draw uint64) int64 {
	nanos *= min(max(c.Times, 1), maxTimes)
	nanos += min(max(c.ExtraNanos, 0), maxExtraNanos)
	return nanos + min(max(c.TailNanos, 0), maxExtraNanos)/(1+int64(draw%tailParts))
}

// SetCondition replaces the condition of one direction between two machines. A new cut or clog also affects segments in
// flight; other changes do not.
func (n *Network) SetCondition(from, to int, c Condition) {
	n.links[from][to].condition = c
	n.releaseDatagrams(&n.links[from][to])
	for _, s := range n.conns {
		if s.peer.m.Index == from && s.m.Index == to {
			n.release(s)
		}
	}
}

// Condition returns the condition of one direction between two machines.
func (n *Network) Condition(from, to int) Condition { return n.links[from][to].condition }

// SetCut cuts or restores one direction between two machines, leaving its other faults unchanged.
func (n *Network) SetCut(from, to int, cut bool) {
	c := n.links[from][to].condition
	c.Cut = cut
	n.SetCondition(from, to, c)
}

// ResetConns resets all connections between two machines and returns the count. If half is set, only the endpoint on a
// is reset; b detects the reset on its next write or keep-alive.
func (n *Network) ResetConns(a, b int, half bool) int {
	count := 0
	for _, s := range n.between(a, b) {
		if s.state == dead && s.peer.state == dead {
			continue
		}
		count++
		if !half {
			n.breakConn(s)
			continue
		}
		n.senderGone(s.peer)
		if s.peer.state == established {
			n.w.stats.HalfOpen++
		}
		s.fail(errConnReset)
		n.scheduleKeepAlive(s.peer)
	}
	return count
}

// DelayConns suspends delivery on all established connections between two machines for nanos, in both directions, and
// returns the count.
func (n *Network) DelayConns(a, b int, nanos int64) int {
	until := n.w.now + max(nanos, 0)
	count := 0
	for _, s := range n.between(a, b) {
		if s.state != established || s.peer.state != established {
			continue
		}
		count++
		for _, end := range []*socket{s, s.peer} {
			end.in.delayedUntil = max(end.in.delayedUntil, until)
			n.w.queue.push(until, func() { n.release(end) })
		}
	}
	return count
}

// Conn is an established connection.
type Conn struct{ dialer *socket }

// Conns returns the established connections that one machine has dialed to a port of another, oldest first.
func (n *Network) Conns(from, to, port int) []Conn {
	var conns []Conn
	for _, s := range n.between(from, to) {
		if s.remotePort == port && s.state == established && s.peer.state == established {
			conns = append(conns, Conn{dialer: s})
		}
	}
	return conns
}

// Silence permanently drops all segments to the given machine, which must be one of the connection's ends, as a
// firewall does that has forgotten the connection. That includes resets, and neither end times out.
func (c Conn) Silence(to int) {
	end := c.dialer
	if end.m.Index != to {
		end = end.peer
	}
	end.in.clear()
	end.in.silent = true
}

// powerOff disconnects a machine without notifying its peers, discarding its sockets and unsent data. The machine does
// not respond, even to SYNs, until powerOn. The caller must kill its process before that process runs again.
func (n *Network) powerOff(m int) {
	n.off[m] = true
	if p := n.w.machines[m].proc; p != nil {
		p.sockets.dropAll()
	}
	for _, s := range n.conns {
		if s.peer.m.Index == m {
			n.senderGone(s)
		}
	}
}

// powerOn reconnects a machine before its process starts. The machine responds to segments and keep-alives of old
// connections with resets.
func (n *Network) powerOn(m int) {
	if !n.off[m] {
		return
	}
	n.off[m] = false
	for _, s := range n.conns {
		switch {
		case s.m.Index == m:
			n.release(s)
		case s.peer.m.Index == m && s.peer.state == dead:
			n.scheduleKeepAlive(s)
		}
	}
}

// between returns a's endpoints of all connections between machines a and b.
func (n *Network) between(a, b int) []*socket {
	var ends []*socket
	for _, s := range n.conns {
		if s.m.Index == a && s.peer.m.Index == b {
			ends = append(ends, s)
		}
	}
	return ends
}

// breakConn resets both ends of a connection and drops all segments in flight.
func (n *Network) breakConn(s *socket) {
	for _, end := range []*socket{s, s.peer} {
		end.in.clear()
		end.fail(errConnReset)
	}
}

// clear drops all segments in flight.
func (in *pipe) clear() {
	in.queue = nil
	in.stalled = false
	in.last = 0
	in.round++
}

// blocked applies the faults of the link to the first segment of a pipe. It reports whether the
// segment cannot arrive now.
func (n *Network) blocked(to *socket) bool {
	from := to.peer.m.Index
	in := &to.in
	c := &n.links[from][to.m.Index].condition
	switch {
	case c.drops(&in.queue[0], to.port):
		n.w.stats.Blocked++
		fallthrough
	case n.off[to.m.Index]:
		if in.orphaned {
			n.abandon(to, 0)
			return true
		}
		in.queue[0].lost = true
		in.stall(n.w.now)
		if n.off[to.m.Index] {
			n.scheduleTimeout(to)
		}
		return true
	case c.Clogged, in.delayedUntil > n.w.now:
		in.stall(n.w.now)
		return true
	case c.BreakPerMillion > 0 && n.chance(forFlaky, from, to.m.Index)%million < uint64(c.BreakPerMillion):
		n.w.stats.Broken++
		n.breakConn(to)
		return true
	}
	return false
}

func (in *pipe) stall(now int64) {
	in.stalled = true
	in.since = now
	in.round++
}

// chance returns the link's next random number for purpose p.
func (n *Network) chance(p string, from, to int) uint64 {
	count := n.links[from][to].chances
	n.links[from][to].chances++
	return n.w.cfg.Seed.Uint64(p, link(from, to), count)
}

// wait returns the link's next random duration in [lo, hi) for purpose p.
func (n *Network) wait(p string, from, to int, lo, hi int64) int64 {
	return lo + int64(n.chance(p, from, to)%uint64(hi-lo))
}

// retransmitDelay simulates packet loss for one segment. It returns the total retransmission delay, or 0 if the first
// transmission succeeds.
func (n *Network) retransmitDelay(from, to int) int64 {
	c := &n.links[from][to].condition
	if c.LossPerMille <= 0 {
		return 0
	}
	late := int64(0)
	for losses := 0; losses < maxLosses && n.chance(forLoss, from, to)%1000 < uint64(c.LossPerMille); losses++ {
		late += lossNanos << losses
		n.w.stats.Lost++
	}
	return late
}

// senderGone records that the sender can no longer retransmit. From now on, a lost segment and all segments after it
// are dropped.
func (n *Network) senderGone(to *socket) {
	to.in.orphaned = true
	for i := range to.in.queue {
		if to.in.queue[i].lost {
			n.abandon(to, i)
			return
		}
	}
}

// abandon drops all but the first keep segments in flight to an endpoint.
func (n *Network) abandon(to *socket, keep int) {
	in := &to.in
	queue := in.queue[:keep:keep]
	stalled := in.stalled && keep > 0
	reset := in.queue[len(in.queue)-1].kind == segReset
	in.clear()
	in.queue = queue
	in.stalled = stalled
	for _, seg := range queue {
		in.last = seg.at
		if !stalled {
			n.plan(to, seg.at)
		}
	}
	if reset || to.p == nil {
		n.missed(to)
	}
}

// missed handles a lost reset. An established endpoint detects it with a keep-alive; an endpoint not yet accepted is
// marked dead.
func (n *Network) missed(to *socket) {
	if to.p == nil {
		to.state = dead
		return
	}
	n.w.stats.HalfOpen++
	n.scheduleKeepAlive(to)
}

// release restarts a stalled pipe if it is no longer blocked. Lost segments are retransmitted after a delay; held
// segments arrive immediately.
func (n *Network) release(s *socket) {
	from := s.peer.m.Index
	to := s.m.Index
	in := &s.in
	c := &n.links[from][to].condition
	if !in.stalled || c.drops(&in.queue[0], s.port) || n.off[to] || c.Clogged || in.delayedUntil > n.w.now {
		return
	}
	in.stalled = false
	at := n.w.now
	if in.queue[0].lost {
		// Model exponential backoff: the longer the outage, the later the next retransmission.
		at += n.wait(forResend, from, to, resendMinNanos, max(resendMaxNanos, min(at-in.since, resendLastNanos)))
	}
	for i := range in.queue {
		at = max(at, in.queue[i].at)
		in.queue[i].at = at
		n.plan(s, at)
	}
	in.last = max(in.last, at)
}

// scheduleKeepAlive schedules a keep-alive probe from s to its peer.
func (n *Network) scheduleKeepAlive(s *socket) {
	n.w.queue.push(n.w.now+n.wait(forKeepAlive, s.m.Index, s.peer.m.Index, 0, keepAliveMaxNanos), func() {
		if s.state != dead {
			n.transmit(s.peer, segment{kind: segKeepAlive}, n.w.now)
		}
	})
}

// scheduleTimeout schedules the timeout of a connection whose segments are not acknowledged.
func (n *Network) scheduleTimeout(to *socket) {
	round := to.in.round
	wait := n.wait(forConnTimeout, to.peer.m.Index, to.m.Index, connTimeoutMinNanos, connTimeoutMaxNanos)
	n.w.queue.push(n.w.now+wait, func() {
		if to.in.stalled && to.in.round == round {
			to.in.clear()
			n.w.stats.TimedOut++
			to.peer.fail(errTimedOut)
		}
	})
}
