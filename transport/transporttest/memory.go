package transporttest

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Memory is an in-process network for multi-member tests. It supports hosts, ports, buffers and deadlines, and never
// drops or reorders bytes. While a link is cut, sent bytes are held until it is healed, as with TCP
// retransmission, and dials block. It is safe for concurrent use.
type Memory struct {
	// mu guards all fields and all connections' pipes, so that a cut affects every connection atomically.
	mu        sync.Mutex
	listeners map[string]*listener // keyed by "host:port"; never iterated
	cut       map[link]bool        // never iterated
	conns     []*conn              // open connections, woken when a link changes
	changed   chan struct{}        // closed and replaced when a link changes
	nextPort  int
	refusing  bool
	roundTrip atomic.Int64 // a time.Duration
}

// link is one direction between two hosts.
type link struct{ from, to string }

// BufferSize is the number of bytes that each direction of a connection buffers. A writer blocks when the buffer is
// full, as with a socket.
const BufferSize = 64 << 10

const (
	// firstEphemeralPort is the first port assigned to listeners on port 0 and to outbound connections.
	firstEphemeralPort = 32768
	// backlog is the maximum number of connections that wait to be accepted. Further dials are refused.
	backlog = 64
)

// NewMemory returns a network without listeners, in which all links are up.
func NewMemory() *Memory {
	return &Memory{
		listeners: make(map[string]*listener),
		cut:       make(map[link]bool),
		changed:   make(chan struct{}),
		nextPort:  firstEphemeralPort,
	}
}

// Host returns the network as seen by the named host, whose addresses are "name:port". Hosts exist implicitly.
func (m *Memory) Host(name string) Host { return Host{m: m, name: name} }

// SetRoundTrip delays each later dial by d, and data by half of d. The default is no delay.
func (m *Memory) SetRoundTrip(d time.Duration) { m.roundTrip.Store(int64(d)) }

// RefuseDials makes all later dials fail. Open connections keep working.
func (m *Memory) RefuseDials() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refusing = true
}

// Cut blocks traffic between a and b in both directions. Connections stay open and buffer the data sent.
func (m *Memory) Cut(a, b string) { m.setCut(true, link{from: a, to: b}, link{from: b, to: a}) }

// CutOneWay blocks traffic in one direction only. It also blocks new connections between the two hosts, whichever one
// dials.
func (m *Memory) CutOneWay(from, to string) { m.setCut(true, link{from: from, to: to}) }

// Heal restores both directions between a and b, and delivers any buffered data.
func (m *Memory) Heal(a, b string) { m.setCut(false, link{from: a, to: b}, link{from: b, to: a}) }

// HealAll restores all links.
func (m *Memory) HealAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.cut)
	m.wakeAll()
}

func (m *Memory) setCut(cut bool, links ...link) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range links {
		if cut {
			m.cut[l] = true
		} else {
			delete(m.cut, l)
		}
	}
	m.wakeAll()
}

// wakeAll wakes all waiting goroutines, so that they check the links again. The caller holds mu.
func (m *Memory) wakeAll() {
	close(m.changed)
	m.changed = make(chan struct{})
	for _, c := range m.conns {
		c.rd.cond.Broadcast()
		c.wr.cond.Broadcast()
	}
}

// drop removes a closed connection. The caller holds mu.
func (m *Memory) drop(c *conn) {
	for i, o := range m.conns {
		if o == c {
			last := len(m.conns) - 1
			m.conns[i] = m.conns[last]
			m.conns[last] = nil
			m.conns = m.conns[:last]
			return
		}
	}
}

func (m *Memory) newPort() int {
	p := m.nextPort
	m.nextPort++
	return p
}

// Host is one host of a [Memory]. It implements transport.Network.
type Host struct {
	m    *Memory
	name string
}

