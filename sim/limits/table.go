package limits

import (
	"slices"
	"time"
)

// uncompared is why sweeps need not reach a limit whose constant is not used in a comparison: that cannot be detected.
const uncompared = "the size of a buffer, of a group, or a time"

// All returns the limits that runs vary, grouped by package. The caller must not modify the result.
func All() []Limit { return all }

var all = slices.Concat(ofServer, ofReplica, ofKernel, ofV3, ofLog, ofTransport)

// second is the unit for limits that are durations.
const second = int64(time.Second)

var ofServer = []Limit{
	{Package: "httpd", Const: "DefaultMaxConns", Low: 16, High: 40, Compared: []string{"addConn: p.limit"}},
	{
		Package:    "httpd",
		Const:      "DefaultMaxClientMemory",
		Type:       "uint64",
		Large:      true,
		Low:        3 << 20,
		High:       4 << 20,
		Compared:   []string{"set: m.room()"},
		OtherTypes: []string{"set: int64"},
	},
	{
		Package:    "httpd",
		Const:      "minTrackedBytes",
		OtherTypes: []string{"CopyResponse: int64", "isWidelyShared: uint64", "weighClients: int64"},
		Low:        64,
		High:       2 << 10,
	},
	{Package: "httpd", Const: "MaxPooled", Low: 64, High: 4 << 10, Unreached: uncompared},
	{Package: "httpd/etcdv2", Const: "lengthBytes", Low: 64, High: 2 << 10},
	{Package: "httpd/etcdv2", Const: "maxBuffered", Low: 64, High: 4 << 10, Compared: []string{"flushIfLarge: w.limit"}},
	{Package: "httpd/etcdv2", Const: "httpd.ChunkBytes", Low: 64, High: 4 << 10, Unreached: uncompared},
	{Package: "node", Const: "MaxSnapshots", Type: "uint64", Low: 1, High: 2},
	{Package: "httpd", Const: "maxPipelined", Low: 100, High: 2 << 10},
	{Package: "httpd", Const: "pipelineBuffer", Low: 16, High: 512, Unreached: uncompared},
	{Package: "httpd/agent", Const: "maxIdleConns", Low: 1, High: 3, Unreached: uncompared},
	{Package: "httpd", Const: "DefaultHeadTimeout", Type: "time.Duration", Low: second, High: 8 * second, Unreached: uncompared},
	{Package: "httpd", Const: "DefaultBodyTimeout", Type: "time.Duration", Low: second, High: 8 * second, Unreached: uncompared},
	{Package: "httpd", Const: "DefaultIdleTimeout", Type: "time.Duration", Low: second / 4, High: 8 * second, Unreached: uncompared},
	{Package: "httpd", Const: "DefaultWriteTimeout", Type: "time.Duration", Low: 2 * second, High: 8 * second, Unreached: uncompared},
	// A slow member can need more than a second to send its full state, even to a fast client.
	{Package: "httpd", Const: "StreamedResponseTimeout", Type: "time.Duration", Low: 4 * second, High: 16 * second, Unreached: uncompared},
	{Package: "httpd/agent", Const: "idleConnTimeout", Type: "time.Duration", Low: second / 16, High: 4 * second, Unreached: uncompared},
}

var ofReplica = []Limit{
	{Package: "node/internal/replica", Const: "maxQueuedCommands", Low: 2, High: 64},
	{Package: "node/internal/replica", Const: "maxQueuedBytes", Low: 4 << 10, High: 16 << 10},
	{Package: "node/internal/replica", Const: "maxInflight", Low: 1, High: 4},
	{Package: "node/internal/replica", Const: "maxBatchBytes", Low: 64, High: 4 << 10},
	{Package: "node/internal/replica", Const: "maxInflightBytes", Low: 64, High: 4 << 10},
	{Package: "node/internal/replica", Const: "maxReadRounds", Low: 1, High: 4},
	{Package: "node/internal/replica", Const: "kernel.MaxCommandsPerEntry", Low: 1, High: 8},
	{Package: "node/internal/forward", Const: "maxLeaderRequests", Type: "int64", Low: 2, High: 32},
	{Package: "node/internal/forward", Const: "maxUnsentBytes", Low: 256, High: 8 << 10},
	{Package: "node/internal/watch", Const: "MaxBacklogEvents", Low: 1, High: 8},
	{Package: "node/internal/watch", Const: "maxUnmatchedEvents", Low: 1, High: 4},
	{
		Package:   "node/internal/watch",
		Const:     "catchUpTimeout",
		Type:      "time.Duration",
		Low:       second / 1000,
		High:      second / 4,
		Unreached: "is compared only after MaxBacklogEvents has been reached",
	},
	{Package: "node/internal/replica", Const: "maxWaitingReads", Low: 1, High: 16},
	{Package: "node/internal/watch", Const: "maxCachedEvents", Low: 1, High: 4},
	// Few events are evicted before they are read. At the lowest value, each of them overflows the backlog.
	{Package: "node/internal/watch", Const: "maxBacklogBytes", Low: 128, High: 4 << 10},
	{Package: "node/internal/watch", Const: "chunkBytes", Low: 64, High: 2 << 10},
	{Package: "node/backup/schedule", Const: "basePause", Type: "time.Duration", Low: 3 * second, High: 12 * second, Unreached: uncompared},
	{Package: "node/backup/schedule", Const: "maxRetryPause", Type: "time.Duration", Low: 3 * second, High: 12 * second, Unreached: uncompared},
	{Package: "node/health", Const: "auditInterval", Type: "time.Duration", Low: second / 8, High: 8 * second, Unreached: uncompared},
	{Package: "node/internal/timing", Const: "baseRequestTimeout", Type: "time.Duration", Low: second / 4, High: 2 * second, Unreached: uncompared},
	{Package: "node/internal/replica", Const: "restoreIdleTimeout", Type: "time.Duration", Low: second / 4, High: 4 * second},
	{Package: "node/internal/replica", Const: "maxLogFactor", Type: "uint64", Low: 1, High: 8},
}

