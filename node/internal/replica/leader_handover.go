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
	// handoverChecks is the number of consecutive checks that must find a better leader. There is one check per election
	// timeout. A check to which no voter responds is skipped.
	handoverChecks = 4
	// slowerFactor is how many times longer a slow leader must take for a commit than its successor would.
	slowerFactor = 4
	// minHoldOff and maxHoldOff bound how long a handover avoids a former leader that was unfit. The time doubles if it
	// is soon unfit again, because a leader can also be slow because of its load, which follows the leadership.
	minHoldOff = time.Minute
	maxHoldOff = time.Hour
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
	// PastCommitTime is how long the voter's commits took, if it holds off because they were slow or failed.
	PastCommitTime time.Duration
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
	// commitTime is how long the leader's commits take, if that is the reason.
	commitTime time.Duration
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
			v.commitTime = noQuorum
			v.reason = "this member cannot commit entries"
		case own != noQuorum && isSlow(own) && max(without, theirs.PastCommitTime) < own/slowerFactor:
			v.commitTime = own
			v.reason = fmt.Sprintf("a commit takes %v on this member, and would take %v there",
				own.Round(time.Millisecond), without.Round(time.Millisecond))
		case theirs.HoldingOff:
			continue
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

	resignedTerm atomic.Uint64           // the last term in which this member has resigned, or 0
	holdOff      atomic.Pointer[holdOff] // the latest, or nil
}

// holdOff records that this member was an unfit leader.
type holdOff struct {
	began      time.Time
	length     time.Duration
	commitTime time.Duration // see verdict
}

// run checks the leader periodically until ctx is done.
func (h *handover) run(ctx context.Context) {
	agreed, lastTerm := 0, uint64(0)
	for h.awaitCheck(ctx) {
		rf := h.raft.Load()
		term := rf.CurrentTerm()
		h.trackCommits(rf)
		v, decided := h.check(ctx)
		switch {
		case decided && v.successor == 0, rf.CurrentTerm() != lastTerm:
			agreed = 0
		case decided:
			agreed++
		}
		lastTerm = term
		if decided && agreed >= handoverChecks {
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

// commitWait returns how long this leader's entries have been waiting for a commit, or 0.
func (h *handover) commitWait() time.Duration {
	if since := h.waitingSince.Load(); since != nil {
		return time.Since(*since)
	}
	return 0
}

// check returns the verdict on this member. It queries the other voters only if this member leads and has a problem.
// decided is false if none of them responded, which is common if the problem is this member's links.
func (h *handover) check(ctx context.Context) (v verdict, decided bool) {
	if !h.roster.IsLeader() {
		return verdict{}, true
	}
	a := h.timing.Update()
	own := h.ownCondition(h.timing.TypicalLocalLatency())
	c := comparison{leader: h.cfg.ID, voters: h.roster.Voters(), conditions: map[uint64]condition{h.cfg.ID: own}}
	// Without a failure, a large entry is still on its way over a slow network.
	stuck := a.StuckFor > 0 && h.failedAppends() > h.lastFailures
	reachesAll := own.reach() >= len(c.voters)-1
	if !stuck && reachesAll && !a.IsSlow(c.commitTime(c.leader, 0)) {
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
	return c.choose(stuck, a.IsSlow), len(c.conditions) > 1
}

// serveCondition reports this member's condition to the leader. It is pessimistic, so that a slowdown of all members shows
// here before it shows on the leader.
func (h *handover) serveCondition(context.Context, peer.Caller, struct{}) (condition, error) {
	if h.timing.Overdue() {
		return condition{}, timing.ErrDiskOverdue
	}
	return h.ownCondition(max(h.timing.Current().LocalLatency, h.timing.TypicalLocalLatency())), nil
}

func (h *handover) ownCondition(local time.Duration) condition {
	own := condition{Local: local, RoundTrips: map[uint64]time.Duration{}}
	if last := h.holdOff.Load(); last != nil && time.Since(last.began) < last.length {
		own.HoldingOff = true
		own.PastCommitTime = last.commitTime
	}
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
	next := &holdOff{began: time.Now(), length: minHoldOff, commitTime: v.commitTime}
	// The leadership may return only after the successor's hold-off, which can be twice as long as this member's.
	if last := h.holdOff.Load(); last != nil && time.Since(last.began) < 4*last.length {
		next.length = min(2*last.length, maxHoldOff)
	}
	h.holdOff.Store(next)
	if err != nil {
		h.resign(ctx, term) // a transfer needs a successor that has received all entries, which may be the very problem
	}
}

// resign ends this member's leadership of a term without the help of raft or the disk. It stops the heartbeats, and makes the
// other voters hold an election without waiting for their timeouts.
func (h *handover) resign(ctx context.Context, term uint64) {
	h.resignedTerm.Store(term)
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

func (h *handover) hasResigned(term uint64) bool { return term != 0 && h.resignedTerm.Load() == term }

// checkAppend keeps a leader that has resigned or stepped down from sending heartbeats, which would prevent an election. raft
// stops a follower's heartbeats only when its replication returns, which may be waiting for this member's disk.
func (h *handover) checkAppend() error {
	if rf := h.raft.Load(); rf != nil && rf.State() != raft.Leader {
		return raft.ErrNotLeader
	}
	if h.hasResigned(h.raft.term()) {
		return errHandedOver
	}
	return nil
}
