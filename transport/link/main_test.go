package link

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/invariant"
	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	invariant.Enable()
	goleak.VerifyTestMain(m)
}

const (
	addrA = "a:2380"
	addrB = "b:2380"
	// A member responds to these kinds with the request's payload.
	controlKind = KindHeartbeat
	bulkKind    = KindPropose
	// A member leaves it to the test to respond to these kinds.
	heldKind     = KindVote
	heldBulkKind = KindAppend
	// settle is long enough for any link to stall, and for a redundant one to be closed.
	settle = 10 * tick
)

var (
	cluster    = transport.ClusterIdentity{Cluster: 1}
	laneKinds  = [2]Kind{controlLane: controlKind, bulkLane: bulkKind}
	errNoDials = errors.New("dials fail")
)

// member is a manager that records its callbacks, and can inject faults into the connections that it dials.
type member struct {
	*Manager
	held    chan *Request
	handled atomic.Int64
	noDials atomic.Bool
	onDial  func(*faultyConn)

	recordMu     sync.Mutex
	conns        []*faultyConn
	errs         []error
	disconnected []string
}

// newMember returns a member that listens on host, keeps links to peers, and has not been started.
func newMember(t *testing.T, network *transporttest.Memory, host, id string, peers ...string) *member {
	port, err := network.Host(host).Listen(":2380")
	require.NoError(t, err)
	mux := transport.NewMux(port, cluster)
	m := &member{held: make(chan *Request, 64), onDial: func(*faultyConn) {}}
	m.Manager = NewManager(Config{
		MemberID: id,
		Addr:     func() string { return id + ":2380" },
		Mux:      mux,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return m.dial(ctx, network.Host(host), addr)
		},
		Peers:        func() []string { return peers },
		OnDisconnect: func(id string) { record(m, &m.disconnected, id) },
		OnError:      func(_ net.Addr, cause error) { record(m, &m.errs, cause) },
	})
	for _, kind := range laneKinds {
		m.Handle(kind, func(r *Request) {
			m.handled.Add(1)
			r.Respond(r.Payload)
		})
	}
	m.Handle(heldKind, func(r *Request) { m.held <- r })
	m.Handle(heldBulkKind, func(r *Request) { m.held <- r })

	t.Cleanup(func() {
		m.Close()
		require.NoError(t, mux.Close())
		for len(m.held) > 0 {
			(<-m.held).Respond(nil)
		}
		stats := m.Stats()
		require.Zero(t, stats.InboundConns+stats.BufferedBytes, "%+v", stats)
	})
	return m
}

func startMember(t *testing.T, network *transporttest.Memory, id string, peers ...string) *member {
	m := newMember(t, network, id, id, peers...)
	m.Start()
	return m
}

func record[T any](m *member, list *[]T, value T) {
	m.recordMu.Lock()
	defer m.recordMu.Unlock()
	*list = append(*list, value)
}

func recorded[T any](m *member, list *[]T) []T {
	m.recordMu.Lock()
	defer m.recordMu.Unlock()
	return slices.Clone(*list)
}

func (m *member) dial(ctx context.Context, network transport.Network, addr string) (net.Conn, error) {
	if m.noDials.Load() {
		return nil, errNoDials
	}
	conn, _, err := transport.DialProto(ctx, network, addr, transport.ProtoLink, m.cfg.Mux.Identity())
	if err != nil {
		return nil, err
	}
	c := &faultyConn{Conn: conn}
	m.onDial(c)
	record(m, &m.conns, c)
	return c, nil
}

// get returns the link to addr, once its handshake and first pings have arrived.
func (m *member) get(t *testing.T, addr string) *Link {
	t.Helper()
	l, err := m.Get(t.Context(), addr)
	require.NoError(t, err)
	synctest.Wait()
	return l
}

// pair consists of two members that need each other, and both ends of their only link, which a has dialed.
type pair struct {
	network *transporttest.Memory
	a, b    *member
	ab, ba  *Link
}

func newPair(t *testing.T) *pair {
	p := &pair{network: transporttest.NewMemory()}
	p.b = newMember(t, p.network, "b", "b", addrA)
	p.b.noDials.Store(true)
	p.b.Start()
	p.a = startMember(t, p.network, "a", addrB)
	p.ab = p.a.get(t, addrB)
	p.ba = p.b.All()[0]
	p.ba.Trust(addrA)
	p.b.noDials.Store(false)
	return p
}

// conn returns a's connection for a lane of the first link.
func (p *pair) conn(lane int) *faultyConn { return p.ab.lanes[lane].conn.(*faultyConn) }

// sleep lets d pass, and waits for the work that is due at its end.
func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func requireWorks(t *testing.T, l *Link) {
	t.Helper()
	require.NotNil(t, l)
	for _, kind := range laneKinds {
		response, err := l.Call(t.Context(), kind, []byte("text"))
		require.NoError(t, err)
		require.Equal(t, "text", string(response))
	}
}

func start(t *testing.T, l *Link, kind Kind, payload []byte) *Call {
	t.Helper()
	call, err := l.Start(kind, payload)
	require.NoError(t, err)
	return call
}

func isDone(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// faults are the faults of one direction of a connection.
type faults struct {
	silent    atomic.Bool  // all data is lost
	largeLost atomic.Bool  // the connection goes silent at the first large packet
	flipIn    atomic.Int64 // if positive, the position of a byte to change, counted from 1
}

// apply returns the part of p that arrives.
func (f *faults) apply(p []byte) []byte {
	if f.largeLost.Load() && len(p) > 1500 {
		f.silent.Store(true)
	}
	if f.silent.Load() {
		return nil
	}
	if i := f.flipIn.Add(-int64(len(p))) + int64(len(p)); i > 0 && i <= int64(len(p)) {
		p = slices.Clone(p)
		p[i-1] ^= 1
	}
	return p
}

// faultyConn is the dialer's end of a connection.
type faultyConn struct {
	net.Conn
	in, out faults
	slow    atomic.Bool // writes proceed at 10 KiB/s
}

func (c *faultyConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if n = copy(p, c.in.apply(p[:n])); n > 0 || err != nil {
			return n, err
		}
	}
}

func (c *faultyConn) Write(p []byte) (int, error) {
	for packet := range slices.Chunk(c.out.apply(p), 1<<10) {
		if c.slow.Load() {
			time.Sleep(100 * time.Millisecond)
		}
		if _, err := c.Conn.Write(packet); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// directions selects the faults of a connection by name.
var directions = map[string]func(*faultyConn) []*faults{
	"to the listener": func(c *faultyConn) []*faults { return []*faults{&c.out} },
	"to the dialer":   func(c *faultyConn) []*faults { return []*faults{&c.in} },
	"both ways":       func(c *faultyConn) []*faults { return []*faults{&c.in, &c.out} },
}

// run runs a subtest in a synctest bubble.
func run(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}
