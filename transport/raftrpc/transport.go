package raftrpc

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Transport sends and receives raft RPCs for one server. It can serve successive raft instances; [Transport.Raft]
// returns a new raft.Transport for each. It is safe for concurrent use.
type Transport struct {
	heartbeatSuppressor
	progressTable
	latencyTable

	cfg    Config
	ctx    context.Context // canceled when the transport is closed
	cancel context.CancelFunc
	wg     sync.WaitGroup // tracks the accept loop, inbound connections, and goroutines started by run

	lastNumber  atomic.Uint64
	onConfirmed atomic.Pointer[func(peer raft.ServerID, term, number uint64)]
	current     atomic.Pointer[instanceTransport] // the raft instance that gets inbound RPCs; nil if there is none
	attachMu    sync.Mutex                        // held while current changes

	counters     counters
	peerStats    peerTable
	inboundBytes atomic.Int64                // total size of inbound request payloads in memory
	installing   atomic.Int32                // number of snapshots being installed
	moving       atomic.Pointer[raft.Server] // see ChangingAddress

	mu      sync.Mutex
	closed  bool
	conns   []net.Conn // all connections, in both directions; a slice, so that Close closes them in a fixed order
	inbound int        // number of inbound connections
	idle    []*rpcConn // idle outbound connections, oldest first
	monitor peerMonitor
}

// New starts a transport. Inbound RPCs fail until [Transport.Raft] is first called.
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

// Raft returns the transport for a new raft instance. Pass it to raft.NewRaft once. The new instance receives all
// further inbound RPCs, and the previous instance is retired: its calls fail with [ErrNoRaft], its Consumer channel
// receives nothing more, and its pending RPCs fail.
//
// The returned value implements raft.WithPreVote. It does not implement raft.WithClose, so that shutting down one
// instance does not close the transport for the next.
func (t *Transport) Raft() raft.Transport {
	it := newInstanceTransport(t)
	t.attach(it)
	return it
}

// Retire detaches the current raft instance and immediately fails its inbound and outbound RPCs. Call it before
// shutting down the instance, which would otherwise wait for those RPCs to time out.
func (t *Transport) Retire() { t.attach(nil) }

func (t *Transport) attach(it *instanceTransport) {
	t.attachMu.Lock()
	defer t.attachMu.Unlock()
	if old := t.current.Swap(it); old != nil {
		old.retire()
	}
}

// LastRequestNumber returns the number of the latest AppendEntries, or 0 if there was none. Numbers increase across all
// peers and raft instances, and are assigned before a request is written.
//
// If a read starts by calling n = LastRequestNumber(), every confirmation numbered above n (see
// [Transport.OnConfirmed]) belongs to a request that was sent after the read started.
func (t *Transport) LastRequestNumber() uint64 { return t.lastNumber.Load() }

// OnConfirmed sets a callback for each successful AppendEntries response, including heartbeats, that does not carry a
// higher term. Such a response proves that the peer accepted this server as the leader of term after the request was
// numbered. The callback runs before raft sees the response, and must not block. A later call replaces the callback;
// nil removes it.
func (t *Transport) OnConfirmed(f func(peer raft.ServerID, term, number uint64)) {
	if f == nil {
		t.onConfirmed.Store(nil)
		return
	}
	t.onConfirmed.Store(&f)
}

// Close closes the listener and all connections, failing all RPCs, and waits for the transport's goroutines to exit. It
// does not shut down raft.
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
	t.conns = nil
	t.idle = nil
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
