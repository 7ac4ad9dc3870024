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

// ErrRemoved says that this member was removed from its cluster.
var ErrRemoved = errors.New("the member has been permanently removed from the cluster")

// errStoppedByRemoval is the error for requests to a member that knows that it was removed.
var errStoppedByRemoval = fmt.Errorf("%w (%w)", ErrStopped, ErrRemoved)

// A member without a leader asks whether it was removed after two ticks of changeQueue.run, which is an
// election timeout, and then every leaderlessTicks.
const leaderlessTicks = 8

// removalDetector finds out whether this member was removed, and responds to the same query from others.
type removalDetector struct {
	cfg       *Config
	roster    *members.Roster
	addresses *members.AddressBook
	gate      *servingGate
}

// stopIfRemoved stops this member if the others have removed it. A removed member may not learn that
// from the log, since the leader sends it no further entries. So it asks, if it is missing in the
// table or in the configuration, or has no leader for long. It must not stop before its removal from
// the configuration is committed: until then its vote may be needed.
func (d *removalDetector) stopIfRemoved(ctx context.Context, leaderless int) bool {
	table, _ := d.roster.Table()
	servers := d.roster.Servers()
	isSelf := func(s Server) bool { return s.ID == d.cfg.ID }
	addrs := d.addresses.Others()
	if len(table) == 0 && d.gate.catchUpTo.Load().Index <= 1 { // a new member
		if len(servers) > 0 {
			return false // of a new cluster
		}
		addrs = d.cfg.Peers // it can be removed before a leader has sent it anything
	}
	missing := len(table) > 0 && !slices.ContainsFunc(table, func(m kernel.Member) bool { return m.ID == d.cfg.ID }) ||
		len(servers) > 0 && !slices.ContainsFunc(servers, isSelf)
	if !missing && leaderless%leaderlessTicks != 2 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, d.cfg.ElectionTimeout)
	defer cancel()
	for _, addr := range addrs {
		if removed, err := QueryRemoval(ctx, d.cfg.peers(), addr, d.cfg.ID); err == nil && removed == Removed {
			d.gate.serving.Store(false) // others answer for this member until it has ended
			close(d.gate.state.removed)
			// Not by fatal: the process may go on for a while, and a failure in that time must still be reported.
			d.cfg.Fatal(fmt.Errorf("member %x: %w", d.cfg.ID, ErrRemoved))
			return true
		}
	}
	return false
}

// Removal says how far the removal of a member has come. The values are sent to other members.
type Removal byte

const (
	// NotRemoved is also the answer about an id that never was a member's.
	NotRemoved Removal = 0
	// Leaving: the table lacks the member, but perhaps not yet raft's configuration.
	Leaving Removal = 1
	// Removed: both lack it.
	Removed Removal = 2
)

var removalMethod = peer.Method[uint64, Removal]{Service: members.Service, Name: "removal", Access: peer.Servers}

// QueryRemoval queries the member at addr whether the member with an ID was removed from its cluster.
func QueryRemoval(ctx context.Context, client peer.Client, addr string, id uint64) (Removal, error) {
	return removalMethod.Call(ctx, client, addr, id)
}

func (d *removalDetector) serveRemoval(_ context.Context, _ peer.Caller, id uint64) (Removal, error) {
	if !d.roster.Applied().MemberRemoved(id) {
		return NotRemoved, nil
	}
	if current, err := d.roster.Committed(); err == nil && current.Find(id) < 0 {
		return Removed, nil
	}
	return Leaving, nil
}
