package raftrpc

import "time"

// The limits of this package, in bytes unless the name says otherwise. Each limits the memory,
// connections or time that a peer can use up, whether by mistake or on purpose.
const (
	// MaxFrameBytes is the largest payload of one frame.
	MaxFrameBytes = 32 << 20
	// MaxReplicatedEntryBytes is the largest raft entry (data and extensions together) that can be
	// replicated. Proposals must stay below it: the leader could append a larger entry, but never
	// send it to a follower.
	MaxReplicatedEntryBytes = MaxFrameBytes - 64<<10
	// MaxSnapshotBytes is the largest snapshot that can be installed.
	MaxSnapshotBytes = 16 << 30

	// appendSoftBytes is the size at which no more entries are added to an AppendEntries. raft only
	// counts entries, and ours are batches of very different sizes: without this limit one request
	// could occupy its connection for seconds. The first entry is always sent, whatever its size.
	appendSoftBytes = 4 << 20
	// maxEntries is the largest number of entries in one request. It is raft's own limit for
	// MaxAppendEntries.
	maxEntries = 1024
	// maxNameBytes is the largest server ID or address.
	maxNameBytes = 512
	// maxPeersBytes is the largest deprecated list of peers. In practice these are empty.
	maxPeersBytes = 4 << 10
	// maxConfigurationBytes is the largest encoded raft configuration.
	maxConfigurationBytes = 256 << 10
	// maxSmallBytes is the largest payload that contains neither entries nor a snapshot.
	maxSmallBytes = 8 << 10
	// maxErrorBytes is the length to which an error's text is cut before it is sent.
	maxErrorBytes = 1 << 10
	// chunkBytes is the size of every chunk of a snapshot but the last. With InstallProgressTimeout
	// it determines the slowest sender that is accepted.
	chunkBytes = 256 << 10
	// firstReadBytes is the buffer size for a frame of which nothing has been received yet. The
	// buffer then doubles as bytes come in, so a header with a large length alone costs little
	// memory.
	firstReadBytes = 256 << 10
	// maxInboundBytes is the largest sum of request payloads in memory, over all inbound
	// connections.
	maxInboundBytes = 256 << 20
	// maxPooledBufferBytes is the largest outbound buffer that is kept for reuse.
	maxPooledBufferBytes = 1 << 20

	// maxInboundConns is the largest number of inbound connections. Further ones are closed at
	// once. A healthy peer uses three.
	maxInboundConns = 128
	// maxIdleConns is the largest number of idle outbound connections.
	maxIdleConns = 64
	// maxTrackedPeers is the largest number of peers about which this package keeps anything in
	// memory: statistics, the last contact, and who is unresponsive.
	maxTrackedPeers = 256
	// MaxProgress is the largest number of followers whose Progress is kept. A cluster must have fewer
	// members: a leader that forgets who answers takes a safe change of members for an unsafe one.
	MaxProgress = 256

	// responseTimeout limits the writing of an answer.
	responseTimeout = 10 * time.Second
	// dialTimeout limits the opening of a connection, within the timeout of the RPC.
	dialTimeout = 3 * time.Second
	// maxRaftWait is the longest time that an RPC waits for raft to receive it.
	maxRaftWait = time.Minute
	// bytesPerSecond is the slowest network for which timeouts leave enough time.
	bytesPerSecond = 1 << 20
	// acceptBackoffMin and acceptBackoffMax are the limits of the pause after a failed Accept,
	// unless the listener was closed.
	acceptBackoffMin = 5 * time.Millisecond
	acceptBackoffMax = time.Second
)
