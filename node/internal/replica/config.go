package replica

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/declared"
	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/watch"
	"holdfast/node/load"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/peer"
	"holdfast/wal"
)

// Default values for [Options].
const (
	// DefaultElectionTimeout is how long a follower waits without leader contact before it campaigns.
	DefaultElectionTimeout = timing.DefaultElectionTimeout
	// DefaultHeartbeatInterval is the average interval between messages from an idle leader to a follower.
	DefaultHeartbeatInterval = 100 * time.Millisecond
	// DefaultTick is how often a leader expires keys.
	DefaultTick = 500 * time.Millisecond
	// DefaultSnapshotBytes is the log growth that triggers a snapshot. The threshold increases if the state is
	// larger; see snapshotter.threshold.
	DefaultSnapshotBytes = 64 << 20
	// DefaultTrailingBytes is how much of the log is retained before the newest snapshot, so that a follower can catch
	// up after a brief outage without a snapshot.
	DefaultTrailingBytes = 32 << 20
	// DefaultSnapshotEntries is the number of log entries that triggers a snapshot, as with etcd's --snapshot-count.
	// It is raised for a large state, and so is a configured value.
	DefaultSnapshotEntries = 100_000
	// DefaultSnapshotCheck is how often the snapshot thresholds are checked.
	DefaultSnapshotCheck = time.Second
)

// Options is the part of a [Config] that the layers above package cluster choose. All fields have defaults. Package node
// sets ListLocation, Backup and Meter itself, and adds its own warnings to Warnings.
type Options struct {
	// ElectionTimeout, HeartbeatInterval and Tick default to the constants above. The interval must be at most a fifth
	// of the timeout. ElectionTimeout is a minimum, which grows while the disk, the CPU or the network is slow.
	ElectionTimeout, HeartbeatInterval, Tick time.Duration
	// SnapshotBytes, TrailingBytes, SnapshotEntries and SnapshotCheck default to the constants above.
	SnapshotBytes, TrailingBytes uint64
	SnapshotEntries              uint64
	SnapshotCheck                time.Duration
	// SegmentBytes is the size of a log segment. Zero selects the default of package wal. A small BufferBytes reduces it.
	SegmentBytes int
	// BufferBytes is the memory for the log's cache, for replication, and for events that wait for watches. Zero selects
	// the largest useful amount, 96 MiB.
	BufferBytes uint64
	// WatchBytes is the memory for v3 watches. Zero selects 128 MiB.
	WatchBytes uint64

	// ListLocation lists this member's location for scheduled snapshots. Default: an empty listing.
	ListLocation func(context.Context, ListingQuery) (Listing, error)
	// Backup returns [health.Report.Backup] on the leader. It is called from many goroutines. Default: none.
	Backup func() *health.Backup
	// Warnings returns the problems of this node that need an operator's attention, such as a certificate that expires
	// soon. Any warning makes the cluster degraded. It is called from many goroutines. Default: none.
	Warnings func() []string
	// Certificate returns the certificate of this node that expires first. It is called from many goroutines. Default: none.
	Certificate func() health.Certificate
	// OnResize is called after every change of the state, with the size of the store or, if that is larger, of the data that a
	// restore has staged. It must return quickly, and must not call the replica. Default: none.
	OnResize func(size int64)
	// Meter holds the load that this member reports to the others. Default: an empty meter.
	Meter *load.Meter
	// Observer is notified of this member's activity. Default: none.
	Observer Observer
}

// Config configures a replica. Package cluster sets all of it except for Options. Fields are required unless a default is
// documented.
type Config struct {
	Options

	// ID and ClusterID identify this member and its cluster. Name is used only for display.
	ID, ClusterID uint64
	Name          string
	// Dir is an existing directory for the log, the stable store and the snapshots.
	Dir string
	// Network is used to dial peers. Mux is this member's peer port, and carries its cluster identity. [Replica.Close]
	// closes Mux; if Open fails, the caller must close it.
	Network transport.Network
	Mux     *transport.Mux
	// Addr is the host:port that this member's flags advertise; see [members.Roster.Addr].
	Addr string
	// Voters is the initial configuration, which is written if the log is empty. If Voters is empty, a new member waits
	// for a leader to send it a configuration.
	Voters []members.Peer
	// Peers lists the addresses of other members, for use until the log contains a configuration.
	Peers []string

	// BaseBytes is the size of the store for which this member borrows no memory (see package sizing), or 0 for no limit.
	BaseBytes uint64

	// SaveLineage persists the cluster's lineage for use in the Mux identity after a restart. It is called when the
	// lineage is committed, before any later entry is applied. An error stops the member. Default: no-op.
	SaveLineage func(kernel.Lineage) error
	// HadLog lists the members that have had a log in this lineage, as last passed to SaveHadLog. If they return
	// without a log, they are excluded from elections and replication (see package guard). SaveHadLog is called when the
	// list changes, before any later entry is applied. Default: no-op.
	HadLog     []uint64
	SaveHadLog func([]uint64) error
	// Datacenter is reported in [ClusterInfo].
	Datacenter string
	// Setup is reported to the first leader; see [Replica.VoterSetups].
	Setup Setup
	// Users is the member's users file, or nil.
	Users *declared.File
	// ClearStandalone, if not nil, is called after each entry once the state is no longer [kernel.State.Standalone]. An
	// error stops the member.
	ClearStandalone func() error
	// OnOtherCluster is called with the address of a member of another cluster that has rejected a link. While there are
	// no other members, it is also called with the address in a [QueryClusterInfoFrom]. It must not block. Default: no-op.
	OnOtherCluster func(addr string)
	// Advertised returns the peer address that this member reports to other clusters as its own, or "" while that is
	// undecided. It may be called before [Open] returns. Default: always "".
	Advertised func() string
	// Fatal is called once on an unrecoverable error, such as a log failure or an unreadable entry, and should exit the
	// process or have the replica closed. It is also called once with ErrRemoved, after which a graceful shutdown is sufficient.
	Fatal func(error)
	// Log receives the log lines of raft and of this package. Default: discarded.
	Log *logs.Logger

	links *link.Manager // set by Open
}

