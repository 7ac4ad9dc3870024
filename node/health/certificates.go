package health

import (
	"time"

	"holdfast/node/internal/members"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

// Certificate describes the TLS certificate or CA of a node that expires first. It is zero for a node without TLS.
type Certificate struct {
	// Name is the common name.
	Name    string    `json:"name"`
	Expires time.Time `json:"expires"`
}

var certificateMethod = peer.Method[struct{}, Certificate]{Service: members.Service, Name: "certificate"}

// Certificates returns the certificates of this member and of the others that respond within an election timeout, by member
// ID. It needs no leader.
func (c *Checker) Certificates() map[uint64]Certificate {
	ctx, cancel := latency.WithTimeout(c.ctx, c.roster.ElectionTimeout())
	defer cancel()
	var ids []uint64
	var addrs []string
	for _, server := range c.roster.Servers() {
		if server.ID != c.roster.Self.ID {
			ids = append(ids, server.ID)
			addrs = append(addrs, server.Addr)
		}
	}
	byMember := map[uint64]Certificate{c.roster.Self.ID: c.local.Certificate()}
	for reply := range certificateMethod.CallAll(ctx, c.roster.PeerClient(), addrs, struct{}{}) {
		if reply.Err == nil { // Report lists the unreachable members
			byMember[ids[reply.Index]] = reply.Value
		}
	}
	return byMember
}
