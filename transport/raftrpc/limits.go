package raftrpc

import (
	"time"

	"holdfast/transport/link"
)

// Limits on the memory and time that a faulty or malicious peer can consume.
const (
	// MaxReplicatedEntryBytes is the maximum size of a raft entry's data and extensions. Proposals must stay below it,
	// because the leader could append a larger entry but never replicate it.
	MaxReplicatedEntryBytes = link.MaxPayloadBytes - 64<<10
	// MaxSnapshotBytes is the largest snapshot that can be installed.
	MaxSnapshotBytes = 16 << 30

	// appendSoftBytes is the size at which no more entries are added to an AppendEntries. raft limits only the entry
	// count, and entry sizes vary widely, so one request could otherwise occupy its link for seconds. The first
	// entry is always sent.
	appendSoftBytes = 1 << 20
	// windowBytes is the total size of the requests in flight to one follower at which no more are sent. It fills a
	// network of 1 Gbit/s with round trips of 60 ms.
	windowBytes = 8 << 20
	// windowRequests limits their number. The window also bounds the entries that a follower has not synced, so it must
	// outlast a slow sync even if each entry is sent by itself.
	windowRequests = 16 << 10
	// maxEntries is the maximum number of entries in one request. It matches raft's limit for MaxAppendEntries.
	maxEntries = 1024
	// maxNameBytes is the maximum length of a server ID or address.
	maxNameBytes = 512
	// maxPeersBytes is the maximum size of the deprecated Peers field, which is empty in practice.
	maxPeersBytes = 4 << 10
	// maxConfigurationBytes is the maximum size of an encoded raft configuration.
	maxConfigurationBytes = 256 << 10
	// chunkBytes is the size of every snapshot chunk but the last. Together with InstallProgressTimeout, it sets the
	// minimum transfer rate.
	chunkBytes = 256 << 10
	// chunkWindow is the number of snapshot chunks that can be in flight.
	chunkWindow = 16
	// maxPooledBufferBytes is the largest outbound buffer that is kept for reuse.
	maxPooledBufferBytes = 1 << 20

	// maxInboundEntries is the maximum number of entries in the ClassAppend requests that wait for raft or for a sync. It
	// allows for a window and its replacement. A request counts as at least minRequestEntries, which use about as much memory.
	maxInboundEntries = 512 << 10
	minRequestEntries = 16
	// maxInboundRequests is the maximum number of other requests that wait for raft or for a sync.
	maxInboundRequests = 256
	// maxTrackedPeers is the maximum number of peers for which statistics are tracked.
	maxTrackedPeers = 256
	// MaxProgress is the maximum number of followers whose Progress is tracked. A cluster must have fewer members, or
	// the leader could reject a safe membership change as unsafe.
	MaxProgress = 256

	// maxRaftWait is the longest time that an RPC waits for raft to receive it.
	maxRaftWait = time.Minute
	// minBytesPerSecond is the network throughput that the timeout of a request allows for. It can be this low because a
	// link that stops making progress is replaced much sooner.
	minBytesPerSecond = 32 << 10
	// restoreBytesPerSecond is the speed of a snapshot restore that the timeout of an install allows for.
	restoreBytesPerSecond = 1 << 20
	// resendInterval is the longest pause before a failed AppendEntries is sent again.
	resendInterval = 100 * time.Millisecond
)
