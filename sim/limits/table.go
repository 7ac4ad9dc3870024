package limits

import (
	"slices"
	"time"
)

// Reasons that sweeps need not reach a limit.
const (
	// The constant is a boundary between categories, not a capacity.
	kind = "divides numbers into kinds"
	// Only corrupt data or a misbehaving peer exceeds the limit. Unit tests and fuzzing cover it.
	format = "part of a format"
	// Exceeding the limit causes an error response, which unit tests cover.
	rejected = "a refusal that is tested without the simulator"
	// Simulated clusters are too small to reach the limit, or do not use the feature.
	absent = "nothing in a run does that"
	// The constant is not used in a comparison, so reaching it cannot be detected.
	uncompared = "the size of a buffer, of a group, or a time"
)

// fixed returns limits that are never randomized.
func fixed(folder, unreached string, constants ...string) []Limit {
	list := make([]Limit, len(constants))
	for i, c := range constants {
		list[i] = Limit{Package: folder, Const: c, Unreached: unreached}
	}
	return list
}

// All returns the store's limits, grouped by package.
func All() []Limit { return slices.Clone(all) }

var all = slices.Concat(ofServer, ofCredentials, ofReplica, ofKernel, ofV3, ofLog, ofTransport,
	fixed("httpd", kind, "stageCloseIdle", "stageRejectPartial", "watchDone"),
	fixed("httpd/etcdv2", kind, "paramTTL", "paramValue"),
	fixed("httpd", rejected, "MaxURIBytes", "MaxHeadBytes"),
	fixed("node", rejected, "minFreeBytes"),
	fixed("node", kind, "AnyUser"),
	fixed("node", absent, "MaxListedKeyBytes"),
	fixed("httpd", uncompared, "acceptPauseMax", "idleGraceTime", "uploadCheckInterval", "proxyRetryPause"),
	fixed("httpd", absent, "maxAuditedDenials", "maxAuditedDenialsPerHost", "maxAuditedFieldBytes"),
	fixed("httpd/etcdv2", rejected, "maxTokenTTL", "kernel.MaxValueBytes", "kernel.MaxTTLSeconds"),
	fixed("node/schedule", absent, "maxGrace", "minGrace", "maxRetryPause"),
	fixed("node/auth", rejected, "maxRunning"),
	fixed("node/auth", kind, "alphabet", "tokenIDChars"),
	fixed("node/bootstrap", rejected, "maxClusterName", "kernel.MaxNameBytes", "kernel.MaxMembers", "maxRetries", "maxRetrySecs"),
	fixed("kernel", kind, "OpSet", "OpCompareAndDelete", "accessFlagsEnd", "actionEnd", "nodeFlagsEnd", "eventFlagsEnd"),
	fixed("kernel", format, "blockHeaderBytes", "snapshotVersion", "maxBlockBytes", "entryVersion", "kindSession", "BuildFeatureLevel", "singleRecords", "keyFlagsEnd", "MaxValueBytes"),
	fixed("kernel", rejected, "MaxNameBytes", "MaxTTLSeconds", "MaxPathBytes", "MaxDepth", "parentBytes", "parentFactor", "MaxURLs", "MaxRestoreJobBytes", "MaxMembers", "MaxRemovedMembers", "MaxLabels",
		"MinHistoryEvents", "MaxHistoryEvents", "MaxSecrets", "MaxAccessBytes", "MaxBatchEntryBytes", "Second", "maxTime", "maxDeadline"),
	fixed("node/replica", uncompared, "maxOverlapDelay", "quickWrite"),
	fixed("node/health", uncompared, "cacheTTL", "lagThreshold"),
	fixed("node/health", kind, "QuotaWarnPercent"),
	fixed("node/watch", uncompared, "maxExpirySeconds"),
	fixed("node/logs", uncompared, "idleTimeout", "maxProblems", "maxLineBytes", "maxWhatBytes"),
	fixed("node/replica", format, "maxFrameBytes"),
	fixed("node/replica", kind, "smallBytes"),
	fixed("node/replica", absent, "takeOverTimeouts"),
	fixed("node/cluster", format, "maxIdentityBytes", "kernel.BuildFeatureLevel"),
	fixed("node/cluster", absent, "aloneTicks", "quietRejections", "maxNodeTextBytes", "maxContacts", "kernel.MaxMembers"),
	fixed("transport/peer", absent, "maxCalls"),
	fixed("transport/certs", absent, "renewBefore", "maxFileBytes"),
	fixed("node/health", absent, "warningTTL", "maxWarningBytes"),
	fixed("node/cluster", uncompared, "leaveTimeout", "aloneTimeout", "queryTimeout"),
	fixed("node/cluster", kind, "quietMoveAttempts"),
	fixed("kernel", uncompared, "indexStep", "maxIndexAge", "maxIndexClock"),
	fixed("node/backup", absent, "maxStepBytes"),
	fixed("kernel", rejected, "MinQuotaBytes", "MaxQuotaBytes"),
	fixed("kernel", uncompared, "historyDivisor"),
	fixed("node/replica", kind, "SlowThreshold"),
	fixed("httpd/etcdv2", absent, "kernel.MinQuotaBytes", "kernel.MaxQuotaBytes", "MaxUsageEntries"),
	fixed("node/archive", format, "version", "maxRatio"),
	fixed("node/keystore", rejected, "MaxValueBytes", "kernel.MaxSecrets", "maxKeys", "maxKeyFileBytes"),
	fixed("node/keystore", format, "headerBytes"),
	fixed("node/backup", format, "version", "chunkBytes", "shardBytes", "maxFileNameBytes", "MaxManifestBytes"),
	fixed("node/backup", rejected, "MaxIDBytes", "MaxTables", "maxAttempts"),
	fixed("node/backup", absent, "tableOverhead", "maxListBytes"),
	fixed("wal", format, "MaxEntryDataBytes", "frameHeaderBytes", "maxPrefixBytes", "maxFrameBytes", "MaxSegmentBytes", "segmentNameLen", "MaxSnapshotMetaBytes",
		"snapHeadBytes", "stableHeadBytes", "MaxStableKeys", "MaxStableKeyBytes", "MaxStableValueBytes"),
	fixed("transport", kind, "protoEnd", "acceptBackoffMax"),
	fixed("transport", absent, "maxRecordBytes", "maxWaitingBytes"),
	fixed("transport/raftrpc", absent, "MaxProgress"),
	fixed("transport/raftrpc", format, "maxConfigurationBytes", "minEntryBytes", "MaxSnapshotBytes", "maxNameBytes", "maxErrorBytes"),
	fixed("transport/raftrpc", uncompared, "suppressDivisor", "keepOpenDivisor", "acceptBackoffMax"),
)

