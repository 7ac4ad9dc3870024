package holdfast

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/httpd/daemon"
	"holdfast/node"
	"holdfast/transport"
)

var (
	// ErrNotReady is returned by [Daemon.WaitReady] if the member has not caught up with a leader.
	ErrNotReady = node.ErrNotReady
	// ErrRemoved is wrapped in the error of [Daemon.Close] or [Start] if the member was removed from its cluster.
	ErrRemoved = node.ErrSelfRemoved
)

// Config configures [Start]. The zero value is a cluster of one member on etcd's ports, which only this host can reach.
// Connections are not encrypted; for TLS and other settings, run the holdfast program.
type Config struct {
	// Name identifies the member within its cluster. It must be printable, without spaces, "=" or ",". The default is
	// "default".
	Name string
	// DataDir is created if it does not exist. The default is "holdfast.data".
	DataDir string
	// ClientAddr and PeerAddr are the host:port addresses to listen on. Port 0 selects a free port. The default ClientAddr
	// is 127.0.0.1:2379. The default PeerAddr is this member's address in InitialCluster, or else 127.0.0.1:2380.
	// With a wildcard address, also set InitialCluster, which then provides the host in the member list.
	ClientAddr, PeerAddr string
	// InitialCluster maps the name of each member of a new cluster, including this one, to the host:port address at which
	// its peers reach it. The default is this member alone.
	InitialCluster map[string]string
	// Existing is set for a member that was added to a running cluster, like --initial-cluster-state=existing.
	// InitialCluster then lists all current members. It has no effect once the member has data.
	Existing bool
	// ClientListener, if not nil, replaces ClientAddr. It is closed when the daemon stops or fails to start.
	ClientListener net.Listener
	// Network connects the member to its peers. The default is TCP.
	Network Network
	// ElectionTimeout is how long the member waits for a heartbeat before it starts an election. It grows while the disk,
	// the CPU or the network is slow. The default is 1 s.
	ElectionTimeout time.Duration
	// HeartbeatInterval is the average interval between a leader's heartbeats, and must be between 10 ms and a fifth of
	// ElectionTimeout. The default is 100 ms.
	HeartbeatInterval time.Duration
	// Log receives the member's log. By default, it is discarded.
	Log io.Writer
}

// Network provides the connections between members. Addresses have the form host:port. Connections must deliver bytes
// reliably and in order, and support deadlines.
type Network interface {
	// Listen listens for connections at addr.
	Listen(addr string) (net.Listener, error)
	// Dial opens a connection to addr. It returns early if ctx is done.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Daemon is a running member. Its methods are safe for concurrent use.
type Daemon struct {
	member   *node.Member
	endpoint string
	stop     context.CancelFunc
	done     chan struct{}
	err      error // valid once done is closed
}

// Start starts a member that serves all APIs except the web console, the metrics and the v3 Snapshot method. It returns
// once the member has read its data and opened its ports, but does not wait for a leader; see [Daemon.WaitReady]. The
// caller must call [Daemon.Close].
//
// A member without data first queries its peers, and waits while one of them belongs to another cluster. If ctx is done
// before the member has started, the error wraps ctx.Err(), and states what the member was waiting for. Once Start has
// returned, ctx has no effect.
func Start(ctx context.Context, cfg Config) (*Daemon, error) {
	if cfg.Network == nil {
		cfg.Network = transport.TCP()
	}
	clients, peers, err := cfg.listen()
	if err != nil {
		return nil, err
	}
	if err := cfg.checkTimeouts(); err != nil {
		return nil, errors.Join(err, clients.Close(), peers.Close())
	}

	running, stop := context.WithCancel(context.Background())
	d := &Daemon{endpoint: urlOf(clients), stop: stop, done: make(chan struct{})}
	started := make(chan *node.Member, 1)
	run := cfg.runConfig(clients, peers)
	run.StartContext = ctx
	run.Started = func(m *node.Member) { started <- m }
	go func() {
		defer close(d.done)
		d.err = daemon.Run(running, run)
		_ = errors.Join(clients.Close(), peers.Close()) // they are already closed, unless the start has failed
	}()
	select {
	case d.member = <-started:
		return d, nil
	case <-d.done:
		return nil, fmt.Errorf("start member: %w", cmp.Or(d.Close(), node.ErrStopped))
	}
}

// minHeartbeatInterval is the same as for the daemon's --heartbeat-interval.
const minHeartbeatInterval = 10 * time.Millisecond

// checkTimeouts rejects timeouts with which one late heartbeat could start an election.
func (c *Config) checkTimeouts() error {
	defaults := node.DefaultReplicaConfig()
	election := cmp.Or(c.ElectionTimeout, defaults.ElectionTimeout)
	heartbeat := cmp.Or(c.HeartbeatInterval, defaults.HeartbeatInterval)
	if heartbeat < minHeartbeatInterval || heartbeat > election/5 {
		return fmt.Errorf("start member: HeartbeatInterval (%v) must be at least %v and at most a fifth of ElectionTimeout (%v)",
			heartbeat, minHeartbeatInterval, election)
	}
	return nil
}

// listen opens both ports before the node exists, because the node must know which ones they are.
func (c *Config) listen() (clients, peers net.Listener, err error) {
	clients = c.ClientListener
	if clients == nil {
		clients, err = transport.TCP().Listen(cmp.Or(c.ClientAddr, "127.0.0.1:2379"))
		if err != nil {
			return nil, nil, fmt.Errorf("listen for clients: %w", err)
		}
	}
	peers, err = c.Network.Listen(cmp.Or(c.PeerAddr, c.InitialCluster[c.name()], "127.0.0.1:2380"))
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("listen for peers: %w", err), clients.Close())
	}
	return clients, peers, nil
}

