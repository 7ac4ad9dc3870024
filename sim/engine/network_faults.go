package engine

import "strings"

// Condition is what is wrong with one direction between two machines. The zero value is a working
// link. Any combination is possible.
type Condition struct {
	// Cut drops everything. After it ends, senders that still exist send their data again after a
	// while. Resets that met the cut, and data lost before a reset, are not sent again. The other
	// end then stays half open until its keep-alive, or what it sends, finds out.
	Cut bool `json:"cut,omitempty"`
	// Clogged delays everything, resets too. Once it ends all of it arrives at once, in order.
	Clogged bool `json:"clogged,omitempty"`
	// Times multiplies latencies; 0 means 1. At most 10,000.
	Times int64 `json:"times,omitempty"`
	// ExtraNanos is added to each segment's latency. At most one minute.
	ExtraNanos int64 `json:"extra_ns,omitempty"`
	// TailNanos is the maximum of a heavy tail that is added to latencies. About one segment of
	// 1000 gets TailNanos, another half of it, another a third, and so on. At most one minute.
	TailNanos int64 `json:"tail_ns,omitempty"`
	// LossPerMille is the share of transmissions that are lost. A lost segment is sent again after
	// 200 ms, then 400 ms, and so on, at most six times. Segments behind it wait. A reset is
	// not sent again.
	LossPerMille int `json:"loss_per_mille,omitempty"`
	// BreakPerMillion is the share of arriving segments that reset both ends of their connection
	// instead.
	BreakPerMillion int `json:"break_per_million,omitempty"`
}

// Limits of a condition. Greater values are reduced to the limit.
const (
	maxTimes      = 10_000
	maxExtraNanos = 60_000_000_000
	maxLosses     = 6
	lossNanos     = 200_000_000 // until a segment is sent again for the first time
	tailParts     = 1000
)

func (c *Condition) slow() bool { return c.Times > 1 || c.ExtraNanos > 0 || c.TailNanos > 0 }

// String lists the faults of the link; it is empty for a working link.
func (c Condition) String() string {
	var parts []string
	for i, applies := range []bool{c.Cut, c.Clogged, c.slow(), c.LossPerMille > 0, c.BreakPerMillion > 0} {
		if applies {
			parts = append(parts, []string{"cut", "clogged", "slow", "lossy", "flaky"}[i])
		}
	}
	return strings.Join(parts, ", ")
}

// slowed returns the latency on a slow link; draw decides the tail.
func (c *Condition) slowed(nanos int64, draw uint64) int64 {
	nanos *= min(max(c.Times, 1), maxTimes)
	nanos += min(max(c.ExtraNanos, 0), maxExtraNanos)
	return nanos + min(max(c.TailNanos, 0), maxExtraNanos)/(1+int64(draw%tailParts))
}

// SetCondition replaces the condition of one direction between two machines. Segments on their way meet a
// new cut or clog when they arrive; other changes do not concern them.
func (n *Network) SetCondition(from, to int, c Condition) {
	n.links[from][to].condition = c
	for _, s := range n.conns {
		if s.peer.m.Index == from && s.m.Index == to {
			n.release(s)
		}
	}
}

// Condition returns the condition of one direction between two machines.
func (n *Network) Condition(from, to int) Condition { return n.links[from][to].condition }

// SetCut cuts or mends one direction between two machines and leaves the rest of its condition.
func (n *Network) SetCut(from, to int, cut bool) {
	c := n.links[from][to].condition
	c.Cut = cut
	n.SetCondition(from, to, c)
}

// ResetConns breaks all connections between two machines and returns their number. Both ends are
// reset. With half set only the end at a is reset. The end at b notices when it sends something, or
// by its keep-alive.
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
		n.probeLater(s.peer)
	}
	return count
}

// DelayConns delays all established connections between two machines for some time, in both
// directions, and returns their number.
func (n *Network) DelayConns(a, b int, nanos int64) int {
	until, count := n.w.now+max(nanos, 0), 0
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

// powerOff removes a machine from the network without notice to its peers. Its sockets and its
// unsent data are gone. Until powerOn nothing that is sent to it is answered, SYNs included. Its
// process must be killed before its next turn.
func (n *Network) powerOff(m int) {
	n.off[m] = true
	if p := n.w.machines[m].proc; p != nil {
		p.sockets.vanish()
	}
	for _, s := range n.conns {
		if s.peer.m.Index == m {
			n.senderGone(s)
		}
	}
}

// powerOn connects a machine to the network again, before its process is started. It answers
// segments of old connections, and keep-alives, with resets.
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
			n.probeLater(s)
		}
	}
}