// second is the unit for limits that are durations.
const second = int64(time.Second)

var ofServer = []Limit{
	{Package: "httpd", Const: "DefaultMaxConns", Low: 16, High: 40, Compared: []string{"addConn: p.limit"}},
	{Package: "httpd", Const: "DefaultMaxClientMemory", Type: "uint64", Large: true, Low: 3 << 20, High: 4 << 20, Compared: []string{"set: m.limit"}},
	{Package: "httpd", Const: "minTrackedBytes", OtherTypes: []string{"CopyResponse: int64", "longestIdle: uint64"}, Low: 64, High: 2 << 10},
	{Package: "httpd", Const: "MaxPooled", Low: 64, High: 4 << 10},
	{Package: "httpd/etcdv2", Const: "lengthBytes", Low: 64, High: 2 << 10},
	{Package: "httpd/etcdv2", Const: "maxBuffered", Low: 64, High: 4 << 10, Compared: []string{"flushIfLarge: w.limit"}},
	{Package: "httpd", Const: "ChunkBytes", Low: 64, High: 4 << 10, Unreached: uncompared},
	{Package: "httpd", Const: "MaxProxied", Low: 1, High: 8},
	{Package: "node", Const: "MaxSnapshots", Type: "uint64", Low: 1, High: 2},
	{Package: "httpd", Const: "maxPipelined", Low: 100, High: 2 << 10},
	{Package: "httpd", Const: "pipelineBuffer", Low: 16, High: 512},
	{Package: "httpd/proxy", Const: "maxIdle", Low: 1, High: 3},
	{Package: "httpd", Const: "DefaultHeadTimeout", Type: "time.Duration", Low: second, High: 8 * second, Unreached: uncompared},
	{Package: "httpd", Const: "DefaultBodyTimeout", Type: "time.Duration", Low: second, High: 8 * second, Unreached: uncompared},
	{Package: "httpd", Const: "DefaultIdleTimeout", Type: "time.Duration", Low: second / 4, High: 8 * second, Unreached: uncompared},
	{Package: "httpd", Const: "DefaultWriteTimeout", Type: "time.Duration", Low: 2 * second, High: 8 * second, Unreached: uncompared},
	// A slow member can need more than a second to send its full state, even to a fast client.
	{Package: "httpd", Const: "LargeResponseTimeout", Type: "time.Duration", Low: 4 * second, High: 16 * second, Unreached: uncompared},
	{Package: "httpd", Const: "StreamedResponseTimeout", Type: "time.Duration", Low: 4 * second, High: 16 * second, Unreached: uncompared},
	{Package: "httpd/proxy", Const: "idleTime", Type: "time.Duration", Low: second / 16, High: 4 * second, Unreached: uncompared},
}

