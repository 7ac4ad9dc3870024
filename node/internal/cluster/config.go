package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/declared"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/transport"
	"holdfast/transport/peer"
)

// Errors returned by StartManager, wrapped with advice for the operator.
var (
	// ErrBootstrapped means that this member has no log, but its peers report that it has run before.
	ErrBootstrapped = errors.New("member ID has already been bootstrapped")
	// ErrUnverified means that the peers cannot confirm whether this member has run before, because they are
	// unreachable or have no leader.
	ErrUnverified = errors.New("membership cannot be verified yet")
	// ErrOtherCluster means that a peer already belongs to a different cluster.
	ErrOtherCluster = errors.New("belongs to another cluster")
	// ErrOtherMember means that the data directory belongs to another member of the same cluster.
	ErrOtherMember = errors.New("the directory belongs to another member")
	// ErrNotMember means that this member is not in the cluster's member table.
	ErrNotMember = errors.New("not a member of the cluster")
	// ErrSuperseded means that this member has met a cluster that takes the place of its own. It is also passed to
	// Config.Fatal at that moment.
	ErrSuperseded = errors.New("stopped in favor of another cluster")
	// ErrCopy means that this node has a new address, and has found its member running at the registered address. It is
	// passed to Config.Fatal if that happens after the start.
	ErrCopy = errors.New("this data directory is a copy")
	// ErrRecovering means that a recovery of the data directory was interrupted.
	ErrRecovering = errors.New("a previous recovery was interrupted")
)

// InitialMember is one member of --initial-cluster.
type InitialMember struct {
	Name     string
	PeerURLs []string
}

// peerURL returns the URL at which the member is contacted.
func (m InitialMember) peerURL() string { return members.MainURL(m.PeerURLs) }

// Mode determines how a node finds its cluster.
type Mode int

const (
	// Static takes the member list from Config.Initial, as in etcd.
	Static Mode = iota
	// Server finds a cluster through gossip, as in Consul. The server is idle until it joins.
	Server
	// Client runs a client agent, which finds servers through gossip and stores no data.
	Client
)

// Config configures a node. Fields are required unless a default is documented.
type Config struct {
	Name    string
	DataDir string
	Network transport.Network
	// ListenPeer lists the host:port addresses on which to listen for peers.
	ListenPeer []string
	// PeerURLs and ClientURLs are the URLs advertised to peers and to clients. Peers connect to the [members.MainURL].
	// Its scheme is only listed: Network determines whether connections use TLS.
	PeerURLs   []string
	ClientURLs []string
	// DefaultPeerURLs is set if PeerURLs was derived from the listen addresses. Such URLs never replace URLs that an
	// operator has set with a member update.
	DefaultPeerURLs bool
	// Initial lists the members of a new static cluster, including this member. Default: only this member.
	Initial []InitialMember
	// Existing indicates that this member has been added to an existing cluster. The member then never bootstraps, and
	// waits for the leader to replicate to it.
	Existing bool
	// Token distinguishes clusters whose members have the same addresses. The command line's
	// default is [DefaultToken].
	Token string
	// ForceNewCluster runs a [Recovery] before the member starts, unless it is already the only member and has no new
	// peer URL. It is ignored if it was also set at the previous start, unless that ended with ErrCopy.
	ForceNewCluster bool
	// Backup is the location with which a recovery by this node compares the member. Package node sets it.
	Backup BackupLocation
	// Capacity, QuotaBytes, HistoryEvents, Retention and the snapshot schedule are published to the cluster, as is
	// DeadServerAfter; see kernel.MemberSettings. Zero selects the default. QuotaBytes defaults to the capacity, or to
	// kernel.DefaultQuotaBytes if that is not set either. Package node sets the schedule.
	Capacity            kernel.Capacity
	QuotaBytes          int64
	HistoryEvents       int
	Retention           kernel.Retention
	SnapshotInterval    time.Duration
	SnapshotRetain      int
	SnapshotLogInterval time.Duration
	SnapshotLocation    string
	SnapshotEncrypted   bool
	// Replica holds the replica's timeouts, sizes and callbacks.
	Replica replica.Options
	// BootstrapTimeout limits how long a new member waits for its peers to confirm that it has not run before. Default:
	// DefaultBootstrapTimeout.
	BootstrapTimeout time.Duration
	// Mode determines how the node finds its cluster.
	Mode Mode
	// Datacenter must be the same on all nodes that join each other. Default: DefaultDatacenter.
	Datacenter string
	// Bootstrap makes a new server create a single-member cluster. BootstrapExpect is the number of servers to wait for
	// before creating a cluster together.
	Bootstrap       bool
	BootstrapExpect int
	// DeadServerAfter is how long a member may be unreachable before the leader removes it. Zero disables removal.
	DeadServerAfter time.Duration
	// Join and RetryJoin list peer addresses (host:port) of other nodes. A node without a cluster fails to start if no
	// Join address is reachable, whereas RetryJoin is retried in the background. Both are retried whenever the node
	// loses contact with its cluster.
	Join, RetryJoin []string
	// JoinCredential is presented to the members at the join addresses if their cluster requires authentication.
	JoinCredential Credential
	// InitialRootHash, if not empty, is the password hash of root in a new cluster. If this member is the leader that completes
	// the setup, it first enables authentication. Package node sets it.
	InitialRootHash string
	// Users, if not nil, is the node's users file. It also supplies the default of JoinCredential. Package node sets it.
	Users *declared.File
	// LoadInitialData, if not nil, is called on the first leader of a new cluster until it has completed a restore with
	// [kernel.InitialRestoreID]. Package node sets it.
	LoadInitialData func(context.Context) error
	// CheckNoBackup, if not nil, returns an error if the backup location holds a backup or cannot be listed. BootstrapExpect
	// then creates no cluster. Package node sets it.
	CheckNoBackup func(context.Context) error
	// LookupHost resolves the hosts of peer and join addresses. While it fails, peers are dialed at their last known
	// addresses. If it is nil, resolution is left to Network; package node sets it if that is plain TCP.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// StartGossip starts the gossip protocol. If it is nil, gossip is disabled and this node cannot join other nodes.
	StartGossip func(GossipConfig) (Gossip, error)
	// ReadEtcdRestore reads a data directory that etcdutl has restored, which the member then converts. It returns an
	// error for other data of etcd. If it is nil, all such directories are rejected.
	ReadEtcdRestore func(dir string) (*RestoredMember, error)
	// Build is the program version advertised to other nodes.
	Build string
	// Fatal and Log are as in replica.Config.
	Fatal func(error)
	Log   *logs.Logger
}

// apiVersion is the cluster version: the version of etcd's API that all members support.
const apiVersion = "3.7.0"

// DefaultDatacenter is the default of Config.Datacenter, as in Consul.
const DefaultDatacenter = "dc1"

// DefaultBootstrapTimeout is the default of Config.BootstrapTimeout.
const DefaultBootstrapTimeout = 10 * time.Second

func (c *Config) bootstrapTimeout() time.Duration {
	if c.BootstrapTimeout <= 0 {
		return DefaultBootstrapTimeout
	}
	return c.BootstrapTimeout
}

// queryTimeout limits a single query to a peer on fast machines. The peer may have to contact its leader.
const queryTimeout = 4 * time.Second

// hostPort returns the host:port of a URL.
func hostPort(raw string) (string, error) {
	u, err := url.Parse(raw)
	if err != nil || u.Host == "" || u.Port() == "" {
		return "", fmt.Errorf("peer URL: %q: missing host or port; use the form http://host:2380", raw)
	}
	return u.Host, nil
}

// peerURLOf is the inverse of hostPort. It escapes the zone of an IPv6 address.
func peerURLOf(addr string) string { return (&url.URL{Scheme: "http", Host: addr}).String() }

// hasPeerURL reports whether one of m's peer URLs matches url, ignoring the scheme.
func hasPeerURL(m *kernel.Member, url string) bool {
	addr, err := hostPort(url)
	return err == nil && hasAddr(m.PeerURLs, addr)
}

// hasAddr reports whether one of the URLs has the given host:port.
func hasAddr(urls []string, addr string) bool {
	return slices.ContainsFunc(urls, func(u string) bool { return string(members.PeerAddr(u)) == addr })
}

// peerURL returns the URL that this node's flags advertise.
func (c *Config) peerURL() string { return members.MainURL(c.PeerURLs) }

// defaultPeerURL returns the URL to register for another member of which only the address is known. It has the scheme
// of this node's URL. That member registers its actual URLs when it starts.
func (c *Config) defaultPeerURL(addr string) string {
	scheme, _, _ := strings.Cut(c.peerURL(), "://")
	return (&url.URL{Scheme: scheme, Host: addr}).String()
}

// joinList returns all configured join addresses.
func (c *Config) joinList() []string { return slices.Concat(c.Join, c.RetryJoin) }

func (c *Config) datacenter() string { return cmp.Or(c.Datacenter, DefaultDatacenter) }

// inDatacenter reports whether a peer's Config.Datacenter matches.
func (c *Config) inDatacenter(name string) bool {
	return cmp.Or(name, DefaultDatacenter) == c.datacenter()
}

// peerAddr returns the peer address that this node's flags advertise. See also [Manager.peerAddr].
func (c *Config) peerAddr() string {
	addr, _ := hostPort(c.peerURL()) // validated at startup
	return addr
}

// anonymousClient returns an RPC client that does not claim to belong to a cluster.
func (c *Config) anonymousClient() peer.Client {
	return peer.Client{Network: c.Network, Identity: transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel}}
}

// formatID formats a member ID as in log messages.
func formatID(id uint64) string { return fmt.Sprintf("%016x", id) }

// validate returns an error if a name or a peer URL is invalid, or if the URLs or the settings cannot be published.
func (c *Config) validate() error {
	if err := c.checkNames(); err != nil {
		return err
	}
	self := kernel.Member{ID: 1, Name: c.Name, PeerURLs: c.PeerURLs, ClientURLs: c.ClientURLs}
	if _, err := kernel.AppendCommand(nil, &kernel.AddMember{Member: self}); err != nil {
		return fmt.Errorf("start: %w; shorten the URLs", err)
	}
	if _, err := kernel.AppendCommand(nil, new(kernel.PublishSettings(c.settings()))); err != nil {
		return fmt.Errorf("start: invalid settings: %w", err)
	}
	for _, initial := range c.Initial {
		if _, err := hostPort(initial.peerURL()); err != nil {
			return err
		}
	}
	_, err := hostPort(c.peerURL())
	return err
}

// initialMembers returns Initial or its default.
func (c *Config) initialMembers() []InitialMember {
	if len(c.Initial) == 0 {
		return []InitialMember{{Name: c.Name, PeerURLs: c.PeerURLs}}
	}
	return c.Initial
}

// otherInitialAddrs returns the peer addresses in Initial, except those that this node advertises.
func (c *Config) otherInitialAddrs() (addrs []string) {
	for _, initial := range c.Initial {
		if addr := string(members.PeerAddr(initial.peerURL())); !hasAddr(c.PeerURLs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
