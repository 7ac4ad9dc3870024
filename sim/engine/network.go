package engine

// Network carries segments between sockets, in order within each direction of a connection. While the sender exists,
// segments wait while their link is down, and only [Conn.Silence] loses them permanently. Machines are identified by
// [Machine.Index].
type Network struct {
	w     *World
	links [][]linkState // [from][to]
	off   []bool        // whether each machine is powered off
	// conns lists the endpoints that may have segments in flight, in creation order.
	conns    []*socket
	forgetAt int // length of conns that triggers the removal of dead sockets
}

type linkState struct {
	condition Condition
	base      int64      // latency without jitter
	distance  int64      // see SetDistance
	drawn     uint64     // number of latency samples drawn so far
	chances   uint64     // number of fault samples drawn so far
	held      []datagram // waiting for a clog to clear
}

// grow adds the links of a new machine.
func (n *Network) grow() {
	n.links = append(n.links, nil)
	n.off = append(n.off, false)
	for from := range n.links {
		for to := len(n.links[from]); to < len(n.links); to++ {
			n.links[from] = append(n.links[from], linkState{base: n.drawBase(from, to)})
		}
	}
}

// One in slowLinks links has its base latency multiplied by slowFactor.
const (
	slowLinks  = 8
	slowFactor = 3
)

// drawBase draws the base latency between two machines. It is the same in both directions.
func (n *Network) drawBase(from, to int) int64 {
	d := n.w.cfg.Seed
	l := link(min(from, to), max(from, to))
	o := &n.w.cfg
	nanos := d.Between(forLink, l, 0, o.LatencyMinNanos, o.LatencyMaxNanos)
	if d.Uint64(forLink, l, 1)%slowLinks == 0 {
		nanos *= slowFactor
	}
	return nanos
}

type segmentKind uint8

const (
	segSyn    segmentKind = iota + 1 // connection request
	segSynAck                        // connection accepted
	segData
	segWindow    // window update: the receiver has read size bytes
	segFin       // end of the stream
	segReset     // the connection does not exist
	segKeepAlive // keep-alive
)

type segment struct {
	kind segmentKind
	lost bool   // dropped; arrives only if the sender survives to retransmit it
	ip   string // destination address of a SYN
	data []byte
	size int
	at   int64 // arrival time
	tag  int   // value returned by Tap.Sent
}

// pipe is one direction of a connection. It holds the segments in flight to one endpoint.
type pipe struct {
	queue        []segment
	last         int64  // arrival time of the last segment; later segments must not overtake it
	stalled      bool   // the first segment is blocked, and no delivery is scheduled
	since        int64  // time at which the pipe stalled
	round        uint64 // generation number; deliveries scheduled in earlier generations are ignored
	delayedUntil int64  // nothing arrives before this time
	tap          Tap    // observer, or nil
	orphaned     bool   // the sender has discarded its data, so lost segments are not retransmitted
	silent       bool   // see Conn.Silence
}

// latency returns a random latency for one segment between two machines.
func (n *Network) latency(from, to, size int) int64 {
	if from == to {
		return loopbackNanos + int64(size)*nanosPerByte
	}
	count := n.links[from][to].drawn
	n.links[from][to].drawn++
	o := &n.w.cfg
	d := n.w.cfg.Seed
	l := link(from, to)
	nanos := n.links[from][to].base
	nanos += d.Between(forLatency, l, count, 0, nanos/2)
	if d.Uint64(forTail, l, count)%1000 < uint64(o.TailPerMille) {
		nanos += d.Between(forTail, l, ^count, 0, o.TailMaxNanos)
	}
	if c := &n.links[from][to].condition; c.slow() {
		nanos = c.slowed(nanos, d.Uint64(forHeavyTail, l, count))
	}
	return nanos + n.links[from][to].distance + int64(size)*nanosPerByte
}

// SetDistance adds a fixed latency to one direction between two machines, in addition to that of its [Condition].
func (n *Network) SetDistance(from, to int, nanos int64) { n.links[from][to].distance = nanos }

