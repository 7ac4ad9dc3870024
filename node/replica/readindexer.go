package replica

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

// readIndexerEnv is what a readIndexer needs from its replica.
type readIndexerEnv struct {
	self                            raft.ServerID
	electionTimeout, requestTimeout time.Duration
	stop                            <-chan struct{} // closed when the replica stops
	raft                            func() leaderRaft
	// lastCommandTerm returns the term of the last entry that the kernel has applied.
	lastCommandTerm func() uint64
	// lastAppend returns the number of the AppendEntries request that was started last.
	// heartbeatAfter makes the transport really send the next heartbeat to every follower, as a
	// request with a higher number than the given one.
	lastAppend     func() uint64
	heartbeatAfter func(number uint64)
	counters       *counters
	notifyReached  func(Probe)
}

// leaderRaft is what a round needs from raft.
type leaderRaft interface {
	State() raft.RaftState
	CurrentTerm() uint64
	CommitIndex() uint64
	GetConfiguration() raft.ConfigurationFuture
	VerifyLeader() raft.Future
}

// readIndexer determines read indices on the leader (ReadIndex, Raft dissertation, section 6.4).
// Reads that wait together share a round, which has these steps:
//
//  1. This member is the leader, and has applied an entry of its own term.
//  2. The read index is the commit index.
//  3. A quorum of voters answers an AppendEntries request of this term that was started after the
//     reads arrived.
//  4. This member is still the leader, in the same term.
//
// So there was no later leader when the reads arrived, and this leader's commit index includes
// every write that was acknowledged before. Each read then waits until the read index is applied.
//
// raft's own VerifyLeader is not enough for step 3. It counts answers to heartbeats that were sent
// before the reads arrived, and a stale read was reproduced with it.
type readIndexer struct {
	readIndexerEnv

	mu      sync.Mutex
	next    *readRound // has not begun: reads may join it
	running *readRound
	wake    chan struct{}

	// hasOthers reports whether the last round had other voters to ask.
	hasOthers atomic.Bool
}

type readRound struct {
	reads int
	done  chan struct{}
	err   error
	index kernel.LogIndex // the commit index when the round began

	term      uint64
	after     uint64 // only AppendEntries with a higher number count
	voters    []raft.ServerID
	responses map[raft.ServerID]bool
	quorum    int           // how many other voters must answer
	confirmed chan struct{} // closed when they have
}

// maxWaitingReads limits the reads that wait for one round.
const maxWaitingReads = 65536

func newReadIndexer(env readIndexerEnv) *readIndexer {
	return &readIndexer{readIndexerEnv: env, wake: make(chan struct{}, 1)}
}

// readIndex returns a read index if this member is the leader.
func (ri *readIndexer) readIndex(ctx context.Context) (kernel.LogIndex, error) {
	if index, ok := ri.soleVoterIndex(); ok {
		return index, nil
	}
	return ri.joinRound(ctx, ri.requestTimeout)
}

// timers holds stopped timers, so that a read allocates none.
var timers = sync.Pool{New: func() any {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}}