// The password hashing cost affects only CPU time, so runs with users always use the minimum.
var ofCredentials = []Limit{
	{Package: "node/auth", Const: "memoryKiB", Type: "uint32", Low: 8, High: 64, Unreached: uncompared},
}

var ofReplica = []Limit{
	{Package: "node/replica", Const: "maxQueuedCommands", Low: 2, High: 64},
	{Package: "node/replica", Const: "maxQueuedBytes", Low: 4 << 10, High: 16 << 10},
	{Package: "node/replica", Const: "maxInflight", Low: 1, High: 4},
	{Package: "node/replica", Const: "maxBatchBytes", Low: 64, High: 4 << 10},
	{Package: "node/replica", Const: "minOverlapCommands", Low: 1, High: 8},
	{Package: "node/replica", Const: "kernel.MaxCommandsPerEntry", Low: 1, High: 8},
	{Package: "node/replica", Const: "rejectionsPerLock", Low: 1, High: 3, Unreached: uncompared},
	{Package: "node/replica", Const: "maxLeaderRequests", Low: 2, High: 32},
	{Package: "node/replica", Const: "maxUnsentBytes", Low: 256, High: 8 << 10},
	{Package: "node/watch", Const: "MaxWatchers", Low: 2, High: 8},
	{Package: "node/watch", Const: "MaxQueuedEvents", Low: 1, High: 8},
	{Package: "node/watch", Const: "maxHubQueue", Low: 1, High: 4},
	{Package: "node/watch", Const: "deliverGroup", Low: 1, High: 3},
	{Package: "node/replica", Const: "maxWaitingReads", Low: 1, High: 16},
	{Package: "node/watch", Const: "keptQueueEvents", Low: 1, High: 4},
	{Package: "node/watch", Const: "maxQueuedEventBytes", Type: "int64", Low: 1 << 10, High: 64 << 10},
	{Package: "node/watch", Const: "chunkBytes", Low: 64, High: 2 << 10},
	{Package: "node/watch", Const: "replayBytes", Low: 64, High: 2 << 10, Compared: []string{"readEvents: maxBytes"}},
	{Package: "node/replica", Const: "maxPeerConns", Low: 12, High: 24, Unreached: absent},
	{Package: "node/health", Const: "auditInterval", Type: "time.Duration", Low: second / 8, High: 8 * second, Unreached: uncompared},
	{Package: "node/replica", Const: "baseRequestTimeout", Type: "time.Duration", Low: second / 4, High: 2 * second, Unreached: uncompared},
	{Package: "node/replica", Const: "restoreIdleTimeout", Type: "time.Duration", Low: second / 4, High: 4 * second},
	{Package: "node/replica", Const: "maxLogFactor", Type: "uint64", Low: 1, High: 8},
}

var ofKernel = []Limit{
	{Package: "kernel", Const: "maxKeptCommands", Low: 1, High: 8},
	{Package: "kernel", Const: "snapshotBlockBytes", Low: 64, High: 4 << 10},
	{Package: "kernel", Const: "ChunkBytes", Low: 256, High: 8 << 10},
	{Package: "kernel", Const: "MaxExpirePerCommand", Low: 1, High: 4},
	{Package: "kernel", Const: "MinHistoryBytes", Type: "int64", Low: 24 << 10, High: 64 << 10},
	{Package: "kernel", Const: "sampledFirst", Low: 1, High: 16},
}

