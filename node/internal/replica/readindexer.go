package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/wait"

	"github.com/hashicorp/raft"
)

// raftSource returns the current raft instance, which is replaced when raft restarts.
type raftSource interface {
	current() leaderRaft
}

// heartbeatSender is the part of the transport that a read round uses.
type heartbeatSender interface {
	// LastRequestNumber returns the sequence number of the latest AppendEntries request.
	LastRequestNumber() uint64
	// ForceHeartbeats ensures that every follower is sent a heartbeat with a higher sequence number.
	ForceHeartbeats(after uint64)
}

// leaderRaft is the subset of raft that a read round uses.
type leaderRaft interface {
	State() raft.RaftState
	CurrentTerm() uint64
	CommitIndex() uint64
	GetConfiguration() raft.ConfigurationFuture
	VerifyLeader() raft.Future
}

// readIndexer computes read indices on the leader (ReadIndex, Raft dissertation, section 6.4).
// Concurrent reads share a round, which has these steps:
//
//  1. Check that this member is the leader, and has applied an entry of its own term.
//  2. Record the commit index as the read index.
//  3. Wait for a quorum of voters to acknowledge an AppendEntries request of this term that was
//     started after the reads arrived.
//  4. Check that this member is still the leader in the same term.
//
// This proves that no newer leader existed when the reads arrived, so the read index covers every
// write acknowledged before then. Each read then waits until the read index is applied.
//
// raft's VerifyLeader is not sufficient for step 3. It counts responses to heartbeats sent before
// the reads arrived, which has been shown to allow stale reads.
type readIndexer struct {
	self      raft.ServerID
	cfg       *Config
	state     *state
	counters  *counters
	timing    *timing.Monitor
	raft      raftSource
	transport heartbeatSender

	mu      sync.Mutex
	next    *readRound // not started yet; new reads join this round
	running *readRound
	wake    chan struct{}

	// hasOthers reports whether the last round needed responses from other voters.
	hasOthers atomic.Bool
}

type readRound struct {
	reads int
	done  chan struct{}
	err   error
	index kernel.LogIndex // the commit index when the round began

	term      uint64
	after     uint64 // only requests with a higher sequence number count
	voters    []raft.ServerID
	responses map[raft.ServerID]bool
	quorum    int           // number of responses required from other voters
	confirmed chan struct{} // closed when the quorum is reached
}

// maxWaitingReads limits the reads that wait for one round.
const maxWaitingReads = 65536

// readIndex returns a read index if this member is the leader.
func (ri *readIndexer) readIndex(ctx context.Context) (kernel.LogIndex, error) {
	if index, ok := ri.soleVoterIndex(); ok {
		return index, nil
	}
	return ri.joinRound(ctx, requestTimeout(ri.timing.ElectionTimeout()))
}

