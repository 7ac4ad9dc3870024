package clustertest

import (
	"context"
	"errors"
	"net"

	"holdfast/node"
	"holdfast/transport"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Server serves a node's client port. *httpd.Server implements it.
type Server interface {
	Serve(net.Listener) error
	Shutdown(context.Context) error
}

// Node is one node of a [Cluster]. It keeps its data while it is stopped.
type Node struct {
	// Node and Server are nil while the node is stopped.
	*node.Node
	Server Server

	// Config, ClientNetwork and ClientAddr take effect when the node starts.
	Config        node.Config
	ClientNetwork transport.Network
	ClientAddr    string

	cluster *Cluster
	served  chan error
}

// Endpoint returns the URL of the client port, such as "http://n1:2379".
func (n *Node) Endpoint() string { return "http://" + n.ClientAddr }

// Start starts a stopped node and its server. It does not wait for a leader.
func (n *Node) Start() {
	n.cluster.t.Helper()
	require.NoError(n.cluster.t, n.TryStart())
}

// TryStart is like Start, but returns the error of a node that fails to start.
func (n *Node) TryStart() error {
	started := node.New(n.Config)
	if err := started.Start(n.cluster.t.Context()); err != nil {
		return err
	}
	n.Node = started
	if n.cluster.cfg.NewServer != nil {
		n.Serve()
	}
	return nil
}

// Serve opens the client port with a new server. Start calls it.
func (n *Node) Serve() {
	listener, err := n.ClientNetwork.Listen(n.ClientAddr)
	require.NoError(n.cluster.t, err)
	n.Server = n.cluster.cfg.NewServer(n)
	n.served = make(chan error, 1)
	go func() { n.served <- n.Server.Serve(listener) }()
}

// WaitReady waits until the member has caught up with a leader.
func (n *Node) WaitReady() {
	n.cluster.t.Helper()
	n.cluster.await(n.Config.Name+" is ready", n.Member().Ready)
}

// Stop stops the node gracefully, unless it is already stopped. The test fails if a request does not finish.
func (n *Node) Stop() {
	n.cluster.t.Helper()
	assert.NoError(n.cluster.t, n.stop(context.Background()))
}

// Abort stops the node without waiting for requests, and tolerates a failed disk.
func (n *Node) Abort() {
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	_ = n.stop(canceled) // reports the interrupted requests and the disk's error
}

func (n *Node) stop(ctx context.Context) (err error) {
	if n.Server != nil {
		err = n.Server.Shutdown(ctx)
		assert.NoError(n.cluster.t, <-n.served)
		n.Server = nil
	}
	if n.Node != nil {
		err = errors.Join(err, n.Close())
		n.Node = nil
	}
	return err
}

func (n *Node) leads() bool {
	return n.Node != nil && n.Member() != nil && n.Member().Status().State == "leader"
}
