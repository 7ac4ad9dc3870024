package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/wait"
	"holdfast/transport/link"
	"holdfast/transport/peer"

	"github.com/hashicorp/raft"
)

const (
	// A better leader must be found by at least handoverChecks consecutive checks, over handoverTimeouts election
	// timeouts. There is one check per election timeout, unless the leader is too slow for that. A check to which no voter
	// responds is skipped.
	handoverChecks   = 3
	handoverTimeouts = 5
	// slowerFactor is how many times longer a slow leader must take for a commit than its successor would.
	slowerFactor = 4
	// minHoldOff and maxHoldOff bound how long an unfit leader lets the other voters go first. The time doubles if it
	// is soon unfit again, because a leader can also be slow because of its load, which follows the leadership.
	minHoldOff = time.Minute
	maxHoldOff = time.Hour
	// holdOffTimeouts is the head start of the other voters in an election, in election timeouts.
	holdOffTimeouts = 6
	// noQuorum is the commit time of a voter that has no quorum.
	noQuorum = time.Duration(math.MaxInt64)
)

var errHandedOver = errors.New("this member has handed over leadership")

// condition describes how well a voter could lead.
type condition struct {
	// Local is the latency of the voter's disk and CPU.
	Local time.Duration
	// RoundTrips holds the round-trip time to each other voter to which it has a working link, keyed by member ID.
	RoundTrips map[uint64]time.Duration
	// Flapping lists the voters to which its links keep failing, whether or not one works at the moment.
	Flapping []uint64
	// HoldingOff is set if the voter was recently an unfit leader.
	HoldingOff bool
}

// reach returns the number of other voters to which the voter has a link that keeps working.
func (c condition) reach() (count int) {
	for id := range c.RoundTrips {
		if !slices.Contains(c.Flapping, id) {
			count++
		}
	}
	return count
}

var conditionMethod = peer.Method[struct{}, condition]{Service: members.Service, Name: "condition"}

// comparison holds the conditions of the voters that have responded to the leader.
type comparison struct {
	leader     uint64
	voters     []members.Peer
	conditions map[uint64]condition
}

// commitTime estimates how long a commit would take if the given voter led, without the help of the excluded voter.
func (c *comparison) commitTime(leader, excluded uint64) time.Duration {
	own := c.conditions[leader]
	acknowledgments := []time.Duration{0} // the leader's own
	for _, voter := range c.voters {
		if roundTrip, linked := own.RoundTrips[voter.ID]; linked && voter.ID != excluded {
			acknowledgments = append(acknowledgments, roundTrip+c.conditions[voter.ID].Local)
		}
	}
	quorum := len(c.voters)/2 + 1
	if len(acknowledgments) < quorum {
		return noQuorum
	}
	slices.Sort(acknowledgments)
	return max(own.Local, acknowledgments[quorum-1]) // the leader syncs while it replicates
}

// verdict is the decision to hand over.
type verdict struct {
	successor uint64 // 0 if the leader should stay
	reason    string
	// unfit is set if the leader must step down even if the transfer fails, and must then hold off.
	unfit bool
}

// choose returns the fastest voter that would lead better. stuck reports whether the leader cannot commit, and isSlow
// whether a commit time is long enough to matter.
func (c *comparison) choose(stuck bool, isSlow func(time.Duration) bool) (best verdict) {
	own := c.commitTime(c.leader, 0)
	leader := c.conditions[c.leader]
	fastest := noQuorum
	for _, voter := range c.voters {
		theirs, responded := c.conditions[voter.ID]
		with, without := c.commitTime(voter.ID, 0), c.commitTime(voter.ID, c.leader)
		if !responded || voter.ID == c.leader || with >= fastest {
			continue
		}

		v := verdict{successor: voter.ID, unfit: true}
		switch {
		case stuck && without != noQuorum:
			v.reason = "this member cannot commit entries"
		case theirs.HoldingOff && !isSlow(leader.Local): // a slow disk does not follow the leadership
			continue
		case own != noQuorum && isSlow(own) && without < own/slowerFactor:
			v.reason = fmt.Sprintf("a commit takes %v on this member, and would take %v there",
				own.Round(time.Millisecond), without.Round(time.Millisecond))
		case theirs.reach() > leader.reach() && (!isSlow(with) || with/2 <= own): // a slow one would hand over again
			v.reason = fmt.Sprintf("it has stable connections to %d voters, and this member to %d", theirs.reach(), leader.reach())
			// A leader's links carry the most data, so the failures may follow the leadership.
			v.unfit = len(leader.Flapping) > 0
		default:
			continue
		}
		best = v
		fastest = with
	}
	return best
}

