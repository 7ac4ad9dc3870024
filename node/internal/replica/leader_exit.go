package replica

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/wait"
	"holdfast/transport"
	"holdfast/transport/peer"

	"github.com/hashicorp/raft"
)

// initialDialDelay is the first delay between attempts to connect to the leader, and doubles after each attempt.
// Retries are needed because an exiting process may close its connections before its listener.
const initialDialDelay = 5 * time.Millisecond

// resignMethod tells a voter that the leader of the given term has stopped sending heartbeats.
var resignMethod = peer.Method[uint64, struct{}]{Service: members.Service, Name: "resign"}

// exitDetector starts an election early when the leader's process has exited, or the leader has resigned.
type exitDetector struct {
	ctx         context.Context // done when the replica stops
	cfg         *Config
	raft        *raftHandle
	timing      *timing.Monitor
	roster      *members.Roster
	stores      *stores
	wg          *sync.WaitGroup
	disconnects atomic.Int64 // counted from the start of the check in progress; 0 if there is none
}

// onDisconnect is called when the last link to a member is closed. If the leader's process has exited, the voters need
// not wait for the election timeout.
//
// raft would wait for one election timeout, and then for a second voter to time out, because a voter
// denies votes while it has a leader. When a process exits, however, the operating system closes its
// connections and refuses new ones. The remaining voters then campaign in ID order, using raft's
// leadership transfer (Raft dissertation, section 3.10), which voters accept even with a known leader.
//
// A false positive only costs an election, since the voting rules are unchanged. A hung or partitioned
// leader keeps its connections open, so the normal timeout applies.
func (d *exitDetector) onDisconnect(id raft.ServerID) {
	rf := d.raft.Load()
	last := d.roster.Transport.LastLeader()
	if last.ID != id {
		return
	}
	// A successor's vote request can arrive before the connection closes, and makes raft forget the leader. Without
	// recent contact, however, this member may have been partitioned, and the peer may have been replaced long ago.
	_, leader := rf.LeaderWithID()
	justLostLeader := leader == "" && time.Since(rf.LastContact()) < d.timing.Current().Timeouts.Follower
	if leader != last.ID && !justLostLeader {
		return
	}
	if d.disconnects.Add(1) > 1 {
		return // a check is in progress; if it is for an earlier leader, the election timeout applies
	}
	d.wg.Go(func() { d.replaceExitedLeader(rf, last) }) // safe: Close waits for the links before it waits for wg
}

// replaceExitedLeader campaigns if the leader's process has exited.
func (d *exitDetector) replaceExitedLeader(rf *raftInstance, leader raft.Server) {
	_, isVoter := d.successorRank(rf, leader.ID)
	for {
		checked := d.disconnects.Load()
		if isVoter && d.hasExited(string(leader.Address)) {
			break
		}
		// If another connection has closed in the meantime, the leader may have exited after the last dial.
		if d.disconnects.CompareAndSwap(checked, 0) {
			return
		}
	}
	defer d.disconnects.Store(0)
	d.campaignInTurn(rf, leader, "exited")
}

// serveResign implements resignMethod. The timeout for a leader with slow links has grown, so waiting for it would take long.
func (d *exitDetector) serveResign(_ context.Context, from peer.Caller, term uint64) (struct{}, error) {
	if from.Identity.Lineage != d.cfg.Mux.Identity().Lineage {
		return struct{}{}, transport.ErrForeign
	}
	rf := d.raft.Load()
	if addr, id := rf.LeaderWithID(); id != "" && rf.CurrentTerm() == term {
		d.campaignInTurn(rf, raft.Server{ID: id, Address: addr}, "resigned")
	}
	return struct{}{}, nil
}

// campaignInTurn waits for this member's turn and starts an election, unless there is a new leader by then. The remaining
// voters campaign in ID order until one wins; an earlier voter can lose because its log is behind. event is for the log.
func (d *exitDetector) campaignInTurn(rf *raftInstance, leader raft.Server, event string) {
	rank, isVoter := d.successorRank(rf, leader.ID)
	if !isVoter {
		return
	}
	if _, id := rf.LeaderWithID(); id == "" {
		rank = max(rank, 1) // an election is in progress, and may succeed without this member's vote
	}
	untilTurn := time.Duration(rank) * d.timing.Current().Timeouts.Candidate
	if !wait.Sleep(d.ctx, untilTurn) {
		return
	}
	err := d.roster.Transport.StartElection(func() bool {
		if !d.shouldCampaign(rf, leader.ID) {
			return false
		}
		d.cfg.Log.Infof("election: leader %s at %s has %s; starting an election", leader.ID, leader.Address, event)
		return true
	})
	if err != nil {
		d.cfg.Log.Warnf("election: %v; waiting for the election timeout instead", err)
	}
}

// shouldCampaign reports whether this member is a follower that has neither a new leader nor a candidate that it voted
// for. The result is valid only between RPCs, because raft forgets the leader before it stores the new term.
func (d *exitDetector) shouldCampaign(rf *raftInstance, former raft.ServerID) bool {
	if rf.State() != raft.Follower {
		return false
	}
	if _, leader := rf.LeaderWithID(); leader != "" {
		return leader == former
	}
	return d.stores.lastVoteTerm() < rf.CurrentTerm()
}

// successorRank returns this member's zero-based position among the voters other than the leader, sorted by ID.
// isVoter is false if this member is not a voter.
func (d *exitDetector) successorRank(rf *raftInstance, leader raft.ServerID) (rank int, isVoter bool) {
	var successors []uint64
	for _, s := range members.Voters(members.Latest(rf)) {
		if s.ID != leader {
			successors = append(successors, members.MemberID(s.ID))
		}
	}
	slices.Sort(successors)
	rank = slices.Index(successors, d.cfg.ID)
	return rank, rank >= 0
}

// hasExited reports whether the leader's address refuses connections. It retries for Timeouts.Candidate. A timeout is
// inconclusive, and returns false.
func (d *exitDetector) hasExited(addr string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), d.timing.Current().Timeouts.Candidate)
	defer cancel()
	for pause := initialDialDelay; ; pause *= 2 {
		conn, err := d.cfg.Network.Dial(ctx, addr)
		if err != nil {
			return transport.IsRefused(err)
		}
		_ = conn.Close() // the leader is still listening
		if !wait.Sleep(d.ctx, pause) || ctx.Err() != nil {
			return false
		}
	}
}
