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
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/cluster"
	"holdfast/transport"

	"github.com/stretchr/testify/require"
)

// limit is how long tests wait for a condition.
const limit = 30 * time.Second

// peer is a node with a real peer port.
type peer struct {
	*Gossip
	t    *testing.T
	addr string
	mux  *transport.Mux
	once sync.Once

	mu  sync.Mutex
	log strings.Builder
}

func start(t *testing.T, node cluster.Node, keys ...[]byte) *peer {
	t.Helper()
	return startWith(t, node, Options{Keys: keys})
}

func startWith(t *testing.T, node cluster.Node, o Options) *peer {
	t.Helper()
	network := transport.TCP()
	ln, err := network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	p := &peer{t: t, addr: ln.Addr().String(), mux: transport.NewMux(ln, transport.ClusterIdentity{})}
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
	c, _, err := transport.DialProto(ctx, transport.TCP(), addr, transport.ProtoGossip, transport.ClusterIdentity{})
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

// Nodes discover each other and their metadata through a third node, and observe updates, leaves and failures, with and
// without UDP.
func TestNodesDiscoverEachOtherThroughThirdNode(t *testing.T) {
	for name, o := range map[string]Options{
		"udp":       {},
		"streams":   {RequireTLS: true},
		"encrypted": {RequireTLS: true, Keys: [][]byte{testKey}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testNodes(t, o)
		})
	}
}

func testNodes(t *testing.T, o Options) {
	said := cluster.Node{
		Name: "a", Role: cluster.RoleServer, Member: 1<<63 + 5,
		Cluster: 7, Lineage: kernel.Lineage{1, 2}, Bootstrap: true, Expect: 3, Build: "1.0",
	}
	a := startWith(t, said, o)
	b := startWith(t, cluster.Node{Name: "b", Role: cluster.RoleServer}, o)
	c := startWith(t, cluster.Node{Name: "c", Role: cluster.RoleClient}, o)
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
	a := start(t, cluster.Node{Name: "a", Cluster: 1}, nil)
	x := start(t, cluster.Node{Name: "x", Cluster: 2}, nil)
	idle := start(t, cluster.Node{Name: "b"}, nil)
	require.NoError(t, joins(idle, a))
	require.ErrorIs(t, joins(idle, x), cluster.ErrTwoClusters)
	require.ErrorIs(t, joins(x, idle), cluster.ErrTwoClusters)
	x.logged(cluster.ErrTwoClusters.Error())
	idle.logged(cluster.ErrTwoClusters.Error())
	require.Len(t, x.Nodes(), 1)
	a.waitForNode(idle.addr, func(n cluster.Node) bool { return n.Name == "b" })
	require.Len(t, a.Nodes(), 2)
}

// If the keys differ or only one side has a key, both the join error and the other side's log report the mismatch.
func TestGossipKeyMismatchIsReportedOnBothSides(t *testing.T) {
	key := func(b byte) []byte { return []byte(strings.Repeat(string(rune(b)), KeyBytes)) }
	a := start(t, cluster.Node{Name: "a"}, key(1))
	same := start(t, cluster.Node{Name: "b"}, key(1))
	require.NoError(t, joins(same, a))
	a.waitForNode(same.addr, func(n cluster.Node) bool { return n.Name == "b" })
	other := start(t, cluster.Node{Name: "c"}, key(2))
	none := start(t, cluster.Node{Name: "d"}, nil)
	for _, pair := range [][2]*peer{{other, a}, {none, a}, {a, none}} {
		require.ErrorContains(t, joins(pair[0], pair[1]), "start both nodes with the same --encrypt key")
		pair[1].logged("start all nodes with the same --encrypt key")
	}
	require.Len(t, a.Nodes(), 2)
}

// A key is added or rotated in three steps. During each step, nodes can communicate with those still on the previous
// step, and afterward only the new key is accepted.
func TestGossipContinuesDuringKeyRotation(t *testing.T) {
	before := []byte(nil)
	next := []byte(strings.Repeat("k", KeyBytes))
	steps := [][][]byte{{before}, {before, next}, {next, before}, {next}}
	var last *peer
	for i, keys := range steps {
		p := start(t, cluster.Node{Name: fmt.Sprint(i)}, keys...)
		if last != nil {
			require.NoError(t, joins(p, last))
			require.NoError(t, joins(last, p))
			last.waitForNode(p.addr, func(n cluster.Node) bool { return n.Status == cluster.Alive })
			last.end()
		}
		last = p
	}
	require.ErrorContains(t, joins(start(t, cluster.Node{Name: "old"}), last), "the same --encrypt key")
}

// The error for an unreachable node includes its address and the cause.
func TestJoinErrorIdentifiesUnreachableNode(t *testing.T) {
	a := start(t, cluster.Node{Name: "a"}, nil)
	gone := start(t, cluster.Node{Name: "b"}, nil)
	gone.end()
	err := joins(a, gone)
	require.ErrorContains(t, err, "join "+gone.addr+": dial tcp")
	require.ErrorContains(t, err, "connection refused")
	require.ErrorContains(t, a.Join(context.Background(), "127.0.0.1"), "use the form HOST:PORT")
}

// Node metadata must fit in a packet.
func TestNodeMetadataMustFitInPacket(t *testing.T) {
	_, err := encode(cluster.Node{Name: strings.Repeat("n", 510)})
	require.ErrorContains(t, err, "use a shorter --name")
}

// The error for a UDP port that is in use includes the port and a suggested fix.
func TestUDPPortInUseErrorSuggestsFix(t *testing.T) {
	a := start(t, cluster.Node{Name: "a"}, nil)
	ln, err := transport.TCP().Listen("127.0.0.1:0")
	require.NoError(t, err)
	mux := transport.NewMux(ln, transport.ClusterIdentity{})
	defer mux.Close()
	_, err = Start(cluster.GossipConfig{
		Self:    cluster.Node{PeerAddr: a.addr},
		Streams: mux.Listener(transport.ProtoGossip),
	}, Options{Listen: []string{a.addr}})
	require.ErrorContains(t, err, "address already in use")
	require.ErrorContains(t, err, "for UDP; free the port")
}

// A node starts even if its advertised name does not resolve, and packets can be addressed by host name.
func TestNodeStartsWithUnresolvableAdvertisedName(t *testing.T) {
	startWith(t, cluster.Node{Name: "a", Role: cluster.RoleServer, PeerAddr: "not..in.dns"}, Options{})

	named := startWith(t, cluster.Node{Name: "b", Role: cluster.RoleServer, PeerAddr: "localhost"}, Options{})
	other := start(t, cluster.Node{Name: "c", Role: cluster.RoleServer})
	require.NoError(t, joins(named, other))
	self := named.list.LocalNode()
	require.True(t, self.Addr.IsUnspecified())
	require.Eventually(t, func() bool {
		_, err := other.list.Ping(self.Name, &net.UDPAddr{IP: self.Addr, Port: int(self.Port)})
		return err == nil
	}, limit, time.Millisecond)
}