var ofKernel = []Limit{
	{Package: "kernel", Const: "snapshotBlockBytes", Low: 64, High: 4 << 10},
	{Package: "kernel", Const: "ChunkBytes", Low: 256, High: 8 << 10},
	{
		Package:    "kernel",
		Const:      "MaxExpirePerCommand",
		Low:        1,
		High:       4,
		Compared:   []string{"Expire: limit"},
		ComparedIn: "kernel/clustertime",
	},
	{Package: "kernel", Const: "MinHistoryBytes", Type: "int64", Low: 24 << 10, High: 64 << 10},
	{Package: "kernel", Const: "sampledFirst", Low: 1, High: 16},
}

var ofV3 = []Limit{
	// A large divisor reduces the reserve of the v3 history to its minimum.
	{Package: "kernel", Const: "v3HistoryDivisor", Type: "int64", Low: 1 << 20, High: 1 << 20, Unreached: uncompared},
	{Package: "kernel", Const: "minV3HistoryReserve", Type: "int64", Low: 256, High: 8 << 10, Unreached: uncompared},
	{Package: "kernel", Const: "DefaultRetention", Type: "clustertime.Time", Low: second / 8, High: 2 * second, Unreached: uncompared},
	{Package: "kernel", Const: "maxEntryScan", Low: 1, High: 16},
	{Package: "kernel/mvcc", Const: "spareKeys", Type: "int64", Low: 1, High: 4, Unreached: uncompared},
	{Package: "kernel/access", Const: "MaxLogins", Low: 1, High: 4, Unreached: "few runs have logins"},
	{Package: "kernel/mvcc", Const: "maxTrimBlocks", Low: 1, High: 4},
	{Package: "kernel/mvcc", Const: "maxBlockEvents", Low: 1, High: 16},
	{Package: "kernel/mvcc", Const: "maxBlockBytes", Type: "int64", Low: 64, High: 4 << 10},
	{Package: "node/internal/watch", Const: "maxV3BacklogBytes", Type: "int64", Low: 1, High: 4 << 10},
	{Package: "node/internal/watch", Const: "responseBytes", Type: "int64", Low: 1, High: 2 << 10},
	{Package: "httpd/etcdv3", Const: "pieceBytes", OtherTypes: []string{"serveJSON: int64"}, Low: 64, High: 2 << 10},
}

var ofLog = []Limit{
	{Package: "wal", Const: "readAheadBytes", Type: "int64", Low: 64, High: 4 << 10},
	{Package: "wal/durable", Const: "stepBytes", Type: "int64", Low: 2 << 10, High: 16 << 10},
	{Package: "wal", Const: "largeWriteBytes", Type: "int64", Low: 256, High: 4 << 10},
	{Package: "wal", Const: "scratchBytes", Low: 64, High: 4 << 10, Unreached: uncompared},
	{Package: "wal", Const: "minPreallocatedBytes", Type: "int64", Low: 64, High: 4 << 10},
	{Package: "wal", Const: "maxPreallocatedBytes", Type: "int64", Low: 4 << 10, High: 64 << 10},
	{Package: "wal", Const: "DefaultCacheBytes", Low: 1, High: 16 << 10, Compared: []string{"add: c.max"}},
}

var ofTransport = []Limit{
	{Package: "transport", Const: "MaxPending", Low: 2, High: 8},
	{Package: "transport", Const: "AcceptQueue", Low: 2, High: 8, Unreached: uncompared},
	{Package: "transport/raftrpc", Const: "appendSoftBytes", Low: 64, High: 4 << 10},
	{Package: "transport/raftrpc", Const: "windowBytes", Low: 2 << 10, High: 16 << 10},
	{Package: "transport/raftrpc", Const: "windowRequests", Low: 2, High: 8},
	{Package: "transport/raftrpc", Const: "maxEntries", OtherTypes: []string{"entries: uint64"}, Low: 1, High: 8},
	{
		Package:    "transport/raftrpc",
		Const:      "chunkBytes",
		OtherTypes: []string{"sendBody: int64", "takeChunk: int64"},
		Low:        512, // a transfer takes a round trip for each window of chunks
		High:       4 << 10,
	},
	{Package: "transport/link", Const: "firstReadBytes", Low: 16, High: 4 << 10},
	{Package: "transport/link", Const: "maxControlBytes", Low: 96, High: 1 << 10}, // a ping must fit
	{Package: "transport/link", Const: "maxSpareBytes", Low: 64, High: 4 << 10},
	{Package: "transport/raftrpc", Const: "maxPooledBufferBytes", Low: 64, High: 4 << 10},
	{Package: "transport/raftrpc", Const: "maxTrackedPeers", Low: 1, High: 3},
}
