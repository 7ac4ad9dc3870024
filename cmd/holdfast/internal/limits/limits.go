package limits

import (
	"fmt"
	"math"

	"holdfast/httpd"
)

// Process has the limits of a process.
type Process struct {
	Files  uint64 // open files
	Memory uint64 // bytes
}

// unknown stands for no limit, or one that cannot be read.
const unknown = math.MaxUint64

// Limits are the limits for clients and peers.
type Limits struct {
	ClientConns int    // connections to the client port
	PeerConns   int    // connections to the peer port
	BodyBytes   uint64 // memory for large requests and responses, in bytes
	// RestoreBytes is the largest state that can be restored, in bytes. 0 stands for no limit.
	RestoreBytes uint64
}

const (
	// ownFiles is reserved for the log, snapshots, listeners and connections to other members:
	// 20 in a running member, and 60 more with 15 other members.
	ownFiles = 192
	// peerFiles is the sum of the limits on the connections of the peer port.
	peerFiles = 576
	// If there are too few descriptors for all, clients, peers and the member itself each get
	// one in minFraction of them.
	minFraction = 4
	// connMemory is the memory that a connection with a small request may use. All connections
	// together get one part in connMemoryFraction of the memory.
	connMemory         = 64 << 10
	connMemoryFraction = 4
	// Large requests and responses get one part in bodyMemoryFraction of the memory. As much
	// again is garbage that is not collected yet.
	bodyMemoryFraction = 8
	// A restore needs memory for the old state and the new one, and nodes take more of it than their
	// encoding.
	restoreMemoryFraction = 4
	// FewClients is the number of client connections below which Warning returns a warning.
	FewClients = 1000
)

// For returns the limits for clients and peers of a process.
func For(p Process) Limits {
	part := p.Files / minFraction
	peers := min(peerFiles, part)
	others := min(ownFiles, part) + peers + httpd.MaxOpsConns
	clients := min(httpd.DefaultMaxConns, p.Memory/connMemoryFraction/connMemory)
	if p.Files > others {
		clients = min(clients, p.Files-others)
	} else {
		clients = min(clients, part)
	}
	l := Limits{
		ClientConns: int(max(clients, 1)), PeerConns: int(max(peers, 1)),
		BodyBytes: max(min(httpd.DefaultMaxClientMemory, p.Memory/bodyMemoryFraction), 2*httpd.MaxBodyBytes),
	}
	if p.Memory != unknown {
		l.RestoreBytes = p.Memory / restoreMemoryFraction
	}
	return l
}

// Warning returns a message that says what to do if few clients can connect, or "".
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
