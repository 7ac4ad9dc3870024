package guard

import (
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/logs"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/peer"
)

// Config describes the member that a guard protects.
type Config struct {
	// ID is the member's ID, and Addr returns its current peer address.
	ID   uint64
	Addr func() string
	// Network is used to dial peers. Mux is the member's peer port, and carries its cluster identity.
	Network transport.Network
	Mux     *transport.Mux
	// Links holds the links to the other members.
	Links *link.Manager
	// Peers lists the addresses of other members, for use until the log contains a configuration.
	Peers []string
	// RequestTimeout limits the exchange of committed positions at startup, and removal queries.
	RequestTimeout time.Duration
	Log            *logs.Logger
}

// peers returns the client for RPCs to other members.
func (c *Config) peers() peer.Client {
	return peer.Client{Network: c.Network, Identity: c.Mux.Identity(), Links: c.Links}
}

// Raft is the member's current raft instance.
type Raft interface {
	// Latest returns the servers of the latest configuration. started is false while raft is starting.
	Latest() (servers []raft.Server, started bool)
}
