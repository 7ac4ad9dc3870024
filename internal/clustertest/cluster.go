package clustertest

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/auth"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

// Config describes a cluster. The zero value is one member without a client port.
type Config struct {
	// Members is the number of initial voters. The default is 1.
	Members int
	// NewServer, if not nil, returns the server for a node's client port. It is called each time that a node starts.
	NewServer func(*Node) Server
	// RealTime allows the cluster to run outside a bubble. It is for benchmarks and for tests with the gate tag.
	RealTime bool
}

// Cluster is a set of nodes that stop when the test ends. Its methods fail the test on an error, and must be called
// from the test's goroutine, except for [Cluster.Dial].
type Cluster struct {
	// Nodes and their hosts are named n1, n2 and so on.
	Nodes   []*Node
	Network *transporttest.Memory

	t   testing.TB
	cfg Config
}

// Start combines [New] and [Cluster.Start].
func Start(t testing.TB, cfg Config) *Cluster {
	t.Helper()
	c := New(t, cfg)
	c.Start()
	return c
}

// New returns a cluster whose members have not started, so that the caller can configure them. It panics outside a
// bubble, unless cfg.RealTime is set.
func New(t testing.TB, cfg Config) *Cluster {
	c := &Cluster{Network: transporttest.NewMemory(), t: t, cfg: cfg}
	c.settle()
	var initial []node.InitialMember
	for range cmp.Or(cfg.Members, 1) {
		n := c.Add()
		initial = append(initial, node.InitialMember{Name: n.Config.Name, PeerURLs: n.Config.PeerURLs})
	}
	for _, n := range c.Nodes {
		n.Config.Initial = initial
	}
	return c
}

// Start starts all members, and waits until they have applied the writes that initialize the cluster.
func (c *Cluster) Start() {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.Start()
	}
	for _, n := range c.Nodes {
		c.await(n.Config.Name+" is initialized", func() bool { return initialized(n.Member(), len(c.Nodes)) })
	}
}

func initialized(m *node.Member, size int) bool {
	members := m.Applied().Members
	unpublished := slices.ContainsFunc(members, func(k kernel.Member) bool { return len(k.ClientURLs) == 0 })
	return m.Ready() && len(members) == size && !unpublished && m.Usage().Quota > 0
}

// Add returns a new node that has not started and is not a member. Its Config determines whether it joins.
func (c *Cluster) Add() *Node {
	name := fmt.Sprint("n", len(c.Nodes)+1)
	host := c.Network.Host(name)
	n := &Node{ClientNetwork: host, ClientAddr: name + ":2379", cluster: c}
	n.Config.BcryptCost = auth.MinBcryptCost
	n.Config.Config = node.ClusterConfig{
		Name:       name,
		Build:      "0.0.0-test",
		DataDir:    c.t.TempDir(),
		Network:    host,
		ListenPeer: []string{name + ":2380"},
		PeerURLs:   []string{"http://" + name + ":2380"},
		ClientURLs: []string{n.Endpoint()},
		Token:      node.DefaultToken,
		Fatal:      func(err error) { panic(fmt.Errorf("%s: %w", name, err)) },
	}
	c.t.Cleanup(n.Stop)
	c.Nodes = append(c.Nodes, n)
	return n
}

// Leader waits until exactly one running member is the leader, and returns it. That can be an isolated member, until
// its timeout expires.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leaders []*Node
	c.await("there is one leader", func() bool {
		leaders = slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return !n.leads() })
		return len(leaders) == 1
	})
	return leaders[0]
}

// Isolate cuts the links between n and the other nodes, until they are healed through Network. Clients can still reach n.
func (c *Cluster) Isolate(n *Node) {
	for _, other := range c.Nodes {
		if other != n {
			c.Network.Cut(n.Config.Name, other.Config.Name)
		}
	}
}

// Dial connects from the host "client" to addr, such as "n1:2379".
func (c *Cluster) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return c.Network.Host("client").Dial(ctx, addr)
}

// HTTPClient returns a client that opens a connection with [Cluster.Dial] for each request.
func (c *Cluster) HTTPClient() *http.Client {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return c.Dial(ctx, addr) }
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

// await waits for a condition, and then lets the nodes finish the work that needs no time.
func (c *Cluster) await(what string, condition func() bool) {
	c.t.Helper()
	require.Eventually(c.t, condition, time.Minute, 10*time.Millisecond, what)
	c.settle()
}

func (c *Cluster) settle() {
	if !c.cfg.RealTime {
		synctest.Wait()
	}
}