// joinRound waits for the next round and returns its read index.
func (ri *readIndexer) joinRound(ctx context.Context, timeout time.Duration) (kernel.LogIndex, error) {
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
	t := timers.Get().(*time.Timer)
	t.Reset(timeout)
	defer func() {
		t.Stop()
		timers.Put(t)
	}()
	select {
	case <-round.done:
		if round.err != nil {
			return 0, round.err
		}
		return round.index, nil
	case <-ri.stop:
		return 0, ErrStopped
	case <-t.C:
		return 0, context.DeadlineExceeded
	case <-ctx.Done():
		return 0, ctx.Err()
	}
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

// soleVoterIndex returns a read index without a round if this member is the leader and the only
// voter. It returns false at once if there were other voters in the last round.
func (ri *readIndexer) soleVoterIndex() (kernel.LogIndex, bool) {
	if ri.hasOthers.Load() {
		return 0, false
	}
	var round readRound
	if ri.begin(&round) != nil || round.quorum > 0 || ri.checkStillLeader(&round) != nil {
		return 0, false
	}
	ri.counters.readRounds.Add(1)
	return round.index, true
}

// run runs one round after the other until the replica stops.
func (ri *readIndexer) run() {
	for {
		select {
		case <-ri.wake:
		case <-ri.stop:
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

// runRound runs one round, with the steps that are listed at readIndexer. begin takes steps 1 and
// 2, and checkStillLeader step 4.
func (ri *readIndexer) runRound(round *readRound) error {
	if err := ri.begin(round); err != nil {
		return err
	}
	ri.hasOthers.Store(round.quorum > 0)
	// 3. A quorum confirms the term by answering requests that start from now on.
	if round.quorum > 0 {
		ri.mu.Lock()
		ri.running = round
		ri.mu.Unlock()
		// VerifyLeader makes raft send heartbeats now; its result is not used. heartbeatAfter
		// keeps the transport from suppressing them because of earlier answers.
		ri.heartbeatAfter(ri.lastAppend())
		ri.raft().VerifyLeader()
		if err := ri.awaitQuorum(round); err != nil {
			if errors.Is(err, ErrNoLeader) {
				ri.notifyReached(ProbeReadAcrossElection)
			}
			return err
		}
	}
	return ri.checkStillLeader(round)
}

// begin takes steps 1 and 2, and finds the voters for step 3.
func (ri *readIndexer) begin(round *readRound) error {
	rf := ri.raft()
	round.term = rf.CurrentTerm()
	// 1. This member is the leader, and the kernel has applied an entry of its term. Before
	// that the leader may not know the newest commit index.
	if rf.State() != raft.Leader || ri.lastCommandTerm() != round.term {
		return ErrNoLeader
	}
	// 2. The answer has to include everything up to the commit index.
	round.index = kernel.LogIndex(rf.CommitIndex())
	round.after = ri.lastAppend()
	round.setQuorum(rf.GetConfiguration().Configuration(), ri.self)
	return nil
}

// checkStillLeader takes step 4: this member is still the leader, in the same term.
func (ri *readIndexer) checkStillLeader(round *readRound) error {
	rf := ri.raft()
	if rf.State() != raft.Leader || rf.CurrentTerm() != round.term {
		ri.notifyReached(ProbeReadAcrossElection)
		return ErrNoLeader
	}
	return nil
}

// setQuorum finds the other voters, and how many of them must answer.
func (round *readRound) setQuorum(c raft.Configuration, self raft.ServerID) {
	others := 0
	selfVotes := 0
	for _, s := range c.Servers {
		switch {
		case s.Suffrage != raft.Voter:
		case s.ID == self:
			selfVotes = 1
		default:
			round.voters = append(round.voters, s.ID)
			others++
		}
	}
	round.quorum = (others+selfVotes)/2 + 1 - selfVotes
}

func (ri *readIndexer) awaitQuorum(round *readRound) error {
	t := time.NewTimer(ri.electionTimeout)
	defer t.Stop()
	select {
	case <-round.confirmed:
		return nil
	case <-t.C:
		// ErrNoLeader lets the readers try again with another round.
		return ErrNoLeader
	case <-ri.stop:
		return ErrStopped
	}
}

// onAppendResponse is called for every AppendEntries request that a peer has answered with
// success and without a higher term. number is the request's.
func (ri *readIndexer) onAppendResponse(peer raft.ServerID, term, number uint64) {
	ri.mu.Lock()
	defer ri.mu.Unlock()
	round := ri.running
	if round == nil || term != round.term || number <= round.after || round.responses[peer] {
		return
	}
	for _, v := range round.voters {
		if v == peer {
			round.responses[peer] = true
			if len(round.responses) == round.quorum {
				close(round.confirmed)
			}
		}
	}
}
