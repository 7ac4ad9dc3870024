package guard

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport/latency"
	"holdfast/transport/peer"

	"github.com/hashicorp/raft"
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

// Log is the member's own log.
type Log interface {
	// LastCommitted returns the last position in the log or in a snapshot that is known to be committed.
	LastCommitted() members.LogPosition
}

// Campaigns keeps a member from campaigning while its log lacks entries that others report as committed.
type Campaigns struct {
	cfg   *Config
	log   Log
	peers *Peers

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

// NewCampaigns returns a guard that has received no reports yet.
func NewCampaigns(cfg *Config, log Log, peers *Peers) *Campaigns {
	return &Campaigns{cfg: cfg, log: log, peers: peers}
}

// Register registers the RPC with which other members exchange their committed positions.
func (c *Campaigns) Register(s *peer.Server) { lastCommittedMethod.Handle(s, c.serveLastCommitted) }

// reportedPosition returns the last committed position that other members have reported.
func (c *Campaigns) reportedPosition() members.LogPosition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// recordReport records a report, unless it may be about another cluster.
func (c *Campaigns) recordReport(r commitReport) {
	if !isAssigned(r.Lineage) || r.Lineage != c.cfg.Mux.Identity().Lineage {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.Before(r.Last) {
		c.last = r.Last
	}
}

func (c *Campaigns) report() commitReport {
	return commitReport{Lineage: c.cfg.Mux.Identity().Lineage, Last: c.lastCommitted()}
}

// Exchange sends the last committed position to all other members, and records their positions. A member without a
// lineage neither sends nor accepts reports, because it may be about to join another cluster. Exchange reports whether
// all members have responded.
func (c *Campaigns) Exchange(ctx context.Context) (complete bool) {
	if !isAssigned(c.cfg.Mux.Identity().Lineage) {
		return false
	}
	ctx, cancel := latency.WithTimeout(ctx, c.cfg.RequestTimeout)
	defer cancel()
	servers, _ := c.peers.raft.Latest()
	others := members.Addrs(members.PeersOf(servers), c.cfg.ID)
	responses := 0
	for reply := range lastCommittedMethod.CallAll(ctx, c.cfg.peers(), others, c.report()) {
		if reply.Err == nil { // a member that is down repeats the exchange when it starts
			c.recordReport(reply.Value)
			responses++
		}
	}
	return responses == len(others)
}

func (c *Campaigns) serveLastCommitted(_ context.Context, _ peer.Caller, theirs commitReport) (commitReport, error) {
	c.recordReport(theirs)
	return c.report(), nil
}

// lastCommitted returns the last position known to be committed, from the local log or from peer reports.
func (c *Campaigns) lastCommitted() members.LogPosition {
	local := c.log.LastCommitted()
	if reported := c.reportedPosition(); local.Before(reported) {
		return reported
	}
	return local
}

// ErrMissingCommitted is the reason why [Campaigns.Check] denies a campaign.
var ErrMissingCommitted = errors.New("this member's log is missing committed entries")

// Check is called with the last log position before this member requests votes. It returns an error if the log
// is missing committed entries.
func (c *Campaigns) Check(index, term uint64) error {
	committed := c.reportedPosition()
	logEnd := members.LogPosition{Index: index, Term: term}
	if !logEnd.Before(committed) {
		return nil
	}

	addressErr := c.peers.CheckAddress(members.ServerID(c.cfg.ID), raft.ServerAddress(c.cfg.Addr()))
	if addressErr != nil {
		// This member is not at its registered address, so it cannot win. Let it campaign anyway: the other members
		// deny the vote, and both sides log the reason.
		return nil
	}
	c.cfg.Log.WarnRecurring("election: not campaigning",
		fmt.Errorf("%w: the last log index is %d, but the commit index is %d; start the members that have these entries; if a data directory was restored from an old copy, see docs/guides/troubleshooting.md",
			ErrMissingCommitted, index, committed.Index))
	return ErrMissingCommitted
}
