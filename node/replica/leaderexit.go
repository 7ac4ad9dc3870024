package replica

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/transport"
)

// firstPause is the pause after the first check whether the leader still listens. It doubles with
// each check. A process that exits may close its connections before its listener.
const firstPause = 5 * time.Millisecond

// candidateDelay is how long each voter waits for the one before it, in the order of their ids. It is
// long enough to win an election.
func (r *Replica) candidateDelay() time.Duration { return r.cfg.ElectionTimeout / 4 }

// connectionEnded is called when a connection on which peer sent AppendEntries has ended, whichever
// side closed it. If the leader's process has exited, the voters need not wait for the election
// timeout.
//
// raft would wait until nothing was heard from the leader for an election timeout, and then for a
// second voter to notice: no voter grants a vote while it has a leader. But when a process exits,
// its system closes its connections, and refuses new ones. Then the other voters stand for election
// one after the other, in the order of their ids. They use raft's leadership transfer (Raft
// dissertation, section 3.10), which voters accept although they still know a leader.
//
// A wrong guess costs one election and nothing else, since votes decide as always. For a leader
// that hangs or is cut off, voters wait as usual: its connections do not end.
func (r *Replica) connectionEnded(peer raft.ServerID) {
	rf := r.currentRaft()
	if rf == nil { // raft is being started
		return
	}
	if _, leader := rf.LeaderWithID(); leader != peer || !r.checkingLeader.CompareAndSwap(false, true) {
		return
	}
	r.wg.Add(1) // Close waits for the transport first, and so for this call
	go r.replaceExitedLeader(rf, peer)
}

// replaceExitedLeader finds out whether the leader's process has exited. If so, the other voters
// become candidates one after the other, in the order of their ids, until one has won. This
// function waits for this member's place in that order. A voter before it may have lost because its
// log is behind. Then there is still no leader, and this member becomes a candidate.
func (r *Replica) replaceExitedLeader(rf *raftInstance, leader raft.ServerID) {
	defer r.wg.Done()
	defer r.checkingLeader.Store(false)
	// A candidate that has this member's vote must not be disturbed.
	voted := r.lastVoteTerm()
	noNewLeader := func() bool {
		_, id := rf.LeaderWithID()
		return (id == leader || id == "") && rf.State() == raft.Follower && r.lastVoteTerm() == voted
	}
	place, votes := r.placeAmongSuccessors(rf, leader)
	addr, id := rf.LeaderWithID()
	if !votes || id != leader || !r.hasExited(string(addr)) {
		return
	}
	if !r.pause(time.Duration(place)*r.candidateDelay()) || !noNewLeader() {
		return
	}
	r.logf("election: leader %s at %s has exited; starting an election", leader, addr)
	if err := r.transport.StartElection(noNewLeader); err != nil {
		r.warnf("election: %v; waiting for the election timeout instead", err)
	}
}

// lastVoteTerm returns the term of this member's last vote, 0 if it has never voted.
func (r *Replica) lastVoteTerm() uint64 {
	term, err := r.stable.GetUint64(keyVoteTerm)
	if err != nil { // nothing is stored
		return 0
	}
	return term
}

// placeAmongSuccessors returns this member's place, from 0, among the voters other than the leader,
// by id. votes is false if this member is not a voter.
func (r *Replica) placeAmongSuccessors(rf *raftInstance, leader raft.ServerID) (place int, votes bool) {
	var successors []uint64
	for _, s := range votersOf(rf.GetConfiguration().Configuration()) {
		if s.ID != leader {
			successors = append(successors, memberID(s.ID))
		}
	}
	slices.Sort(successors)
	place = slices.Index(successors, r.cfg.ID)
	return place, place >= 0
}

// hasExited reports whether the leader's host is up, but refuses connections to its address. It
// checks for candidateDelay. No answer at all proves nothing.
func (r *Replica) hasExited(addr string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), r.candidateDelay())
	defer cancel()
	for pause := firstPause; ; pause *= 2 {
		c, err := r.cfg.Network.Dial(ctx, addr)
		if err != nil {
			return transport.IsRefused(err)
		}
		_ = c.Close() // it only showed that the leader listens
		if !r.pause(pause) || ctx.Err() != nil {
			return false
		}
	}
}

// pause waits for d. It returns false at once if the member stops.
func (r *Replica) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-r.stop:
		return false
	}
}
