package replica

import (
	"cmp"
	"fmt"
	"time"

	"holdfast/kernel"
	"holdfast/node/logs"
	"holdfast/node/members"
	"holdfast/transport"
	"holdfast/transport/peer"
)

// Defaults of [Config].
const (
	// DefaultElectionTimeout is how long a follower waits for its leader.
	DefaultElectionTimeout = 500 * time.Millisecond
	// DefaultHeartbeatInterval is the longest time between two messages of an idle leader to a follower.
	DefaultHeartbeatInterval = 100 * time.Millisecond
	// DefaultTick is how often a leader expires keys.
	DefaultTick = 500 * time.Millisecond
	// DefaultSnapshotBytes is how much log is written before the next snapshot. If the last
	// snapshot was larger than this, the limit grows with it: see snapshotDue.
	DefaultSnapshotBytes = 64 << 20
	// DefaultTrailingBytes is how many bytes of log older than the newest snapshot are kept, so
	// that a follower that was down for a moment does not need the snapshot.
	DefaultTrailingBytes = 32 << 20
	// DefaultSnapshotEntries is etcd's --snapshot-count. It grows after a large snapshot like
	// DefaultSnapshotBytes.
	DefaultSnapshotEntries = 100_000
	// DefaultSnapshotCheck is how often these two limits are checked.
	DefaultSnapshotCheck = time.Second
)

// Server is a server of the raft configuration.
type Server = members.Server

// Config configures a replica. A field is required unless its comment names a default.
type Config struct {
	// ID is this member's, ClusterID its cluster's. Name is only displayed.
	ID, ClusterID uint64
	Name          string
	// Dir is an existing directory for the log, the stable store and the snapshots.
	Dir string
	// Network connects to the peers. Mux is this member's peer port. Its identity says to which cluster the
	// member belongs. The caller closes it after the replica.
	Network transport.Network
	Mux     *transport.Mux
	// Addr is the host:port at which peers reach this member.
	Addr string
	// Voters is the first configuration. It is written if the log is empty. Without voters an empty member
	// waits until a leader sends it a configuration.
	Voters []Server
	// Peers are addresses of other members, for a member whose log names none yet.
	Peers []string

	// ElectionTimeout, HeartbeatInterval and Tick have the defaults above. The interval is at most a fifth of
	// the timeout.
	ElectionTimeout, HeartbeatInterval, Tick time.Duration
	// SnapshotBytes, TrailingBytes, SnapshotEntries and SnapshotCheck have
	// defaults above.
	SnapshotBytes, TrailingBytes uint64
	SnapshotEntries              uint64
	SnapshotCheck                time.Duration
	// SegmentBytes is the size of a log segment; default: the log's own.
	SegmentBytes int

	// SaveLineage stores the cluster's lineage for the identity of the Mux after the next start. It is called
	// when the lineage is committed, before any later entry is applied. An error stops the member. Default:
	// nothing is stored.
	SaveLineage func(kernel.Lineage) error
	// HadLog lists the members that have had a log of this lineage, as SaveHadLog stored them last. Without
	// a log they get no part in elections and in the log of others (see checkPeerLog). SaveHadLog is called
	// when there are others, before any later entry is applied. Default: nothing is stored.
	HadLog     []uint64
	SaveHadLog func([]uint64) error
	// Fatal is called once if this member must stop: its log failed, or it cannot read an entry. It should
	// end the process. Apart from that it is called once with ErrRemoved, after which an orderly stop will do.
	Fatal func(error)
	// Warnings returns the problems of this node that need an operator's attention, such as a certificate that expires
	// soon. Any warning makes the cluster degraded. It is called from many goroutines. Default: none.
	Warnings func() []string
	// Observer is told what this member does. Default: none.
	Observer Observer
	// Log receives the log lines of raft and of this package. Default: discarded.
	Log *logs.Logger
}

func (c Config) complete() (Config, error) {
	for _, missing := range []struct {
		field string
		is    bool
	}{
		{"ID", c.ID == 0}, {"Dir", c.Dir == ""}, {"Network", c.Network == nil},
		{"Mux", c.Mux == nil}, {"Addr", c.Addr == ""}, {"Fatal", c.Fatal == nil},
	} {
		if missing.is {
			return c, fmt.Errorf("replica: config: %s is required", missing.field)
		}
	}
	c.ElectionTimeout = cmp.Or(max(c.ElectionTimeout, 0), DefaultElectionTimeout)
	c.HeartbeatInterval = cmp.Or(max(c.HeartbeatInterval, 0), DefaultHeartbeatInterval)
	c.Tick = cmp.Or(max(c.Tick, 0), DefaultTick)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, DefaultSnapshotBytes)
	c.TrailingBytes = cmp.Or(c.TrailingBytes, DefaultTrailingBytes)
	c.SnapshotCheck = cmp.Or(max(c.SnapshotCheck, 0), DefaultSnapshotCheck)
	if c.SaveLineage == nil {
		c.SaveLineage = func(kernel.Lineage) error { return nil }
	}
	if c.SaveHadLog == nil {
		c.SaveHadLog = func([]uint64) error { return nil }
	}
	return c, nil
}

const baseRequestTimeout = 5 * time.Second

// RequestTimeout returns how long a request may take: as in etcd, five seconds plus two election timeouts.
func (c *Config) RequestTimeout() time.Duration {
	return baseRequestTimeout + 2*cmp.Or(c.ElectionTimeout, DefaultElectionTimeout)
}

// Limits of the batcher.
const (
	maxQueuedCommands = 65536
	maxQueuedBytes    = 64 << 20
	maxInflight       = 2 // entries
	// maxBatchBytes keeps an entry well below the size of one message.
	maxBatchBytes = 1 << 20

	// A batch of minOverlapCommands is sealed while another entry is inflight. The number was
	// measured with three members and 8, 16, 64 and 256 writing clients (docs/performance.md).
	// Smaller batches wait, but no longer than maxOverlapDelay.
	minOverlapCommands = 64
	maxOverlapDelay    = 5 * time.Millisecond
)

// keptSnapshots is how many snapshots stay on disk: the newest, and one in case that is damaged.
const keptSnapshots = 2

// keptHashes is how many history hashes a member remembers.
const keptHashes = 4096

// A batch with one more command fits into an entry. A negative difference would not compile.
const _ = uint(kernel.MaxBatchEntryBytes - maxBatchBytes - kernel.MaxCommandBytes)

// peers returns the client for RPCs to other members.
func (c *Config) peers() peer.Client {
	return peer.Client{Network: c.Network, Identity: c.Mux.Identity()}
}
