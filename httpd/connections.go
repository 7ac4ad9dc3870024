package httpd

import (
	"context"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/fair"
	"holdfast/internal/invariant"
	"holdfast/internal/logs"
	"holdfast/node"
	"holdfast/transport"

	"github.com/valyala/fasthttp"
)

// connections tracks a server's open connections and watches, enforces the limits on them, and closes them at a
// shutdown.
type connections struct {
	node                *node.Node
	network, tlsNetwork transport.Network // see Config
	certificateUsers    bool
	limits              Limits
	deadlineSlack       time.Duration // limits.deadlineSlack(), computed once
	log                 *logs.Logger
	admission           admission
	clientMemory        *clientMemory
	openStreams         *openStreams
	pressure            pressure
	refusedConns        refusedConns
	grpc                *grpcPort
	audit               *audit // nil without an audit log

	lastNumber         atomic.Uint64 // the most recently assigned serverConn.number
	shed               atomic.Uint64 // connections that Shed has closed
	longPolls, streams atomic.Int64  // watches that wait for an event
	stage              atomic.Int32  // shutdown stage; written with mu held

	serving     context.Context // canceled when stage leaves stageServing
	stopServing context.CancelFunc

	mu                  sync.Mutex
	conns               map[*serverConn]struct{}
	clientPort, opsPort port
	hijacked            int           // connections that are hijacked, or about to be
	changed             chan struct{} // receives a token when conns or hijacked decreases
	listeners           []net.Listener
}

func newConnections(n *node.Node, cfg *Config) *connections {
	limits := cfg.Limits.withDefaults()
	serving, stopServing := context.WithCancel(context.Background())
	s := &connections{
		node:             n,
		network:          cfg.Network,
		tlsNetwork:       cfg.TLSNetwork,
		certificateUsers: cfg.CertificateUsers,
		limits:           limits,
		deadlineSlack:    limits.deadlineSlack(),
		log:              cfg.Log,
		admission:        newAdmission(limits.MaxExecutingMemory),
		conns:            map[*serverConn]struct{}{},
		changed:          make(chan struct{}, 1),
		clientPort:       port{limit: limits.MaxConns, traffic: fair.NewGate()},
		opsPort:          port{limit: MaxOpsConns, traffic: fair.NewGate()},
		grpc:             newGRPCPort(),
		serving:          serving,
		stopServing:      stopServing,
	}
	s.clientMemory = newClientMemory(limits.MaxClientMemory)
	s.clientMemory.minRoom = int64(min(MinBodyMemory(limits.MaxBodyBytes), limits.MaxClientMemory))
	s.openStreams = newOpenStreams(limits.MaxStreams, s.clientMemory, &s.pressure)
	return s
}

// verify checks that the ports count the open connections, except possibly the evicted ones. The caller must hold mu.
func (s *connections) verify() error {
	if s.hijacked < 0 {
		return fmt.Errorf("connections: counted %d hijacked connections", s.hijacked)
	}
	if len(s.conns) > invariant.MaxItems {
		return nil
	}
	open := 0
	for c := range s.conns {
		if !c.evicted.Load() {
			open++
		}
	}
	if counted := s.clientPort.conns.Total() + s.opsPort.conns.Total(); counted < open || counted > len(s.conns) {
		return fmt.Errorf("connections: the ports count %d connections, want %d to %d", counted, open, len(s.conns))
	}
	return nil
}

// port holds the open connections of the client port or the ops port.
type port struct {
	// traffic divides the CPU time for network I/O. Each port has its own, so that health checks never wait for a turn
	// behind the other requests of their host.
	traffic *fair.Gate
	// pause is locked to suspend reads and large writes; see Server.stopHeaviest.
	pause sync.RWMutex

	// These fields are guarded by connections.mu.
	limit   int
	conns   fair.Shares[*serverConn]
	refused uint64 // connections that were rejected or evicted because of the limit
}

// addConn registers a connection. If its port is full, it evicts another one, or returns false.
func (s *connections) addConn(c *serverConn) bool {
	p := c.port
	var evicted *serverConn
	s.mu.Lock()
	if p.conns.Total() >= p.limit {
		p.refused++
		if p == &s.clientPort {
			s.pressure.record(tooManyConnections)
		}
		evicted = p.connToEvict(c.client)
		if evicted == nil || !evicted.markEvicted() {
			s.mu.Unlock()
			return false
		}
		p.conns.Remove(evicted.share)
		evictedClient := evicted.client
		wasBusy := evicted.idleSince.Load() == notIdle
		if wasBusy {
			c.displaced = &evictedClient
		}
	}
	c.number = s.lastNumber.Add(1)
	c.setIdle()
	c.share = p.conns.Add(c.client, c, 1)
	s.conns[c] = struct{}{}
	s.clientMemory.reserved.Add(ConnBytes)
	s.mu.Unlock()
	if evicted != nil {
		_ = evicted.Close()
	}
	return true
}

