package limits

import (
	"fmt"
	"math"

	"holdfast/httpd"
)

// Process holds the resource limits of a process.
type Process struct {
	Files  uint64 // maximum number of open files
	Memory uint64 // maximum memory in bytes
}

// unknown represents a limit that is not set or cannot be read.
const unknown = math.MaxUint64

// Limits holds the resource limits for clients and peers.
type Limits struct {
	ClientConns int    // connections to the client port
	PeerConns   int    // connections to the peer port
	BodyBytes   uint64 // memory for large requests and responses, in bytes
	// RestoreBytes is the maximum size of a restored state, in bytes. Zero means no limit.
	RestoreBytes uint64
}

const (
	// ownFiles is the number of descriptors reserved for the log, snapshots, listeners and outgoing peer connections. A
	// member uses about 20, plus 60 for 15 peers.
	ownFiles = 192
	// peerFiles is the number of descriptors reserved for incoming peer connections.
	peerFiles = 576
	// If descriptors are scarce, clients, peers and the member itself each get 1/minFraction of them.
	minFraction = 4
	// connMemory is the memory budget of a connection with a small request. All connections together may use
	// 1/connMemoryFraction of the memory.
	connMemory         = 64 << 10
	connMemoryFraction = 4
	// Large requests and responses may use 1/bodyMemoryFraction of the memory. Uncollected garbage can double that
	// amount.
	bodyMemoryFraction = 8
	// A restored state may use 1/restoreMemoryFraction of the memory, because the old state is still held and decoded
	// nodes are larger than their encoding.
	restoreMemoryFraction = 4
	// FewClients is the connection limit below which [Limits.Warning] returns a warning.
	FewClients = 1000
)

// For computes the client and peer limits for a process with the given resource limits.
func For(p Process) Limits {
	// Reserve descriptors for the member itself, its peers and the operations port. Clients get the rest, as far as
	// the memory allows.
	minShare := p.Files / minFraction
	peers := min(peerFiles, minShare)
	reservedFiles := min(ownFiles, minShare) + peers + httpd.MaxOpsConns
	clients := min(httpd.DefaultMaxConns, p.Memory/connMemoryFraction/connMemory)
	if p.Files > reservedFiles {
		clients = min(clients, p.Files-reservedFiles)
	} else {
		clients = min(clients, minShare)
	}
	l := Limits{
		ClientConns: int(max(clients, 1)),
		PeerConns:   int(max(peers, 1)),
		BodyBytes:   max(min(httpd.DefaultMaxClientMemory, p.Memory/bodyMemoryFraction), 2*httpd.DefaultMaxBodyBytes),
	}
	if p.Memory != unknown {
		l.RestoreBytes = p.Memory / restoreMemoryFraction
	}
	return l
}

// MemoryForBodies returns the memory that a process should have to use the given number of bytes for
// [Limits.BodyBytes].
func MemoryForBodies(bytes uint64) uint64 { return bytes * bodyMemoryFraction }

// Warning returns a warning if the client connection limit is below FewClients, and "" otherwise.
func (l Limits) Warning(p Process) string {
	if l.ClientConns >= FewClients {
		return ""
	}
	text := fmt.Sprintf("limits: client connections are limited to %d:", l.ClientConns)
	if p.Files != unknown {
		text += fmt.Sprintf(" the open file limit is %d (ulimit -n);", p.Files)
	}
	if p.Memory != unknown {
		text += fmt.Sprintf(" the cgroup or ulimit memory limit is %d MiB;", p.Memory>>20)
	}
	return text + " additional clients receive status 503 unless the limit is raised"
}