const (
	// fullBufferBytes is the total size of the buffers when none is halved. The batcher's and the forwarding client's queues
	// are halved too, but are not included: the members that received the writes count them as client memory.
	fullBufferBytes = 16<<20 + // the log's cache, which shares its entries with the batcher's entries in flight
		8<<20 + // the log's two write buffers, each a quarter of a segment
		16<<20 + // the replication windows of two followers
		24<<20 + // the backlog and the event cache of the v2 watches
		32<<20 // the backlog of the v3 watches
	// maxBufferShift keeps the buffers useful, however little memory there is.
	maxBufferShift = 5
)

// bufferShift returns how many times each buffer is halved, so that all of them fit in BufferBytes.
func (o *Options) bufferShift() (shift uint) {
	for o.BufferBytes != 0 && shift < maxBufferShift && fullBufferBytes>>shift > o.BufferBytes {
		shift++
	}
	return shift
}

// segmentBytes returns the size of a log segment, which also determines the size of the log's write buffers.
func (o *Options) segmentBytes() int {
	return max(cmp.Or(o.SegmentBytes, wal.DefaultSegmentBytes)>>o.bufferShift(), 1)
}

// complete returns a copy of c with defaults in place of the unset fields, or an error if a required field is missing.
func (c Config) complete() (Config, error) {
	required := []struct {
		field   string
		missing bool
	}{
		{field: "ID", missing: c.ID == 0},
		{field: "Dir", missing: c.Dir == ""},
		{field: "Network", missing: c.Network == nil},
		{field: "Mux", missing: c.Mux == nil},
		{field: "Addr", missing: c.Addr == ""},
		{field: "Fatal", missing: c.Fatal == nil},
	}
	for _, r := range required {
		if r.missing {
			return c, fmt.Errorf("replica: config: %s is required", r.field)
		}
	}

	c.ElectionTimeout = positiveOr(c.ElectionTimeout, DefaultElectionTimeout)
	c.HeartbeatInterval = positiveOr(c.HeartbeatInterval, DefaultHeartbeatInterval)
	c.Tick = positiveOr(c.Tick, DefaultTick)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, DefaultSnapshotBytes)
	c.TrailingBytes = cmp.Or(c.TrailingBytes, DefaultTrailingBytes)
	c.SnapshotCheck = positiveOr(c.SnapshotCheck, DefaultSnapshotCheck)
	if c.Meter == nil {
		c.Meter = load.NewMeter()
	}
	if c.SaveLineage == nil {
		c.SaveLineage = func(kernel.Lineage) error { return nil }
	}
	if c.OnOtherCluster == nil {
		c.OnOtherCluster = func(string) {}
	}
	if c.Advertised == nil {
		c.Advertised = func() string { return "" }
	}
	if c.SaveHadLog == nil {
		c.SaveHadLog = func([]uint64) error { return nil }
	}
	return c, nil
}

// positiveOr returns d if it is positive, and fallback otherwise.
func positiveOr(d, fallback time.Duration) time.Duration {
	if d > 0 {
		return d
	}
	return fallback
}

// RequestTimeout returns how long a request may take: as in etcd, five seconds plus two election timeouts. It is a
// minimum; see [Replica.RequestTimeout].
func (o *Options) RequestTimeout() time.Duration {
	return timing.RequestTimeout(cmp.Or(o.ElectionTimeout, DefaultElectionTimeout))
}

// watchLimits returns the limits of the watch hubs.
func (c *Config) watchLimits() watch.Limits {
	return watch.Limits{V3Bytes: int(min(c.WatchBytes, math.MaxInt)), BufferShift: c.bufferShift()}
}

// peers returns the client for RPCs to other members.
func (c *Config) peers() peer.Client {
	return peer.Client{Network: c.Network, Identity: c.Mux.Identity(), Links: c.links}
}