// Listen listens at addr, "host:port". The host must be empty or the name of h. Port 0 selects a free port.
func (h Host) Listen(addr string) (net.Listener, error) {
	host, port, err := splitAddr(addr)
	if err != nil {
		return nil, fmt.Errorf("transporttest: listen on %s: %w", addr, err)
	}
	if host != "" && host != h.name {
		return nil, fmt.Errorf("transporttest: listen on %s: host %s has no address %s", addr, h.name, host)
	}
	h.m.mu.Lock()
	defer h.m.mu.Unlock()
	if port == 0 {
		port = h.m.newPort()
	}
	full := Addr(net.JoinHostPort(h.name, strconv.Itoa(port)))
	if h.m.listeners[string(full)] != nil {
		return nil, fmt.Errorf("transporttest: listen on %s: %w", full, syscall.EADDRINUSE)
	}
	l := &listener{m: h.m, addr: full}
	l.cond.L = &h.m.mu
	h.m.listeners[string(full)] = l
	return l, nil
}

// Dial connects to addr, "host:port". While the link is cut, it blocks until the link is healed or ctx is done.
func (h Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, _, err := splitAddr(addr)
	if err != nil {
		return nil, fmt.Errorf("transporttest: dial %s: %w", addr, err)
	}
	if roundTrip := time.Duration(h.m.roundTrip.Load()); roundTrip > 0 {
		select {
		case <-time.After(roundTrip):
		case <-ctx.Done():
		}
	}
	for {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("transporttest: dial %s: %w", addr, err)
		}
		c, changed, err := h.tryDial(host, addr)
		if err != nil {
			return nil, fmt.Errorf("transporttest: dial %s: %w", addr, err)
		}
		if c != nil {
			return c, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// tryDial returns a connection or an error. If the link is cut it returns a channel instead, which
// is closed when the caller should try again.
func (h Host) tryDial(host, addr string) (net.Conn, <-chan struct{}, error) {
	m := h.m
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cut[link{from: h.name, to: host}] || m.cut[link{from: host, to: h.name}] {
		return nil, m.changed, nil
	}
	l := m.listeners[addr]
	if l == nil || m.refusing || len(l.queue) >= backlog {
		return nil, nil, syscall.ECONNREFUSED
	}
	outbound := newPipe(m, h.name, host)
	inbound := newPipe(m, host, h.name)
	local := Addr(net.JoinHostPort(h.name, strconv.Itoa(m.newPort())))
	dialed := &conn{m: m, rd: inbound, wr: outbound, local: local, remote: l.addr}
	accepted := &conn{m: m, rd: outbound, wr: inbound, local: l.addr, remote: local}
	m.conns = append(m.conns, dialed, accepted)
	l.queue = append(l.queue, accepted)
	l.cond.Signal()
	return dialed, nil, nil
}

func splitAddr(addr string) (host string, port int, err error) {
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("port %q: %w; must be a number between 0 and 65535", p, err)
	}
	return host, int(n), nil
}

// Addr is an address in a [Memory].
type Addr string

// Network implements net.Addr.
func (Addr) Network() string { return "memory" }

// String implements net.Addr.
func (a Addr) String() string { return string(a) }

// listener is a listener in a [Memory].
type listener struct {
	m      *Memory
	addr   Addr
	cond   sync.Cond // uses m.mu; signaled when queue or closed changes
	queue  []*conn
	closed bool
}

func (l *listener) Accept() (net.Conn, error) {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	for len(l.queue) == 0 && !l.closed {
		l.cond.Wait()
	}
	if l.closed {
		return nil, fmt.Errorf("transporttest: accept on %s: %w", l.addr, net.ErrClosed)
	}
	c := l.queue[0]
	l.queue = l.queue[1:]
	return c, nil
}

// Close frees the address and closes the connections that were not accepted.
func (l *listener) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	if l.closed {
		return nil
	}
	l.closed = true
	delete(l.m.listeners, string(l.addr))
	for _, c := range l.queue {
		c.closeLocked()
	}
	l.queue = nil
	l.cond.Broadcast()
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }
