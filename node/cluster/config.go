package cluster

import (
	"cmp"
	"context"
	"crypto/sha1" //nolint:gosec // an identity, not a secret
	"encoding/binary"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/node/logs"
	"holdfast/node/replica"
	"holdfast/transport"
	"holdfast/transport/peer"
)

// Errors of Start. They are wrapped in errors that say what to do.
var (
	// ErrNotDataDirectory says that the data directory contains files that holdfast did not
	// create.
	ErrNotDataDirectory = errors.New("not a holdfast data directory")
	// ErrInUse says that another process uses the data directory.
	ErrInUse = errors.New("in use")
	// ErrDamaged says that raft/id is unreadable, or that raft/id or its log is missing.
	ErrDamaged = errors.New("damaged")
	// ErrBootstrapped says that the peers know this member although it has no log.
	ErrBootstrapped = errors.New("member ID has already been bootstrapped")
	// ErrUnverified says that it cannot be decided yet whether this member ran before, because the
	// peer's cluster has no leader.
	ErrUnverified = errors.New("membership cannot be verified yet")
	// ErrOtherCluster says that a member of the initial cluster already belongs to another one.
	ErrOtherCluster = errors.New("belongs to another cluster")
	// ErrOtherMember says that the data directory belongs to another member of the same
	// cluster.
	ErrOtherMember = errors.New("the directory belongs to another member")
	// ErrNotMember says that no peer knows this member.
	ErrNotMember = errors.New("not a member of the cluster")
	// ErrRecovering says that a recovery of the data directory was interrupted.
	ErrRecovering = errors.New("a previous recovery was interrupted")
)

// InitialMember is one member of --initial-cluster.
type InitialMember struct {
	Name    string
	PeerURL string
}

// Mode says how a process finds its cluster.
type Mode int

const (
	// Static is etcd's way: Initial lists the members.
	Static Mode = iota
	// Server is Consul's way: the server joins others by gossip, and gets its cluster from them. Until
	// then it is idle.
	Server
	// Client is a client agent: it finds the servers by gossip, and stores nothing.
	Client
)

// Config configures a member. All fields are required unless their comment names a default.
type Config struct {
	Name    string
	DataDir string
	Network transport.Network
	// ListenPeer has each host:port to listen on for peers.
	ListenPeer []string
	// PeerURL is the address that peers use, ClientURLs are those that clients use.
	PeerURL    string
	ClientURLs []string
	// Initial are the members of a new static cluster, including this one. Default: only this
	// one.
	Initial []InitialMember
	// Discovery, if not nil, tells a new member what Initial would. Its Token is then that of the
	// service, too.
	Discovery Discovery
	// Existing says that the cluster exists and that this member has been added to it. The
	// member never creates a cluster then; it waits until the leader replicates to it.
	Existing bool
	// Token distinguishes clusters whose members have the same addresses. The command line's
	// default is [DefaultToken].
	Token string
	// HistoryEvents is the initial capacity of the event history in a new cluster. Default:
	// that of package kernel.
	HistoryEvents int
	// QuotaBytes is the initial quota of a cluster that has none yet. If it is 0, DefaultQuotaBytes is used, whose own
	// default is that of package kernel.
	QuotaBytes, DefaultQuotaBytes int64
	// Replica has the options of the replica. Only the fields for times and sizes, and Warnings, are used.
	Replica replica.Config
	// BootstrapTimeout limits how long a new member waits for peers that do
	// not know yet whether it ran before. Default: DefaultBootstrapTimeout.
	BootstrapTimeout time.Duration
	// Mode says how the process finds its cluster. The fields below have no effect on Start, only on
	// StartAgent.
	Mode Mode
	// Datacenter is a name that nodes compare before they join each other. Default: DefaultDatacenter.
	Datacenter string
	// Bootstrap makes a new server a cluster of one. With BootstrapExpect, that many servers create a cluster together.
	Bootstrap       bool
	BootstrapExpect int
	// DeadServerAfter is how long a member may not answer before the leader removes it. 0: it stays.
	DeadServerAfter time.Duration
	// Join are peer addresses of other nodes, "host:port". A node without a cluster does not start if
	// it reaches none of them. With RetryJoin it starts anyway. It returns to both lists whenever it has lost its cluster.
	Join, RetryJoin []string
	// JoinCredential is presented to the members at those addresses if their cluster requires authentication.
	JoinCredential Credential
	// LookupHost resolves the host of an address to join. If it is nil, Network does.
	LookupHost func(ctx context.Context, host string) ([]string, error)
	// StartGossip starts the gossip. If it is nil, there is none, and this node cannot join others.
	StartGossip func(GossipConfig) (Gossip, error)
	// Build is the version of the program, for the other nodes.
	Build string
	// Fatal and Log are as in replica.Config.
	Fatal func(error)
	Log   *logs.Logger
}

// Discovery is a service where the members of a new cluster find each other. The errors say what to do.
type Discovery interface {
	// Registered reports whether a member with this id has registered.
	Registered(ctx context.Context, id uint64) (bool, error)
	// Join registers this member, waits until all members have registered, and returns them.
	Join(ctx context.Context, id uint64) ([]InitialMember, error)
}

// apiVersion is the cluster version: the version of etcd's API that all members support.
const apiVersion = "3.4.0"

// DefaultDatacenter is the default of Config.Datacenter, as in Consul.
const DefaultDatacenter = "dc1"

// DefaultBootstrapTimeout is the default of Config.BootstrapTimeout.
const DefaultBootstrapTimeout = 10 * time.Second

// queryTimeout limits one request to a peer at the start.
const queryTimeout = 2 * time.Second

// memberID returns the id of a member of a static cluster. All members compute the same ids
// from the same flags.
func memberID(peerURL, token string) uint64 {
	sum := sha1.Sum([]byte(peerURL + "\n" + token)) //nolint:gosec // see above
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// clusterID returns the id of the cluster with these members.
func clusterID(ids []uint64) uint64 {
	ids = slices.Clone(ids)
	slices.Sort(ids)
	var b []byte
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	sum := sha1.Sum(b) //nolint:gosec // see above
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

// hostPort returns the address in a URL.
func hostPort(raw string) (string, error) {
	u, err := url.Parse(raw)
	if err != nil || u.Host == "" || u.Port() == "" {
		return "", fmt.Errorf("peer URL: %q: missing host or port; use the form http://host:2380", raw)
	}
	return u.Host, nil
}

// peerURLOf is the inverse of hostPort. It escapes the zone of an IPv6 address.
func peerURLOf(addr string) string { return (&url.URL{Scheme: "http", Host: addr}).String() }

// hasPeerURL reports whether a member is at a URL. The scheme does not matter: a member that was added with https
// is the same.
func hasPeerURL(m *kernel.Member, url string) bool {
	wanted, err := hostPort(url)
	return err == nil && slices.ContainsFunc(m.PeerURLs, func(u string) bool {
		addr, err := hostPort(u)
		return err == nil && addr == wanted
	})
}

// joinList returns all configured addresses to join.
func (c *Config) joinList() []string { return slices.Concat(c.Join, c.RetryJoin) }

func (c *Config) datacenter() string { return cmp.Or(c.Datacenter, DefaultDatacenter) }

// peerAddr returns the address at which others reach this node.
func (c *Config) peerAddr() string {
	addr, _ := hostPort(c.PeerURL) // checked at the start
	return addr
}

// anonymous returns an RPC client that does not claim to belong to a cluster.
func (c *Config) anonymous() peer.Client {
	return peer.Client{Network: c.Network, Identity: transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel}}
}