// joinRound waits for the next round and returns its read index.
func (ri *readIndexer) joinRound(ctx context.Context, timeout time.Duration) (kernel.LogIndex, error) {
	arrivedAt := kernel.LogIndex(ri.state.appliedIndex.Load())
	ri.mu.Lock()
	round := ri.next
	if round == nil {
		round = &readRound{done: make(chan struct{}), confirmed: make(chan struct{}), responses: map[raft.ServerID]bool{}}
		ri.next = round
	}
	if round.reads >= maxWaitingReads {
		ri.mu.Unlock()
		ri.counters.readsRejected.Add(1)
		return 0, ErrBusy
	}
	round.reads++
	ri.mu.Unlock()
	wait.Signal(ri.wake)

	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-round.done:
		if round.err != nil {
			return 0, round.err
		}
		invariant.Check(func() error { return round.verify(arrivedAt) })
		return round.index, nil
	case <-ri.state.stop:
		return 0, ErrStopped
	case <-timer.C:
		return 0, context.DeadlineExceeded
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// verify checks that a round that has succeeded may serve a read that arrived at the given applied index.
func (round *readRound) verify(arrivedAt kernel.LogIndex) error {
	if round.index < arrivedAt {
		return fmt.Errorf("read index: %d precedes index %d, which was applied before the read", round.index, arrivedAt)
	}
	confirmed := 0
	for _, voter := range round.voters {
		if round.responses[voter] {
			confirmed++
		}
	}
	if 2*confirmed < len(round.voters) { // no majority, even with the leader's own vote
		return fmt.Errorf("read index: only %d of %d other voters confirmed term %d", confirmed, len(round.voters), round.term)
	}
	return nil
}

// waitingReads returns the number of reads that wait for the next round.
func (ri *readIndexer) waitingReads() uint64 {
	ri.mu.Lock()
	defer ri.mu.Unlock()
	if ri.next == nil {
		return 0
	}
	return uint64(ri.next.reads)
}

// soleVoterIndex returns a read index without a round if this member is the leader and the only voter. It returns false
// immediately if the last round involved other voters.
func (ri *readIndexer) soleVoterIndex() (kernel.LogIndex, bool) {
	if ri.hasOthers.Load() {
		return 0, false
	}
	var round readRound
	if err := ri.begin(&round); err != nil {
		return 0, false
	}
	if round.quorum > 0 {
		return 0, false
	}
	if err := ri.checkStillLeader(&round); err != nil {
		return 0, false
	}
	ri.counters.readRounds.Add(1)
	return round.index, true
}

// run executes rounds sequentially until the replica stops.
func (ri *readIndexer) run() {
	for {
		select {
		case <-ri.wake:
		case <-ri.state.stop:
			return
		}
		ri.mu.Lock()
		round := ri.next
		ri.next = nil
		ri.mu.Unlock()
		if round == nil {
			continue
		}
		round.err = ri.runRound(round)
		if round.err == nil {
			ri.counters.readRounds.Add(1)
		} else {
			ri.counters.readRoundsFailed.Add(1)
		}
		ri.mu.Lock()
		ri.running = nil
		ri.mu.Unlock()
		close(round.done)
	}
}

// runRound executes the steps documented on readIndexer.
func (ri *readIndexer) runRound(round *readRound) error {
	if err := ri.begin(round); err != nil {
		return err
	}
	ri.hasOthers.Store(round.quorum > 0)
	// 3. Wait for a quorum to acknowledge requests started after this point.
	if round.quorum > 0 {
		ri.mu.Lock()
		ri.running = round
		ri.mu.Unlock()
		// VerifyLeader is called only to trigger heartbeats. ForceHeartbeats prevents the transport from suppressing
		// them because of recent responses.
		ri.transport.ForceHeartbeats(ri.transport.LastRequestNumber())
		ri.raft.current().VerifyLeader()
		if err := ri.awaitQuorum(round); err != nil {
			if errors.Is(err, ErrNoLeader) {
				ri.cfg.notifyReached(ProbeReadAcrossElection)
			}
			return err
		}
	}
	return ri.checkStillLeader(round)
}

// begin performs steps 1 and 2, and determines the voters for step 3.
func (ri *readIndexer) begin(round *readRound) error {
	rf := ri.raft.current()
	round.term = rf.CurrentTerm()
	// 1. Require an applied entry of the current term. Until then the leader's commit index may be stale.
	if rf.State() != raft.Leader || ri.state.lastCommandTerm.Load() != round.term {
		return ErrNoLeader
	}
	// 2. The read must reflect everything up to the commit index.
	round.index = kernel.LogIndex(rf.CommitIndex())
	round.after = ri.transport.LastRequestNumber()
	round.setQuorum(rf.GetConfiguration().Configuration(), ri.self)
	return nil
}

// checkStillLeader performs step 4: it checks that this member is still the leader in the same term.
func (ri *readIndexer) checkStillLeader(round *readRound) error {
	rf := ri.raft.current()
	if rf.State() != raft.Leader || rf.CurrentTerm() != round.term {
		ri.cfg.notifyReached(ProbeReadAcrossElection)
		return ErrNoLeader
	}
	return nil
}

// setQuorum records the other voters and the number of responses required.
func (round *readRound) setQuorum(c raft.Configuration, self raft.ServerID) {
	otherVoters := 0
	selfVotes := 0
	for _, s := range c.Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		if s.ID == self {
			selfVotes = 1
		} else {
			round.voters = append(round.voters, s.ID)
			otherVoters++
		}
	}
	majority := (otherVoters+selfVotes)/2 + 1
	round.quorum = majority - selfVotes // the leader's own vote needs no response
}

// awaitQuorum waits for up to an election timeout until enough voters have confirmed the round.
func (ri *readIndexer) awaitQuorum(round *readRound) error {
	t := time.NewTimer(ri.timing.ElectionTimeout())
	defer t.Stop()
	select {
	case <-round.confirmed:
		return nil
	case <-t.C:
		// ErrNoLeader causes the readers to retry in another round.
		return ErrNoLeader
	case <-ri.state.stop:
		return ErrStopped
	}
}

// onAppendResponse is called for every successful AppendEntries response without a higher term. number is the request's
// sequence number.
func (ri *readIndexer) onAppendResponse(peer raft.ServerID, term, number uint64) {
	ri.mu.Lock()
	defer ri.mu.Unlock()
	round := ri.running
	if round == nil || term != round.term || number <= round.after {
		return // the request does not belong to the running round
	}
	if round.responses[peer] || !slices.Contains(round.voters, peer) {
		return
	}
	round.responses[peer] = true
	if len(round.responses) == round.quorum {
		close(round.confirmed)
	}
}