func (c *Config) name() string { return cmp.Or(c.Name, "default") }

func (c *Config) runConfig(clients, peers net.Listener) daemon.RunConfig {
	cluster := node.ClusterConfig{
		Name:       c.name(),
		DataDir:    cmp.Or(c.DataDir, "holdfast.data"),
		Network:    listeningNetwork{Network: c.Network, listener: peers},
		ListenPeer: []string{peers.Addr().String()},
		PeerURLs:   []string{urlOf(peers)},
		ClientURLs: []string{c.advertisedURL(clients)},
		Existing:   c.Existing,
		Token:      node.DefaultToken,
		Replica:    node.ReplicaConfig{ElectionTimeout: c.ElectionTimeout, HeartbeatInterval: c.HeartbeatInterval},
	}
	cluster.DefaultPeerURLs = len(c.InitialCluster) == 0
	if c.Network == transport.TCP() { // another network may have its own names
		cluster.LookupHost = net.DefaultResolver.LookupHost
	}
	for _, name := range slices.Sorted(maps.Keys(c.InitialCluster)) {
		urls := []string{"http://" + c.InitialCluster[name]}
		cluster.Initial = append(cluster.Initial, node.InitialMember{Name: name, PeerURLs: urls})
		if name == cluster.Name {
			cluster.PeerURLs = urls
		}
	}
	if c.Log != nil {
		cluster.Log = node.NewLogger(c.Log)
	}
	n := node.New(node.Config{Config: cluster})
	return daemon.RunConfig{
		Node:        n,
		Server:      httpd.New(n, httpd.Config{Log: cluster.Log.Module("httpd")}),
		ClientPorts: func() ([]net.Listener, error) { return []net.Listener{clients}, nil },
		Log:         cluster.Log,
	}
}

// advertisedURL returns the client URL for the member list. Remote clients cannot dial a wildcard address, so the host at
// which the peers reach this member replaces it.
func (c *Config) advertisedURL(clients net.Listener) string {
	addr, isTCP := clients.Addr().(*net.TCPAddr)
	host, _, err := net.SplitHostPort(c.InitialCluster[c.name()])
	if !isTCP || !addr.IP.IsUnspecified() || err != nil {
		return urlOf(clients)
	}
	return "http://" + net.JoinHostPort(host, strconv.Itoa(addr.Port))
}

func urlOf(l net.Listener) string { return "http://" + l.Addr().String() }

// listeningNetwork is a network whose only listener is already open.
type listeningNetwork struct {
	Network
	listener net.Listener
}

func (n listeningNetwork) Listen(string) (net.Listener, error) { return n.listener, nil }

// Endpoint returns the URL for clients, such as "http://127.0.0.1:2379".
func (d *Daemon) Endpoint() string { return d.endpoint }

// IsLeader reports whether the member is the Raft leader. A leader first waits for a majority to confirm its role, which
// can take about an election timeout during a partition. If ctx is done first, the result is false. The role can change at
// any time, so use etcd's locks or elections for mutual exclusion.
func (d *Daemon) IsLeader(ctx context.Context) bool { return d.member.IsConfirmedLeader(ctx) }

// WaitReady waits until the cluster has a leader and the member has caught up with it. If ctx is done first, the error wraps
// [ErrNotReady] and ctx.Err(). If the member stops first, the error is ErrNotReady, and [Daemon.Close] returns the cause.
func (d *Daemon) WaitReady(ctx context.Context) error {
	if d.member.WaitReady(ctx) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrNotReady, err)
	}
	return ErrNotReady
}

// Done returns a channel that is closed when the member has stopped. It can stop by itself, for example after a disk
// error or its removal from the cluster. [Daemon.Close] then returns the cause.
func (d *Daemon) Done() <-chan struct{} { return d.done }

// Close stops the member gracefully, and waits until it has closed its ports and files. It remains a member of its cluster.
// Close may be called more than once.
func (d *Daemon) Close() error {
	d.stop()
	<-d.done
	return d.err
}
