package raftrpc

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Transport sends and receives raft's RPCs for one server. It is used by several raft instances,
// one after the other: [Transport.Raft] returns a new raft.Transport for each. Its methods may be
// called from any goroutine.
type Transport struct {
	heartbeatSuppressor
	progressTable

	cfg    Config
	ctx    context.Context // ends when the transport is closed
	cancel context.CancelFunc
	wg     sync.WaitGroup // the accept loop, the inbound connections, and the goroutines started by run

	lastNumber  atomic.Uint64
	onConfirmed atomic.Pointer[func(peer raft.ServerID, term, number uint64)]
	current     atomic.Pointer[instanceTransport] // the raft instance that gets inbound RPCs; nil if there is none
	attachMu    sync.Mutex                        // held while current changes

	counters     counters
	peerStats    peerTable
	inboundBytes atomic.Int64                // request payloads in memory, of all inbound connections
	installing   atomic.Int32                // snapshots that raft takes over
	moving       atomic.Pointer[raft.Server] // see ChangingAddress

	mu      sync.Mutex
	closed  bool
	conns   []net.Conn // all connections, in both directions; a slice, so that Close closes them in a fixed order
	inbound int        // number of inbound connections
	idle    []*rpcConn // outbound connections without a request, oldest first
	monitor peerMonitor
}

// New starts a transport. Until the first call of [Transport.Raft] it answers inbound RPCs with an
// error.
func New(cfg Config) (*Transport, error) {
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	t := &Transport{cfg: cfg}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.wg.Add(1)
	go t.acceptLoop()
	return t, nil
}

// Raft returns the transport for a new raft instance. Pass it to raft.NewRaft once. From then on
// this instance gets the inbound RPCs, and the previous one is retired: its calls fail with
// [ErrNoRaft], its Consumer channel gets nothing more, and RPCs that wait for it are answered with
// an error.
//
// The returned value implements raft.WithPreVote. It does not implement raft.WithClose: a raft
// instance that shuts down would then close what the next instance needs.
func (t *Transport) Raft() raft.Transport {
	it := newInstanceTransport(t)
	t.attach(it)
	return it
}

// Retire detaches the current raft instance without a new one. Its inbound and outbound RPCs end at
// once with an error. Call it before you shut down a raft instance, which would otherwise wait for
// its last RPCs to time out.
func (t *Transport) Retire() { t.attach(nil) }

func (t *Transport) attach(it *instanceTransport) {
	t.attachMu.Lock()
	defer t.attachMu.Unlock()
	if old := t.current.Swap(it); old != nil {
		old.retire()
	}
}

// LastRequestNumber returns the number of the latest AppendEntries, 0 if there was none. Each
// AppendEntries gets the next number, over all peers and raft instances of this transport, before
// any byte of it is written.
//
// So when a read begins after n = LastRequestNumber(), every confirmation numbered above n (see
// [Transport.OnConfirmed]) belongs to a request that was sent after the read began.
func (t *Transport) LastRequestNumber() uint64 { return t.lastNumber.Load() }

// OnConfirmed sets the function that is called for each AppendEntries, heartbeats included, that a
// peer answered with success and without a higher term. It means that the peer accepted this server
// as the leader of term at some time after the request got its number. The function is called on
// the goroutine in which raft waits, before raft gets the answer, and must return at once. A later
// call replaces the function; nil removes it.
func (t *Transport) OnConfirmed(f func(peer raft.ServerID, term, number uint64)) {
	if f == nil {
		t.onConfirmed.Store(nil)
		return
	}
	t.onConfirmed.Store(&f)
}

// Close closes the listener and all connections. All RPCs fail. It returns when all of the
// transport's goroutines have ended. It does not shut down raft.
func (t *Transport) Close() error {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return nil
	}
	t.closed = true
	t.cancel()
	for _, c := range t.conns {
		c.Close()
	}
	t.conns, t.idle = nil, nil
	t.mu.Unlock()

	t.Retire()
	err := t.cfg.Listener.Close()
	t.wg.Wait()
	return err
}

// run calls f on a goroutine that Close waits for, unless the transport is closed.
func (t *Transport) run(f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.wg.Go(f)
	}
}

// trackConn registers a connection so that Close closes it. It returns false, and registers
// nothing, if the transport is closed or has too many inbound connections.
func (t *Transport) trackConn(c net.Conn, inbound bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || inbound && t.inbound >= maxInboundConns {
		return false
	}
	t.conns = append(t.conns, c)
	if inbound {
		t.inbound++
	}
	return true
}

// closeConn closes a registered connection and removes it.
func (t *Transport) closeConn(c net.Conn, inbound bool) {
	c.Close()
	t.mu.Lock()
	defer t.mu.Unlock()
	if i := slices.Index(t.conns, c); i >= 0 {
		t.conns = slices.Delete(t.conns, i, i+1)
	}
	if inbound {
		t.inbound--
	}
}
