package note

import (
	"encoding/json"
	"fmt"
	"time"
)

// LeavePort is the port on which a node treats an incoming connection as SIGINT.
const LeavePort = 2

// OpsPort is the port at which a node serves /readyz.
const OpsPort = 4200

// NodeFlags are the flags of a server or client agent that finds its cluster by gossip.
type NodeFlags struct {
	Name string `json:"name"`
	IP   string `json:"ip"`
	// Advertise is the host in the peer URL: an IP address or a DNS name.
	Advertise string   `json:"advertise"`
	Client    bool     `json:"client,omitempty"`
	Bootstrap bool     `json:"bootstrap,omitempty"`
	Expect    int      `json:"expect,omitempty"`
	Join      []string `json:"join,omitempty"`
	RetryJoin []string `json:"retry_join,omitempty"`
	// DeadAfter is the value of --dead-server-after. Zero disables the removal of unreachable servers.
	DeadAfter time.Duration `json:"dead_after,omitempty"`
}

// Arg encodes the flags as a command-line argument for [ParseNodeFlags].
func (f *NodeFlags) Arg() string { return encode(f) }

// ParseNodeFlags is the inverse of Arg.
func ParseNodeFlags(arg string) (f NodeFlags, err error) {
	if err := json.Unmarshal([]byte(arg), &f); err != nil {
		return f, fmt.Errorf("flags: %q: %w", arg, err)
	}
	return f, nil
}