// handover makes a leader yield to a voter that would persistently serve the cluster better. Raft keeps any leader whose
// heartbeats reach a quorum, even if it commits nothing, is very slow, or is cut off from a voter that the others reach.
type handover struct {
	cfg       *Config
	raft      *raftHandle
	timing    *timing.Monitor
	leader    *leaderTracker
	roster    *members.Roster
	addresses *members.AddressBook

	// waitingSince is when the leader's commit index last advanced, or nil if no entry is waiting to be committed.
	waitingSince atomic.Pointer[time.Time]
	// lastCommit and lastFailures are the commit index and the number of failed appends at that time. Only run uses them.
	lastCommit, lastFailures uint64
	resigned                 atomic.Pointer[resignation] // the latest, or nil
}

// resignation records that this member was an unfit leader.
type resignation struct {
	term    uint64
	at      time.Time
	holdOff time.Duration
}

// run checks the leader periodically until ctx is done.
func (h *handover) run(ctx context.Context) {
	agreed, lastTerm := 0, uint64(0)
	var firstAgreed time.Time
	for h.awaitCheck(ctx) {
		rf := h.raft.Load()
		term := rf.CurrentTerm()
		h.trackCommits(rf)
		if agreed == 0 {
			firstAgreed = time.Now()
		}
		v, decided := h.check(ctx)
		switch {
		case decided && v.successor == 0, rf.CurrentTerm() != lastTerm:
			agreed = 0
		case decided:
			agreed++
		}
		lastTerm = term
		if decided && agreed >= handoverChecks && time.Since(firstAgreed) >= handoverTimeouts*h.cfg.ElectionTimeout {
			agreed = 0
			h.handOver(ctx, term, v)
		}
	}
}