var ofV3 = slices.Concat([]Limit{
	// A large divisor reduces the limit of the v3 history to kernel.MinHistoryBytes.
	{Package: "kernel", Const: "v3HistoryDivisor", Type: "int64", Low: 1 << 20, High: 1 << 20, Unreached: uncompared},
	{Package: "kernel", Const: "MaxLogins", Low: 1, High: 4, Unreached: "few runs have logins"},
	{Package: "kernel/mvcc", Const: "graceBytes", Type: "int64", Low: 1, High: 4 << 10},
	{Package: "node/watchv3", Const: "responseBytes", Type: "int64", Low: 1, High: 2 << 10},
	{Package: "httpd/etcdv3", Const: "pieceBytes", OtherTypes: []string{"serveJSON: int64"}, Low: 64, High: 2 << 10},
},
	fixed("kernel", uncompared, "DefaultQuotaBytes"),
	fixed("kernel", format, "MaxCommandBytes", "maxRevision"),
	fixed("kernel/mvcc", kind, "FieldKey", "FieldVersion", "FieldValue", "FieldLease", "Equal", "NotEqual"),
	fixed("kernel/mvcc", rejected, "MaxTxnDepth", "DefaultTxnOps"),
	fixed("kernel/lease", rejected, "MinTTL", "MaxTTL", "maxSeconds"),
	fixed("node/watchv3", rejected, "MaxWatches", "ownerFactor"),
	fixed("httpd", kind, "http2Start", "frameHeaders", "frameHeaderBytes", "messagePrefixBytes"),
	fixed("httpd/etcdv3", uncompared, "maxDecodes", "decodeSlotBytes"),
	fixed("httpd", rejected, "callBytes"),
	fixed("httpd/etcdv3", uncompared, "responseBytes"),
	fixed("httpd/etcdv3", kind, "serverStream", "largeRequestBytes"),
	fixed("node/replica", absent, "kernel.MaxMembers"),
	fixed("node/archive", format, "TrailerBlockBytes"),
	fixed("httpd/etcdv3", uncompared, "leaderlessTimeouts", "kernel.MaxRenewals"),
)

var ofLog = []Limit{
	{Package: "wal", Const: "readAheadBytes", Type: "int64", Low: 64, High: 4 << 10},
	{Package: "wal", Const: "maxReservedBytes", Low: 64, High: 4 << 10},
	{Package: "wal", Const: "scratchBytes", Low: 64, High: 4 << 10},
	{Package: "wal", Const: "minPreallocatedBytes", Type: "int64", Low: 64, High: 4 << 10},
	{Package: "wal", Const: "maxPreallocatedBytes", Type: "int64", Low: 4 << 10, High: 64 << 10},
	{Package: "wal", Const: "DefaultCacheBytes", Low: 1, High: 16 << 10, Compared: []string{"add: c.max"}},
}

var ofTransport = []Limit{
	{Package: "transport", Const: "MaxPending", Low: 2, High: 8},
	{Package: "transport", Const: "AcceptQueue", Low: 2, High: 8, Unreached: uncompared},
	{Package: "transport/raftrpc", Const: "appendSoftBytes", Low: 64, High: 4 << 10},
	{Package: "transport/raftrpc", Const: "maxEntries", OtherTypes: []string{"entries: uint64"}, Low: 1, High: 8},
	{Package: "transport/raftrpc", Const: "chunkBytes", OtherTypes: []string{"sendBody: int64", "nextChunk: int64"}, Low: 64, High: 4 << 10},
	{Package: "transport/raftrpc", Const: "firstReadBytes", Low: 16, High: 4 << 10},
	{Package: "transport/raftrpc", Const: "maxInboundBytes", Type: "int64", Low: 64 << 10, High: 256 << 10, Unreached: absent},
	{Package: "transport/raftrpc", Const: "maxPooledBufferBytes", Low: 64, High: 4 << 10},
	{Package: "transport/raftrpc", Const: "maxInboundConns", Low: 20, High: 32, Unreached: absent},
	{Package: "transport/raftrpc", Const: "maxIdleConns", Low: 1, High: 4},
	{Package: "transport/raftrpc", Const: "maxTrackedPeers", Low: 1, High: 3},
}
