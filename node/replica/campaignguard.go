package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/transport/peer"
)

// A member restarted from an old copy of its data directory is missing entries that it has
// acknowledged. Together with a member that was down when they were written, it can form a majority
// and elect a leader without those entries.
//
// To prevent this, a starting member exchanges the last known committed position with the running
// members, and a member whose log ends before that position does not campaign. If no data was lost,
// such a candidate could not win anyway (Leader Completeness), so the check never blocks an election.
//
// The loss cannot be detected if all members that have the entries are down.

// campaignGuard keeps a member from campaigning while its log lacks entries that others report as committed.
type campaignGuard struct {
	cfg    *Config
	stores *stores
	raft   *raftHandle
	guard  *peerGuard

	mu   sync.Mutex
	last members.LogPosition // the last committed entry that other members have reported
}

// commitReport carries a member's last known committed position. It includes the lineage because the handshake also
// accepts peers without a lineage, which may hold committed entries of another cluster.
type commitReport struct {
	Lineage kernel.Lineage
	Last    members.LogPosition
}

var lastCommittedMethod = peer.Method[commitReport, commitReport]{Service: members.Service, Name: "last-committed"}

func (c *campaignGuard) get() members.LogPosition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// note records a report, unless it may be about another cluster.
func (c *campaignGuard) note(r commitReport) {
	if r.Lineage == (kernel.Lineage{}) || r.Lineage != c.cfg.Mux.Identity().Lineage {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.Before(r.Last) {
		c.last = r.Last
	}
}

func (c *campaignGuard) report() commitReport {
	return commitReport{Lineage: c.cfg.Mux.Identity().Lineage, Last: c.lastCommitted()}
}

// exchange sends the last committed position to all other members, and records their positions. A member without a
// lineage neither sends nor accepts reports, because it may be about to join another cluster.
func (c *campaignGuard) exchange(ctx context.Context) {
	if c.cfg.Mux.Identity().Lineage == (kernel.Lineage{}) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.RequestTimeout())
	defer cancel()
	others := members.Addrs(members.ServersOf(members.Latest(c.raft.Load())), c.cfg.ID)
	for reply := range lastCommittedMethod.CallAll(ctx, c.cfg.peers(), others, c.report()) {
		if reply.Err == nil { // a member that is down repeats the exchange when it starts
			c.note(reply.Value)
		}
	}
}

func (c *campaignGuard) serveLastCommitted(_ context.Context, _ peer.Caller, theirs commitReport) (commitReport, error) {
	c.note(theirs)
	return c.report(), nil
}

// lastCommitted returns the last position known to be committed, from the local log or from peer reports.
func (c *campaignGuard) lastCommitted() members.LogPosition {
	var known members.LogPosition
	known.Index, known.Term = c.stores.appliedSnapshotEnd()
	staged, err := c.stores.log.GetCommitIndex()
	index := max(staged, c.raft.commitIndex())
	var e raft.Log
	if err == nil && index > known.Index && c.stores.log.GetLog(index, &e) == nil {
		// Otherwise fall back to the end of the snapshot.
		known = members.LogPosition{Index: index, Term: e.Term}
	}
	if at := c.get(); known.Before(at) {
		return at
	}
	return known
}

var errMissingCommitted = errors.New("this member's log is missing committed entries")

// checkCampaign is called with the last log position before this member requests votes. It returns an error if the log
// is missing committed entries.
func (c *campaignGuard) checkCampaign(index, term uint64) error {
	at := c.get()
	if !(members.LogPosition{Index: index, Term: term}).Before(at) {
		return nil
	}
	if c.guard.checkAddress(members.ServerID(c.cfg.ID), raft.ServerAddress(c.cfg.Addr)) != nil {
		return nil // the other members will deny the vote, and both sides log the reason
	}
	c.cfg.Log.WarnRecurring("election: not campaigning",
		fmt.Errorf("%w: the last log index is %d, but the commit index is %d; start the members that have these entries; if a data directory was restored from an old copy, see docs/troubleshooting.md",
			errMissingCommitted, index, at.Index))
	return errMissingCommitted
}
