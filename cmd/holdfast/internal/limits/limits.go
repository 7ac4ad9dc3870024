package limits

import (
	"fmt"

	"holdfast/httpd"
	"holdfast/internal/sizing"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/health"
	"holdfast/wal"
)

// Limits holds a member's limits on memory, disk space and connections. Sizes are in bytes.
type Limits struct {
	// Heap is Go's soft memory limit. At Critical, the process is about to run out of memory.
	Heap, Critical uint64
	// Capacity is the largest quota that this member can hold, in the form in which it is published.
	Capacity kernel.Capacity
	// Buffers is the memory for the log's cache, for replication, and for events that wait for watches.
	Buffers uint64
	// Watches is the memory for v3 watches, without their streams. A v2 watch is part of its connection.
	Watches uint64
	// Clients is the memory for connections, streams, unfinished requests and unread responses, and Executing the memory
	// for the requests that are executing. Clients and the limits on connections and streams apply to a small store; see
	// [Limits.WithStore].
	Clients, Executing uint64
	// SnapshotLog is the growth of the log that triggers a snapshot, and TrailingLog the log that is kept before one.
	SnapshotLog, TrailingLog uint64
	// LogSegment is the size of a log file. Only whole files are deleted.
	LogSegment uint64

	ClientConns int // connections to the client port
	AgentConns  int // the same on a client agent, which also needs a connection to a member for each
	Streams     int // long-running v3 calls
	PeerConns   int // connections to the peer port

	clientFiles uint64 // the file descriptors for clients
}

const (
	// maxMemory replaces an unknown amount of memory, and keeps the arithmetic from overflowing.
	maxMemory = 4 * kernel.MaxQuotaBytes

	// ownFiles is the number of descriptors reserved for the log, snapshots, listeners and outgoing peer connections. A
	// member uses about 20, plus 60 for 15 peers.
	ownFiles = 192
	// peerFiles is the number of descriptors reserved for incoming peer connections.
	peerFiles = 576
	// FewClients is the connection limit below which [Limits.Warning] returns a warning.
	FewClients = 1000
)

// For divides the resources of a machine.
func For(m Machine) Limits {
	var l Limits

	memory := min(m.Memory, maxMemory)
	l.Heap = min(m.Heap, sizing.Heap(memory))
	l.Critical = min(l.Heap+l.Heap/20, memory-memory/16)

	part := sizing.Part(l.Heap)
	l.Capacity.Memory = validQuota(sizing.Base(l.Heap))
	l.Buffers = 2 * part
	l.Watches = 1 * part
	l.Executing = 1 * part

	// The disk has 40 parts. A snapshot of a full store and its histories takes 5 of them.
	part = m.Disk / 40
	l.Capacity.Disk = validQuota(4 * part)
	l.SnapshotLog = min(node.DefaultReplicaConfig().SnapshotBytes, 2*part)
	_ = 15 * part // two Raft snapshots, and a third that is being written or received
	_ = 10 * part // the log since the newest one: twice its size, or twice SnapshotLog if that is more
	l.TrailingLog = min(node.DefaultReplicaConfig().TrailingBytes, 1*part)
	l.LogSegment = min(wal.DefaultSegmentBytes, 1*part)
	_ = 10 * part // whatever leaves the above free (see node.DiskReserve), such as a backup and its successor
	_ = 3 * part  // the file system's own reserve

	// The member itself, its peers and its clients each get at least a quarter of the file descriptors.
	quarter := max(m.Files/4, 1)
	peers := min(peerFiles, quarter)
	reserved := min(ownFiles, quarter) + peers + httpd.MaxOpsConns
	l.clientFiles = max(m.Files-min(reserved, m.Files), quarter)
	l.PeerConns = int(peers)
	return l.WithStore(0)
}

// WithStore returns the limits that apply while the store has the given size in bytes. A large store leaves less for clients.
func (l Limits) WithStore(size int64) Limits {
	l.Clients = sizing.Clients(sizing.Base(l.Heap), uint64(size))

	// Unfinished requests and unread responses get one of the clients' parts, or more if a request needs that. They also use
	// what connections and streams leave.
	bodies := min(max(sizing.Part(l.Heap), httpd.MinBodyMemory(httpd.DefaultMaxBodyBytes)), l.Clients/2)
	connections := (l.Clients - bodies) * 5 / 8
	streams := (l.Clients - bodies) * 3 / 8
	l.Streams = int(max(streams/httpd.StreamBytes, 1))
	l.ClientConns = int(max(min(l.clientFiles, connections/httpd.ConnBytes), 1))
	l.AgentConns = int(max(min(l.clientFiles/2, connections/httpd.ConnBytes), 1))
	return l
}

func validQuota(bytes uint64) int64 {
	return int64(min(max(bytes, kernel.MinQuotaBytes), kernel.MaxQuotaBytes))
}

// Needed returns the memory and the size of the file system, in bytes, with which a member holds a store of the given
// size without being nearly full. Both are multiples of 128 MiB.
func Needed(size int64) (memory, disk uint64) {
	capacityWith := func(bytes uint64) kernel.Capacity {
		return For(Machine{Files: unknown, Memory: bytes, Heap: unknown, Disk: bytes}).Capacity.At(kernel.BuildFeatureLevel)
	}
	memory = sizing.Smallest(func(bytes uint64) bool { return !health.NearlyFull(size, capacityWith(bytes).Memory) })
	disk = sizing.Smallest(func(bytes uint64) bool { return !health.NearlyFull(size, capacityWith(bytes).Disk) })
	return memory, disk
}

// MemoryForClients returns the memory that a process should have to use the given number of bytes for [Limits.Clients].
func MemoryForClients(bytes uint64) uint64 { return bytes * 5 }

// Warning returns a warning if the client connection limit is below FewClients, and "" otherwise.
func (l Limits) Warning(m Machine) string {
	if l.ClientConns >= FewClients {
		return ""
	}
	text := fmt.Sprintf("limits: client connections are limited to %d:", l.ClientConns)
	if m.Files != unknown {
		text += fmt.Sprintf(" the open file limit is %d (ulimit -n);", m.Files)
	}
	if memory := min(m.Memory, m.Heap); memory != unknown {
		text += fmt.Sprintf(" the memory limit is %d MiB;", memory>>20)
	}
	return text + " additional clients receive status 503 unless the limit is raised"
}