// awaitCheck waits until the next check is due, and reports whether ctx is still active. A follower needs no checks.
func (h *handover) awaitCheck(ctx context.Context) bool {
	if changed := h.leader.nextChange(); !h.roster.IsLeader() {
		h.waitingSince.Store(nil)
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return wait.Tick(ctx, h.cfg.ElectionTimeout)
}

// trackCommits updates waitingSince.
func (h *handover) trackCommits(rf *raftInstance) {
	commit := rf.CommitIndex()
	switch {
	case rf.State() != raft.Leader || rf.LastIndex() <= commit:
		h.waitingSince.Store(nil)
	case commit != h.lastCommit || h.waitingSince.Load() == nil:
		h.waitingSince.Store(new(time.Now()))
		h.lastFailures = h.failedAppends()
	}
	h.lastCommit = commit
}

func (h *handover) failedAppends() (total uint64) {
	for _, follower := range h.roster.Transport.PeerStats() {
		total += follower.Fail
	}
	return total
}

// stuckFor returns how long this leader has been unable to commit, or 0 if that is less than a request may take.
func (h *handover) stuckFor() time.Duration {
	since := h.waitingSince.Load()
	if since == nil || time.Since(*since) < requestTimeout(h.timing.ElectionTimeout()) {
		return 0
	}
	return time.Since(*since)
}

// check returns the verdict on this member. It queries the other voters only if this member leads and has a problem.
// decided is false if none of them responded, which is common if the problem is this member's links.
func (h *handover) check(ctx context.Context) (v verdict, decided bool) {
	if !h.roster.IsLeader() {
		return verdict{}, true
	}
	own := h.ownCondition(h.timing.TypicalLocalLatency())
	c := comparison{leader: h.cfg.ID, voters: h.roster.Voters(), conditions: map[uint64]condition{h.cfg.ID: own}}
	// Without a failure, a large entry is still on its way over a slow network.
	stuck := h.stuckFor() > 0 && h.failedAppends() > h.lastFailures
	reachesAll := own.reach() >= len(c.voters)-1
	if !stuck && reachesAll && !h.timing.IsSlow(c.commitTime(c.leader, 0)) {
		return verdict{}, true
	}

	var ids []uint64
	var addrs []string
	for _, voter := range c.voters {
		if _, linked := own.RoundTrips[voter.ID]; linked || slices.Contains(own.Flapping, voter.ID) {
			ids = append(ids, voter.ID)
			addrs = append(addrs, h.locate(voter))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, h.timing.ElectionTimeout())
	defer cancel()
	for reply := range conditionMethod.CallAll(ctx, h.cfg.peers(), addrs, struct{}{}) {
		if reply.Err == nil { // a voter that does not respond is no successor
			c.conditions[ids[reply.Index]] = reply.Value
		}
	}
	return c.choose(stuck, h.timing.IsSlow), len(c.conditions) > 1
}

// serveCondition reports this member's condition to the leader. It is pessimistic, so that a slowdown of all members shows
// here before it shows on the leader.
func (h *handover) serveCondition(context.Context, peer.Caller, struct{}) (condition, error) {
	if h.timing.Stalled() {
		return condition{}, timing.ErrStalled
	}
	return h.ownCondition(max(h.timing.LocalLatency(), h.timing.TypicalLocalLatency())), nil
}

func (h *handover) ownCondition(local time.Duration) condition {
	own := condition{Local: local, RoundTrips: map[uint64]time.Duration{}, HoldingOff: h.holdsOff()}
	for _, voter := range h.roster.Voters() {
		if l := h.linkTo(voter); l != nil {
			own.RoundTrips[voter.ID] = l.Measure().RoundTrip
		}
		if h.cfg.links.IsFlapping(h.locate(voter)) {
			own.Flapping = append(own.Flapping, voter.ID)
		}
	}
	return own
}

// linkTo returns the working link to another member, or nil.
func (h *handover) linkTo(member members.Peer) *link.Link {
	l := h.cfg.links.Established(h.locate(member))
	if l == nil || l.MemberID() != string(members.ServerID(member.ID)) || l.Identity().Lineage != h.cfg.Mux.Identity().Lineage {
		return nil
	}
	return l
}

func (h *handover) locate(member members.Peer) string {
	return string(h.addresses.Locate(members.ServerID(member.ID), raft.ServerAddress(member.Addr)))
}

// handOver transfers the leadership of a term to the successor in a verdict.
func (h *handover) handOver(ctx context.Context, term uint64, v verdict) {
	current := members.Configuration{Servers: h.raft.servers()}
	if !current.IsVoter(v.successor) {
		return
	}
	successor := current.Servers[current.Find(v.successor)]
	h.cfg.Log.Warnf("handing over leadership to member %s at %s: %s", successor.ID, successor.Address, v.reason)
	h.cfg.notifyReached(ProbeHandover)
	err := h.roster.TransferTo(successor)
	if err != nil {
		h.cfg.Log.Warnf("transfer leadership to %s: %v", successor.ID, err)
	}
	if !v.unfit {
		return
	}
	next := &resignation{term: term, at: time.Now(), holdOff: minHoldOff}
	// The leadership may return only after the successor's hold-off, which can be twice as long as this member's.
	if last := h.resigned.Load(); last != nil && time.Since(last.at) < 4*last.holdOff {
		next.holdOff = min(2*last.holdOff, maxHoldOff)
	}
	h.resigned.Store(next)
	if err != nil {
		h.announceResignation(ctx, term)
	}
}

// announceResignation makes the other voters hold an election without waiting for their timeouts.
func (h *handover) announceResignation(ctx context.Context, term uint64) {
	var addrs []string
	for _, voter := range h.roster.Voters() {
		if voter.ID != h.cfg.ID {
			addrs = append(addrs, h.locate(voter))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, h.timing.ElectionTimeout())
	defer cancel()
	for reply := range resignMethod.CallAll(ctx, h.cfg.peers(), addrs, term) {
		if reply.Err != nil { // the voter's timeout applies
			h.cfg.Log.Infof("election: %s has not acknowledged the resignation: %v", reply.Addr, reply.Err)
		}
	}
}

// holdsOff reports whether this member was recently an unfit leader.
func (h *handover) holdsOff() bool {
	last := h.resigned.Load()
	return last != nil && time.Since(last.at) < last.holdOff
}

// checkAppend makes an unfit leader stop sending heartbeats if its transfer has failed, so that the others hold an
// election. A transfer needs a successor that has received all entries, which may be the very problem.
func (h *handover) checkAppend() error {
	if last := h.resigned.Load(); last != nil && last.term == h.raft.term() {
		return errHandedOver
	}
	return h.timing.CheckAppend()
}

// checkPreVote gives the other voters a head start after this member was an unfit leader. It campaigns if they elect no
// leader, or if a leader transfers to it, which skips the pre-vote.
func (h *handover) checkPreVote() error {
	if h.holdsOff() && time.Since(h.raft.Load().LastContact()) < holdOffTimeouts*h.timing.ElectionTimeout() {
		return errHandedOver
	}
	return nil
}
