package engine

import (
	"bytes"
	"net"
	"strconv"
)

// DatagramFaults describes how datagrams are mistreated on every link, even a healthy one. Datagrams that a machine
// sends to itself are exempt. Jitter reorders closely spaced datagrams even if all fields are zero.
type DatagramFaults struct {
	// LossPerMille is the rate at which datagrams are dropped, in addition to the loss rate of the link's [Condition].
	LossPerMille int `json:"loss_per_mille,omitempty"`
	// DuplicatePerMille is the rate at which datagrams are sent twice. Each copy is lost or delayed independently.
	DuplicatePerMille int `json:"duplicate_per_mille,omitempty"`
	// ReorderPerMille is the rate at which datagrams are delayed by up to ReorderMaxNanos, so that others overtake them.
	ReorderPerMille int   `json:"reorder_per_mille,omitempty"`
	ReorderMaxNanos int64 `json:"reorder_max_ns,omitempty"`
}

const (
	maxDatagramBytes = 65507 // as in UDP over IPv4
	// maxQueuedDatagrams is the capacity of a socket's receive buffer, and of a clogged link.
	maxQueuedDatagrams = 256
)

// datagram is a UDP packet.
type datagram struct {
	from, to *Machine
	sender   string // source address and port
	port     int    // destination port
	data     []byte
}

// bind opens a datagram socket. Port 0 selects an ephemeral port.
func (n *Network) bind(p *Process, addr string) (*socket, int32) { return n.openPort(p, addr, bound) }

// sendTo sends b as one datagram, and returns its length or a negated errno. There is no ICMP, so an unreachable
// destination is not an error.
func (s *socket) sendTo(b []byte, addr string, at int64) int32 {
	ip, port, ok := splitAddr(addr)
	switch {
	case !ok || port == 0 || s.state != bound:
		return -errInvalid
	case len(b) > maxDatagramBytes:
		return -errMessageSize
	}
	n := s.m.w.net
	d := datagram{from: s.m, to: n.w.machineAt(ip, s.m), sender: s.name(false), port: port, data: bytes.Clone(b)}
	if d.to == nil {
		return int32(len(b))
	}
	if d.to == d.from { // a datagram to a loopback address also comes from that address
		d.sender = net.JoinHostPort(ip, strconv.Itoa(s.port))
	}
	n.transmitDatagram(d, at)
	if n.affects(d, forDuplicate, n.w.cfg.Datagrams.DuplicatePerMille) {
		n.transmitDatagram(d, at)
	}
	return int32(len(b))
}

// affects decides whether a fault with the given rate affects a datagram.
func (n *Network) affects(d datagram, purpose string, perMille int) bool {
	return d.from != d.to && perMille > 0 && n.chance(purpose, d.from.Index, d.to.Index)%1000 < uint64(perMille)
}

// transmitDatagram drops one copy of a datagram or schedules its arrival.
func (n *Network) transmitDatagram(d datagram, at int64) {
	faults := &n.w.cfg.Datagrams
	c := n.Condition(d.from.Index, d.to.Index)
	if c.Cut || n.affects(d, forLoss, faults.LossPerMille+c.LossPerMille) {
		return
	}
	at += n.latency(d.from.Index, d.to.Index, len(d.data))
	if n.affects(d, forReorder, faults.ReorderPerMille) {
		at += n.wait(forReorder, d.from.Index, d.to.Index, 0, faults.ReorderMaxNanos+1)
	}
	n.w.At(at, func() { n.deliverDatagram(d) })
}

// deliverDatagram passes a datagram to its socket, unless the link drops or holds it.
func (n *Network) deliverDatagram(d datagram) {
	l := &n.links[d.from.Index][d.to.Index]
	switch {
	case l.condition.Cut:
	case l.condition.Clogged:
		l.held = enqueueDatagram(l.held, d)
	case d.to.proc != nil:
		if s := d.to.proc.sockets.atPort(d.port, bound); s.isReachable(d.from) {
			s.datagrams = enqueueDatagram(s.datagrams, d)
			s.notify(n.w.now)
		}
	}
}

// releaseDatagrams applies the new condition of a link to the datagrams that it holds.
func (n *Network) releaseDatagrams(l *linkState) {
	held := l.held
	l.held = nil
	for _, d := range held {
		n.w.At(n.w.now, func() { n.deliverDatagram(d) })
	}
}

// enqueueDatagram appends d unless the queue is full.
func enqueueDatagram(queue []datagram, d datagram) []datagram {
	if len(queue) >= maxQueuedDatagrams {
		return queue
	}
	return append(queue, d)
}

// recvDatagram reads the next datagram into b, and discards the part that does not fit.
func (s *socket) recvDatagram(b []byte) int32 {
	if len(s.datagrams) == 0 {
		return -errAgain
	}
	d := s.datagrams[0]
	s.datagrams = s.datagrams[1:]
	s.lastSender = d.sender
	return int32(copy(b, d.data))
}