// between lists the ends at a of all connections between two machines.
func (n *Network) between(a, b int) []*socket {
	var ends []*socket
	for _, s := range n.conns {
		if s.m.Index == a && s.peer.m.Index == b {
			ends = append(ends, s)
		}
	}
	return ends
}

// breakConn resets both ends of a connection and drops everything on its way.
func (n *Network) breakConn(s *socket) {
	for _, end := range []*socket{s, s.peer} {
		end.in.clear()
		end.fail(errConnReset)
	}
}

// clear drops everything on its way.
func (in *pipe) clear() {
	in.queue, in.stalled, in.last = nil, false, 0
	in.round++
}

// blocked applies the faults of the link to the first segment of a pipe. It reports whether the
// segment cannot arrive now.
func (n *Network) blocked(to *socket) bool {
	from, in := to.peer.m.Index, &to.in
	c := &n.links[from][to.m.Index].condition
	switch {
	case c.Cut:
		n.w.stats.HeldUp++
		fallthrough
	case n.off[to.m.Index]:
		if in.orphaned {
			n.abandon(to, 0)
			return true
		}
		in.queue[0].lost = true
		in.stall(n.w.now)
		if n.off[to.m.Index] {
			n.giveUpLater(to)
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
	in.stalled, in.since = true, now
	in.round++
}

// chance draws a random number for a fault of a link.
func (n *Network) chance(p string, from, to int) uint64 {
	count := n.links[from][to].chances
	n.links[from][to].chances++
	return n.w.cfg.Seed.Uint64(p, link(from, to), count)
}

// wait draws a duration in [lo, hi) for a fault of a link.
func (n *Network) wait(p string, from, to int, lo, hi int64) int64 {
	return lo + int64(n.chance(p, from, to)%uint64(hi-lo))
}

// retransmitDelay draws how often a segment is lost on a lossy link. It returns the delay of the
// last transmission, 0 if the first one arrives.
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

// senderGone says that the sender no longer has the data that it sent. Lost segments, and all
// behind them, will not arrive. The same goes for segments that get lost from now on.
func (n *Network) senderGone(to *socket) {
	to.in.orphaned = true
	for i := range to.in.queue {
		if to.in.queue[i].lost {
			n.abandon(to, i)
			return
		}
	}
}

// abandon drops all segments on their way to one end, except for the first keep ones.
func (n *Network) abandon(to *socket, keep int) {
	in := &to.in
	queue, stalled := in.queue[:keep:keep], in.stalled && keep > 0
	reset := in.queue[len(in.queue)-1].kind == segReset
	in.clear()
	in.queue, in.stalled = queue, stalled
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

// missed handles a reset that will never arrive. An existing end finds out by its keep-alive. An
// end that was still to be created is dead.
func (n *Network) missed(to *socket) {
	if to.p == nil {
		to.state = dead
		return
	}
	n.w.stats.HalfOpen++
	n.probeLater(to)
}

// release restarts a stalled pipe if nothing blocks it any more. Lost segments are sent again after
// a while, delayed ones arrive now.
func (n *Network) release(s *socket) {
	from, to, in := s.peer.m.Index, s.m.Index, &s.in
	c := &n.links[from][to].condition
	if !in.stalled || c.Cut || n.off[to] || c.Clogged || in.delayedUntil > n.w.now {
		return
	}
	in.stalled = false
	at := n.w.now
	if in.queue[0].lost {
		// A sender without answers tries ever more rarely: the longer the cut, the longer the time
		// until the next attempt.
		at += n.wait(forResend, from, to, resendMinNanos, max(resendMaxNanos, min(at-in.since, resendLastNanos)))
	}
	for i := range in.queue {
		at = max(at, in.queue[i].at)
		in.queue[i].at = at
		n.plan(s, at)
	}
	in.last = max(in.last, at)
}

// probeLater plans a keep-alive of an end, which asks whether its peer still exists.
func (n *Network) probeLater(s *socket) {
	n.w.queue.push(n.w.now+n.wait(forKeepAlive, s.m.Index, s.peer.m.Index, 0, keepAliveMaxNanos), func() {
		if s.state != dead {
			n.transmit(s.peer, segment{kind: segProbe}, n.w.now)
		}
	})
}

// giveUpLater plans the moment at which a kernel without answers gives up a connection.
func (n *Network) giveUpLater(to *socket) {
	round := to.in.round
	wait := n.wait(forGiveUp, to.peer.m.Index, to.m.Index, giveUpMinNanos, giveUpMaxNanos)
	n.w.queue.push(n.w.now+wait, func() {
		if to.in.stalled && to.in.round == round {
			to.in.clear()
			n.w.stats.GivenUp++
			to.peer.fail(errTimedOut)
		}
	})
}