// transmit sends a segment to an endpoint at the given time, which must not be in the past.
func (n *Network) transmit(to *socket, seg segment, at int64) {
	from := to.peer.m.Index
	in := &to.in
	if in.silent {
		return
	}
	if seg.kind == segReset {
		n.senderGone(to) // a sender does not retransmit after a reset
	}
	seg.at = at + n.latency(from, to.m.Index, len(seg.data))
	if again := n.retransmitDelay(from, to.m.Index); again > 0 {
		if seg.kind == segReset {
			n.missed(to)
			return
		}
		seg.lost = true
		seg.at += again
	}
	seg.at = max(seg.at, in.last)
	in.last = seg.at
	if seg.kind == segData && in.tap != nil {
		seg.tag = in.tap.Sent(seg.data, at, seg.at, seg.lost)
	}
	in.queue = append(in.queue, seg)
	if !in.stalled {
		n.plan(to, seg.at)
	}
}

func (n *Network) plan(to *socket, at int64) {
	round := to.in.round
	n.w.queue.push(at, func() {
		if to.in.round == round {
			n.arrive(to)
		}
	})
}

// arrive delivers the first segment of a pipe, unless a fault blocks it.
func (n *Network) arrive(to *socket) {
	in := &to.in
	if n.blocked(to) {
		return
	}
	seg := in.queue[0]
	in.queue = in.queue[1:]
	if len(in.queue) == 0 {
		in.queue = nil
	}
	n.deliver(to, seg)
}

// track registers the endpoints of a new connection and periodically prunes dead connections.
func (n *Network) track(ends ...*socket) {
	n.conns = append(n.conns, ends...)
	if len(n.conns) < n.forgetAt {
		return
	}
	kept := n.conns[:0]
	for _, s := range n.conns {
		if s.state != dead || s.peer.state != dead || len(s.in.queue) > 0 {
			kept = append(kept, s)
		}
	}
	clear(n.conns[len(kept):])
	n.conns = kept
	n.forgetAt = 2*len(kept) + minTracked
}

const minTracked = 64

// deliver processes a segment as the receiving kernel would.
func (n *Network) deliver(to *socket, seg segment) {
	if seg.kind == segSyn {
		if seg.ip == to.m.IP { // otherwise the address has changed while the SYN was in flight
			n.accept(to)
		}
		return
	}
	if to.state == dead {
		// A closed endpoint responds with a reset, except to resets and window updates.
		if seg.kind != segReset && seg.kind != segWindow {
			n.reset(to)
		}
		return
	}
	switch seg.kind {
	case segSynAck:
		to.state = established
	case segData:
		to.inbox = append(to.inbox, seg.data...)
		if to.in.tap != nil {
			to.in.tap.Arrived(seg.tag, seg.data, len(to.inbox) > len(seg.data))
		}
	case segWindow:
		to.window += seg.size
		if !to.starved {
			return
		}
		to.starved = false
	case segFin:
		to.ended = true
	case segReset:
		errno := int32(errConnReset)
		if to.state == connecting {
			errno = errConnRefused
		}
		to.fail(errno)
		return
	case segKeepAlive:
		return
	}
	to.notify(n.w.now)
}

// reset sends a reset on behalf of the closed endpoint s, unless the peer is also closed.
func (n *Network) reset(s *socket) {
	if s.peer.state != dead {
		n.transmit(s.peer, segment{kind: segReset}, n.w.now)
	}
}

// accept handles a SYN at the destination machine. s is the server-side endpoint.
func (n *Network) accept(s *socket) {
	p := s.m.proc
	if s.state == dead {
		return // the connection was reset while the SYN was in flight
	}
	if p == nil || s.peer.state == dead {
		s.state = dead
		n.reset(s)
		return
	}
	l := p.sockets.listener(s.port)
	refused := n.Condition(s.peer.m.Index, s.m.Index).RefusedPort == s.port
	if !l.isReachable(s.peer.m) || refused || len(l.waiting) >= backlog || !p.sockets.add(p, s) {
		s.state = dead
		n.reset(s)
		return
	}
	s.state = established
	s.window = s.peer.receiveWindow()
	l.waiting = append(l.waiting, s)
	n.transmit(s.peer, segment{kind: segSynAck}, n.w.now)
	l.notify(n.w.now)
}

// link packs two machine indexes, or a machine index and an incarnation, into an entity ID for [Seed].
func link(from, to int) uint64 { return uint64(from)<<32 | uint64(uint32(to)) }
