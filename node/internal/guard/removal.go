package guard

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

// LeaderlessTicks is the number of calls to [RemovalDetector.Check] between queries while there is no leader. The first
// query happens after two calls, or one election timeout.
const LeaderlessTicks = 8

// firstQueryTick is the number of calls without a leader that triggers the first query.
const firstQueryTick = 2

// RemovalDetector detects that this member was removed, and serves removal queries from other members.
type RemovalDetector struct {
	cfg       *Config
	roster    *members.Roster
	addresses *members.AddressBook
	confirmed atomic.Bool // set once a peer has reported the removal
	queries   sync.WaitGroup
}

// NewRemovalDetector returns a detector for the member that cfg describes.
func NewRemovalDetector(cfg *Config, roster *members.Roster, addresses *members.AddressBook) *RemovalDetector {
	return &RemovalDetector{cfg: cfg, roster: roster, addresses: addresses}
}

// Register registers the RPC that serves [QueryRemoval].
func (d *RemovalDetector) Register(s *peer.Server) { removalMethod.Handle(s, d.serveRemoval) }

// Check reports whether this member has been removed and must stop. leaderless is the number of consecutive calls
// without a leader. startedEmpty means that the log had at most the initial configuration at startup.
//
// The leader stops replicating to a removed member, so the member queries its peers if it is missing from the table or
// the configuration, or has been without a leader for some time. It must not stop until its removal from the
// configuration is committed, because its vote may be needed.
func (d *RemovalDetector) Check(ctx context.Context, leaderless int, startedEmpty bool) bool {
	table, _ := d.roster.Table()
	servers := d.roster.Servers()
	addrs := d.addresses.Others()
	if len(table) == 0 && len(servers) == 0 && startedEmpty {
		addrs = d.cfg.Peers // a joining member can be removed before it receives any entry
	}

	inTable := slices.ContainsFunc(table, func(m kernel.Member) bool { return m.ID == d.cfg.ID })
	inConfiguration := slices.ContainsFunc(servers, func(s members.Peer) bool { return s.ID == d.cfg.ID })
	missingFromTable := len(table) > 0 && !inTable
	missingFromConfiguration := len(servers) > 0 && !inConfiguration
	queryDue := leaderless%LeaderlessTicks == firstQueryTick
	needsQuery := missingFromTable || missingFromConfiguration || queryDue
	if needsQuery && !d.confirmed.Load() {
		d.query(ctx, addrs, d.roster.ElectionTimeout())
	}
	return d.confirmed.Load()
}

// Wait waits for the queries that Check has left running. Cancel their context first.
func (d *RemovalDetector) Wait() { d.queries.Wait() }

// query sets d.confirmed if a member at one of the addresses reports that the removal of this member is complete. It
// returns after at most wait, but keeps accepting responses in the background. A removed member may exchange no Raft
// messages, so its election timeout does not adapt to a slow network.
func (d *RemovalDetector) query(ctx context.Context, addrs []string, wait time.Duration) {
	ctx, cancel := latency.WithTimeout(ctx, max(wait, d.cfg.RequestTimeout))
	d.queries.Go(func() {
		defer cancel()
		if d.anyConfirmsRemoval(ctx, addrs) {
			d.confirmed.Store(true)
		}
	})
	select {
	case <-ctx.Done():
	case <-time.After(wait):
	}
}

// anyConfirmsRemoval reports whether a member at one of the addresses says that the removal of this member is complete.
func (d *RemovalDetector) anyConfirmsRemoval(ctx context.Context, addrs []string) bool {
	for reply := range removalMethod.CallAll(ctx, d.cfg.peers(), addrs, d.cfg.ID) {
		if reply.Err == nil && reply.Value == Removed {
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

func (d *RemovalDetector) serveRemoval(_ context.Context, _ peer.Caller, id uint64) (Removal, error) {
	return d.removalOf(id), nil
}

// removalOf returns the progress of a member's removal in the applied state.
func (d *RemovalDetector) removalOf(id uint64) Removal {
	if !d.roster.Applied().MemberRemoved(id) {
		return NotRemoved
	}
	configuration, err := d.roster.Committed()
	if err != nil {
		return Leaving // the member may still be in the configuration
	}
	if configuration.Find(id) >= 0 {
		return Leaving
	}
	return Removed
}

// IsRemoved reports whether a member's removal is complete. The leader stops replicating to a member that it removes,
// so this member must query its peers about itself.
func (d *RemovalDetector) IsRemoved(ctx context.Context, id uint64) bool {
	if id != d.cfg.ID {
		return d.removalOf(id) == Removed
	}
	ctx, cancel := latency.WithTimeout(ctx, d.roster.ElectionTimeout())
	defer cancel()
	return d.anyConfirmsRemoval(ctx, d.addresses.Others())
}
