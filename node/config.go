package node

import (
	"context"
	"io"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel/mvcc"
	"holdfast/node/backup"
	"holdfast/node/backup/schedule"
	"holdfast/node/bootstrap"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"
	"holdfast/node/keystore"
)

// Config configures a node. Only the required fields of [ClusterConfig] must be set.
type Config struct {
	// Config identifies the node and determines how it finds its cluster. If Config.Fatal is nil, a fatal error closes
	// [Node.Done] instead.
	cluster.Config
	// Revision is the commit from which the program was built.
	Revision string
	// Secrets encrypts the stored secrets. The default uses the key file in DataDir.
	Secrets *keystore.Keystore
	// Backups are the locations that table backups may use. The zero value allows none.
	Backups backup.Locations
	// Schedule configures scheduled snapshots. An empty Location disables them.
	Schedule schedule.Config
	// Checks configures the checks that precede a bootstrap action, see [Node.Bootstrap].
	Checks bootstrap.Config
	// V3Limits limits the v3 requests that this node accepts. Zero fields select the defaults.
	V3Limits mvcc.Limits
	// LoginTimeout is how long a token from [Member.Login] stays valid after its last use on this member. The default
	// is DefaultLoginTimeout, and the maximum MaxLoginTimeout.
	LoginTimeout time.Duration
	// BcryptCost is the cost of the password hashes that this node creates; see [auth.NewChecker]. Zero selects the default.
	BcryptCost int
	// InitialRootPassword, if not empty, is root's password in a new cluster. If all initial members have it, authentication is
	// enabled before any of them serves a client. It never changes an existing or restored cluster. It is also the default of
	// Config.JoinCredential, but only on encrypted peer connections. A cluster from etcd may need more than
	// [auth.MaxPasswordBytes] for that, but a new cluster checks only that many.
	InitialRootPassword string
	// UsersFile, if not empty, is the path of a file that declares users and roles; see docs/guides/security.md. The members make the
	// store match the content that a majority of the voters have. A new or restored cluster enables authentication before it serves a
	// client. Root's password in the file replaces InitialRootPassword, which must be empty.
	UsersFile string
	// InitialData, if not nil, opens the archive from which a new cluster gets its keys, users and secrets. The first leader calls it
	// until it has restored the archive, and only then does the cluster serve clients. It never changes an existing or restored cluster.
	InitialData func(context.Context) (io.ReadSeekCloser, error)
	// MaxLearners, if not nil, is the number of learners at which [Member.AddMember] rejects another one.
	MaxLearners *int
}

// The parts of a [Config].
type (
	// ClusterConfig identifies a node and determines how it finds its cluster. Name, DataDir, ListenPeer and PeerURLs
	// are required. The default Network is TCP.
	ClusterConfig = cluster.Config
	// ReplicaConfig holds Raft's timeouts and sizes. Zero fields select the values of [DefaultReplicaConfig].
	ReplicaConfig = replica.Options
	// InitialMember is one member of a new static cluster.
	InitialMember = cluster.InitialMember
	// Credential is root's password or token, which a joining server presents to a member.
	Credential = cluster.Credential
	// Mode determines how a node finds its cluster.
	Mode = cluster.Mode
)

// Values of [Mode].
const (
	ModeStatic = cluster.Static // takes the member list from Config.Initial, as in etcd
	ModeServer = cluster.Server // finds a cluster through gossip, as in Consul, and is idle until it joins
	ModeClient = cluster.Client // runs a client agent, which finds servers through gossip and stores no data
)

const (
	// DefaultToken is the command line's default for Config.Token, as in etcd.
	DefaultToken = cluster.DefaultToken
	// DefaultDatacenter is the default of Config.Datacenter, as in Consul.
	DefaultDatacenter = cluster.DefaultDatacenter
)

// DefaultReplicaConfig returns the default timeouts and snapshot thresholds.
func DefaultReplicaConfig() ReplicaConfig {
	return ReplicaConfig{
		ElectionTimeout:   replica.DefaultElectionTimeout,
		HeartbeatInterval: replica.DefaultHeartbeatInterval,
		Tick:              replica.DefaultTick,
		SnapshotBytes:     replica.DefaultSnapshotBytes,
		TrailingBytes:     replica.DefaultTrailingBytes,
		SnapshotEntries:   replica.DefaultSnapshotEntries,
		SnapshotCheck:     replica.DefaultSnapshotCheck,
	}
}

// NewLogger returns a value for Config.Log that writes lines of text to w.
func NewLogger(w io.Writer) *logs.Logger { return logs.New(logs.Options{Output: w}) }

// MainPeerURL returns the one of a node's peer URLs to which its peers connect.
func MainPeerURL(urls []string) string { return members.MainURL(urls) }
