package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/cluster"
	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

// limit is how long tests wait for a condition.
const limit = 30 * time.Second

// peer is a node with a peer port.
type peer struct {
	*Gossip
	t       *testing.T
	network transport.Network
	addr    string
	mux     *transport.Mux
	once    sync.Once

	mu  sync.Mutex
	log strings.Builder
}

// inMemory runs a test in virtual time, on an in-memory network.
func inMemory(t *testing.T, test func(*testing.T, transport.Network)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(limit) }) // memberlist does not wait for its last probe to finish
		test(t, transporttest.NewMemory().Host("127.0.0.1"))
	})
}

// start starts a node that sends its packets as streams, because the in-memory network has no UDP.
func start(t *testing.T, network transport.Network, node cluster.Node) *peer {
	t.Helper()
	return startWith(t, network, node, Options{RequireTLS: true})
}

func startWith(t *testing.T, network transport.Network, node cluster.Node, o Options) *peer {
	t.Helper()
	ln, err := network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	p := &peer{t: t, network: network, addr: ln.Addr().String(), mux: transport.NewMux(ln, transport.ClusterIdentity{})}
	_, port, _ := net.SplitHostPort(p.addr)
	node.PeerAddr = net.JoinHostPort(cmp.Or(node.PeerAddr, "127.0.0.1"), port)
	node.Status = cluster.Alive
	o.Listen = []string{p.addr}
	cfg := cluster.GossipConfig{Self: node, Streams: p.mux.Listener(transport.ProtoGossip), Delegate: p}
	p.Gossip, err = Start(cfg, o)
	require.NoError(t, err)
	t.Cleanup(p.end)
	return p
}

// Dial implements cluster.GossipDelegate.
func (p *peer) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, _, err := transport.DialProto(ctx, p.network, addr, transport.ProtoGossip, transport.ClusterIdentity{})
	return c, err
}

// CheckMerge implements cluster.GossipDelegate.
func (p *peer) CheckMerge(ours, theirs []cluster.Node) error {
	for _, a := range ours {
		for _, b := range theirs {
			if a.Cluster != 0 && b.Cluster != 0 && a.Cluster != b.Cluster {
				return fmt.Errorf("%w: %x and %x", cluster.ErrTwoClusters, a.Cluster, b.Cluster)
			}
		}
	}
	return nil
}

// NodesChanged implements cluster.GossipDelegate.
func (p *peer) NodesChanged() {}

// Warnf implements cluster.GossipDelegate.
func (p *peer) Warnf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(&p.log, format+"\n", args...)
}

func (p *peer) end() {
	p.once.Do(func() { require.NoError(p.t, errors.Join(p.Close(), p.mux.Close())) })
}

// waitForNode waits until the peer's view of the node at addr satisfies is.
func (p *peer) waitForNode(addr string, is func(cluster.Node) bool) {
	p.t.Helper()
	require.Eventually(p.t, func() bool {
		for _, n := range p.Nodes() {
			if n.PeerAddr == addr {
				return is(n)
			}
		}
		return false
	}, limit, 5*time.Millisecond)
}

func (p *peer) logged(parts ...string) {
	p.t.Helper()
	require.Eventually(p.t, func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, part := range parts {
			if !strings.Contains(p.log.String(), part) {
				return false
			}
		}
		return true
	}, limit, 5*time.Millisecond)
}

func joins(from, to *peer) error { return from.Join(context.Background(), to.addr) }

func TestNodesDiscoverEachOtherThroughThirdNode(t *testing.T) {
	inMemory(t, func(t *testing.T, network transport.Network) { testNodes(t, network, Options{RequireTLS: true}) })
}

// testNodes checks that nodes discover each other and their metadata through a third node, and observe updates, leaves
// and failures.
func testNodes(t *testing.T, network transport.Network, o Options) {
	said := cluster.Node{
		Name: "a", Role: cluster.RoleServer, Member: 1<<63 + 5,
		Cluster: 7, Lineage: kernel.Lineage{1, 2}, Bootstrap: true, Expect: 3, Build: "1.0",
	}
	a := startWith(t, network, said, o)
	b := startWith(t, network, cluster.Node{Name: "b", Role: cluster.RoleServer}, o)
	c := startWith(t, network, cluster.Node{Name: "c", Role: cluster.RoleClient}, o)
	require.NoError(t, joins(a, b))
	require.NoError(t, joins(c, b))
	said.PeerAddr = a.addr
	said.Status = cluster.Alive
	c.waitForNode(a.addr, func(n cluster.Node) bool { return cmpNodes(n, said) })
	a.waitForNode(c.addr, func(n cluster.Node) bool { return n.Role == cluster.RoleClient && n.Name == "c" })

	changed := cluster.Node{Name: "b", Role: cluster.RoleServer, PeerAddr: b.addr, Status: cluster.Alive, Cluster: 7}
	b.Update(changed)
	c.waitForNode(b.addr, func(n cluster.Node) bool { return n.Cluster == 7 })

	require.NoError(t, b.Leave())
	b.end()
	c.waitForNode(b.addr, func(n cluster.Node) bool { return n.Status == cluster.Left })
	a.end()
	c.waitForNode(a.addr, func(n cluster.Node) bool { return n.Status == cluster.Failed })
	c.Forget(a.addr)
	require.Len(t, c.Nodes(), 2)
}

func cmpNodes(a, b cluster.Node) bool { return fmt.Sprintf("%+v", a) == fmt.Sprintf("%+v", b) }

// A join of two clusters fails on both sides, also through nodes without a cluster.
func TestJoinRejectsOtherCluster(t *testing.T) {
	inMemory(t, func(t *testing.T, network transport.Network) {
		a := start(t, network, cluster.Node{Name: "a", Cluster: 1})
		x := start(t, network, cluster.Node{Name: "x", Cluster: 2})
		idle := start(t, network, cluster.Node{Name: "b"})
		require.NoError(t, joins(idle, a))
		require.ErrorIs(t, joins(idle, x), cluster.ErrTwoClusters)
		require.ErrorIs(t, joins(x, idle), cluster.ErrTwoClusters)
		x.logged(cluster.ErrTwoClusters.Error())
		idle.logged(cluster.ErrTwoClusters.Error())
		require.Len(t, x.Nodes(), 1)
		a.waitForNode(idle.addr, func(n cluster.Node) bool { return n.Name == "b" })
		require.Len(t, a.Nodes(), 2)
	})
}

// Node metadata must fit in a packet.
func TestNodeMetadataMustFitInPacket(t *testing.T) {
	_, err := encode(cluster.Node{Name: strings.Repeat("n", 510)})
	require.ErrorContains(t, err, "use a shorter --name")
}
