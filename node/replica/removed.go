package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/transport/peer"
)

// ErrRemoved means that this member was removed from its cluster.
var ErrRemoved = errors.New("the member has been permanently removed from the cluster")

// errStoppedByRemoval is returned for requests to a member that has detected its own removal.
var errStoppedByRemoval = fmt.Errorf("%w (%w)", ErrStopped, ErrRemoved)

// leaderlessTicks is the number of changeQueue.run ticks between removal checks while there is no leader. The first
// check happens after two ticks, or one election timeout.
const leaderlessTicks = 8

// removalDetector detects that this member was removed, and serves removal queries from other members.
type removalDetector struct {
	cfg       *Config
	roster    *members.Roster
	addresses *members.AddressBook
	gate      *servingGate
}

// stopIfRemoved stops this member if it has been removed. The leader stops replicating to a removed member, so the
// member queries its peers if it is missing from the table or the configuration, or has been without a leader for some
// time. It must not stop until its removal from the configuration is committed, because its vote may be needed.
func (d *removalDetector) stopIfRemoved(ctx context.Context, leaderless int) bool {
	table, _ := d.roster.Table()
	servers := d.roster.Servers()
	isSelf := func(s Server) bool { return s.ID == d.cfg.ID }
	addrs := d.addresses.Others()
	if len(table) == 0 && d.gate.catchUpTo.Load().Index <= 1 { // this member is new
		if len(servers) > 0 {
			return false // the cluster is still bootstrapping
		}
		addrs = d.cfg.Peers // a joining member can be removed before it receives any entry
	}
	missing := len(table) > 0 && !slices.ContainsFunc(table, func(m kernel.Member) bool { return m.ID == d.cfg.ID }) ||
		len(servers) > 0 && !slices.ContainsFunc(servers, isSelf)
	if !missing && leaderless%leaderlessTicks != 2 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, d.roster.ElectionTimeout())
	defer cancel()
	for _, addr := range addrs {
		if removed, err := QueryRemoval(ctx, d.cfg.peers(), addr, d.cfg.ID); err == nil && removed == Removed {
			d.gate.serving.Store(false)
			close(d.gate.state.removed)
			// Bypass Replica.fatal, so that a failure during the graceful shutdown is still reported.
			d.cfg.Fatal(fmt.Errorf("member %x: %w", d.cfg.ID, ErrRemoved))
			return true
		}
	}
	return false
}

// Removal is the progress of a member's removal. The values are part of the peer protocol.
type Removal byte

const (
	// NotRemoved means that the member has not been removed, or that the ID never belonged to a member.
	NotRemoved Removal = 0
	// Leaving means that the member was removed from the table, but may still be in the raft configuration.
	Leaving Removal = 1
	// Removed means that the member is in neither the table nor the raft configuration.
	Removed Removal = 2
)

var removalMethod = peer.Method[uint64, Removal]{Service: members.Service, Name: "removal", Access: peer.Servers}

// QueryRemoval queries the member at addr for the removal status of the given member ID.
func QueryRemoval(ctx context.Context, client peer.Client, addr string, id uint64) (Removal, error) {
	return removalMethod.Call(ctx, client, addr, id)
}

func (d *removalDetector) serveRemoval(_ context.Context, _ peer.Caller, id uint64) (Removal, error) {
	return d.removalOf(id), nil
}

// removalOf returns the progress of a member's removal in the applied state.
func (d *removalDetector) removalOf(id uint64) Removal {
	if !d.roster.Applied().MemberRemoved(id) {
		return NotRemoved
	}
	if current, err := d.roster.Committed(); err == nil && current.Find(id) < 0 {
		return Removed
	}
	return Leaving
}

// isRemoved reports whether a member's removal is complete. The leader stops replicating to a member that it removes,
// so this member must query its peers about itself.
func (d *removalDetector) isRemoved(ctx context.Context, id uint64) bool {
	if id != d.cfg.ID {
		return d.removalOf(id) == Removed
	}
	ctx, cancel := context.WithTimeout(ctx, d.roster.ElectionTimeout())
	defer cancel()
	for reply := range removalMethod.CallAll(ctx, d.cfg.peers(), d.addresses.Others(), id) {
		if reply.Err == nil && reply.Value == Removed {
			return true
		}
	}
	return false
}
