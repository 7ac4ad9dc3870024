package raftrpc

import "time"

// Limits on the memory, connections and time that a faulty or malicious peer can consume.
const (
	// MaxFrameBytes is the maximum payload size of a frame.
	MaxFrameBytes = 32 << 20
	// MaxReplicatedEntryBytes is the maximum size of a raft entry's data and extensions. Proposals must stay below it,
	// because the leader could append a larger entry but never replicate it.
	MaxReplicatedEntryBytes = MaxFrameBytes - 64<<10
	// MaxSnapshotBytes is the largest snapshot that can be installed.
	MaxSnapshotBytes = 16 << 30

	// appendSoftBytes is the size at which no more entries are added to an AppendEntries. raft limits only the entry
	// count, and entry sizes vary widely, so one request could otherwise occupy its connection for seconds. The first
	// entry is always sent.
	appendSoftBytes = 4 << 20
	// catchUpBytes is the size up to which committed entries are added to an AppendEntries for a lagging peer.
	catchUpBytes = 1 << 20
	// maxEntries is the maximum number of entries in one request. It matches raft's limit for MaxAppendEntries.
	maxEntries = 1024
	// maxNameBytes is the maximum length of a server ID or address.
	maxNameBytes = 512
	// maxPeersBytes is the maximum size of the deprecated Peers field, which is empty in practice.
	maxPeersBytes = 4 << 10
	// maxConfigurationBytes is the maximum size of an encoded raft configuration.
	maxConfigurationBytes = 256 << 10
	// maxSmallBytes is the maximum size of a payload without entries or snapshot data.
	maxSmallBytes = 8 << 10
	// maxErrorBytes is the length to which error text is truncated before it is sent.
	maxErrorBytes = 1 << 10
	// chunkBytes is the size of every snapshot chunk but the last. Together with InstallProgressTimeout, it sets the
	// minimum transfer rate.
	chunkBytes = 256 << 10
	// firstReadBytes is the initial buffer size for a frame. The buffer doubles as data arrives, so a header that
	// declares a large length costs little memory.
	firstReadBytes = 256 << 10
	// maxInboundBytes is the maximum total size of the inbound request payloads in memory.
	maxInboundBytes = 256 << 20
	// maxPooledBufferBytes is the largest outbound buffer that is kept for reuse.
	maxPooledBufferBytes = 1 << 20

	// maxInboundConns is the maximum number of inbound connections. Additional connections are closed immediately. A
	// healthy peer uses three.
	maxInboundConns = 128
	// maxIdleConns is the maximum number of idle outbound connections.
	maxIdleConns = 64
	// maxTrackedPeers is the maximum number of peers for which statistics, last contact and responsiveness are tracked.
	maxTrackedPeers = 256
	// MaxProgress is the maximum number of followers whose Progress is tracked. A cluster must have fewer members, or
	// the leader could reject a safe membership change as unsafe.
	MaxProgress = 256

	// responseTimeout bounds writing a response.
	responseTimeout = 10 * time.Second
	// dialTimeout bounds dialing, including the TLS handshake. A dial can outlive the RPC that started it.
	dialTimeout = 5 * time.Second
	// voteIdleTimeouts is how long an idle vote connection is kept, in units of Config.VoteTimeout. It covers the next
	// election round. An older connection may be dead, and a lost vote can cost an election.
	voteIdleTimeouts = 2
	// maxRaftWait is the longest time that an RPC waits for raft to receive it.
	maxRaftWait = time.Minute
	// bytesPerSecond is the minimum network throughput that the timeouts allow for.
	bytesPerSecond = 1 << 20
	// acceptBackoffMin and acceptBackoffMax bound the backoff after a failed Accept.
	acceptBackoffMin = 5 * time.Millisecond
	acceptBackoffMax = time.Second
)