// connToEvict returns the connection to evict for a new connection from client, or nil. It picks the longest-idle
// connection of the client with the most connections. Watches and running requests are evicted only in favor of a
// client with fewer connections. A running write is never evicted, because it would still be applied.
func (p *port) connToEvict(client fair.Client) (victim *serverConn) {
	// lead is how many more connections the largest client has than the new connection's client.
	conns, lead := p.conns.Largest(client)
	oldestIdleSince := uint64(notIdle)
	for c := range conns {
		idleSince := c.idleSince.Load()
		noneIdle := idleSince == notIdle && oldestIdleSince == notIdle
		// With a lead of one, an eviction would only swap the positions of the two clients.
		mayInterrupt := noneIdle && lead > 1
		if (idleSince < oldestIdleSince || mayInterrupt) && !c.isWriting() {
			victim = c
			oldestIdleSince = idleSince
		}
		if oldestIdleSince <= c.number { // the remaining connections were accepted later
			break
		}
	}
	return victim
}

// isWriting reports whether a key write is running, or its response is being sent to a client that still has time to read it.
func (c *serverConn) isWriting() bool {
	if c.idleSince.Load() == notIdle && (c.writesKey.Load() || c.writes.Load() > 0) {
		return true
	}
	flushBy := c.flushBy.Load()
	return flushBy != 0 && time.Now().UnixNano() < flushBy
}

// markEvicted keeps further requests from being executed. It returns false if a write has begun since the connection was
// chosen for eviction.
func (c *serverConn) markEvicted() bool {
	c.evicted.Store(true)
	if c.isWriting() {
		c.evicted.Store(false)
		return false
	}
	return true
}

// notIdle is serverConn.idleSince during a request or a watch.
const notIdle = math.MaxUint64

// setIdle records that the connection is now waiting for its client to send or read data.
func (c *serverConn) setIdle() { c.idleSince.Store(c.server.lastNumber.Load()) }

// setOrigin attributes a connection to the client on whose behalf a proxy sends the current request. It returns false
// if the connection was evicted, or if it displaced another connection although that client already has the most
// connections. Without this check, a client agent would evict and reopen its watches in an endless cycle.
//
// The caller must be the goroutine that reads an HTTP/1 connection, or hold CallConn.mu of an HTTP/2 connection.
func (c *serverConn) setOrigin(origin []byte) bool {
	if string(origin) == c.client.Origin {
		return true
	}
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	conns := &c.port.conns
	displaced := c.displaced
	c.client.Origin = string(origin)
	c.displaced = nil
	if !conns.Remove(c.share) {
		return false // evicted in the meantime
	}
	allowed := true
	if displaced != nil {
		_, lead := conns.Largest(c.client)
		allowed = c.client != *displaced && lead > 0
	}
	c.share = conns.Add(c.client, c, 1)
	return allowed
}

// clientOf returns the client that a request is attributed to for shared limits.
func clientOf(ctx *fasthttp.RequestCtx) fair.Client {
	if c, ok := ctx.Conn().(*fasthttpConn); ok {
		return c.client
	}
	return fair.Client{} // not from our listener
}

// removeConn unregisters a closed connection, and releases the memory that was counted for it.
func (s *connections) removeConn(c *serverConn) {
	s.clientMemory.forget(c)
	s.mu.Lock()
	if _, known := s.conns[c]; known {
		c.port.conns.Remove(c.share)
		delete(s.conns, c)
		s.clientMemory.reserved.Add(-ConnBytes)
	}
	invariant.Check(s.verify)
	s.mu.Unlock()
	s.signalChange()
}

// signalChange wakes waitForConns.
func (s *connections) signalChange() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

func (s *connections) beginHijack() {
	s.mu.Lock()
	s.hijacked++
	s.mu.Unlock()
}

func (s *connections) endHijack() {
	s.mu.Lock()
	s.hijacked--
	invariant.Check(s.verify)
	s.mu.Unlock()
	s.signalChange()
}
