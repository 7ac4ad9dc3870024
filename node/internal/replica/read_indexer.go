package replica

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/node/internal/forward"
	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/wait"
	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

const (
	// maxWaitingReads limits the reads that wait for one round.
	maxWaitingReads = 65536
	// maxReadRounds limits the rounds that run at the same time.
	maxReadRounds = 256
	// termRetryInterval is the pause after a request for a voter's term has failed.
	termRetryInterval = 20 * time.Millisecond
	// quorumLifetime is how long the voters that were the first to confirm a round are preferred to the others.
	quorumLifetime = 10 * time.Millisecond
)

// readIndexer computes read indices on the leader (ReadIndex, Raft dissertation, section 6.4), in these steps:
//
//  1. Check that this member is the leader, and has applied an entry of its own term.
//  2. Record the commit index as the read index.
//  3. Collect confirmations from a quorum of voters. A voter confirms a read by reporting the leader's term as its own,
//     and must have read its term after the read arrived.
//  4. Check that this member is still the leader in the same term.
//
// A voter raises its term before it votes, so no newer leader existed when the read arrived, and the read index covers
// every write acknowledged before then. The read then waits until the read index is applied.
//
// Concurrent reads share a round, which requests the terms of the other voters. A follower's request for a read index already
// carries its term, so with three voters it needs no round.
//
// raft's VerifyLeader is not sufficient for step 3. It counts responses to heartbeats sent before
// the reads arrived, which has been shown to allow stale reads.
type readIndexer struct {
	cfg      *Config
	state    *state
	counters *counters
	timing   *timing.Monitor
	raft     *raftHandle
	// linkTo returns the link to the verified process of a member of this cluster, or nil.
	linkTo func(members.Peer) *link.Link

	mu        sync.Mutex
	next      *readRound // not started yet; new reads join this round
	running   int        // number of rounds in progress
	startedAt time.Time  // when the last round was started
	wake      chan struct{}

	// hasOthers reports whether the last round needed confirmations.
	hasOthers atomic.Bool
	fastest   atomic.Pointer[fastestQuorum] // nil before the first round
}

// fastestQuorum holds the voters that were the first to confirm a round that requested the terms of all voters.
type fastestQuorum struct {
	voters    []raft.ServerID
	startedAt time.Time // of the round
}

// readRound is a group of reads that share a read index.
type readRound struct {
	reads int
	done  chan struct{}
	// index and err are set before done is closed.
	index kernel.LogIndex
	err   error
}

// leaderCheck holds the progress of the steps documented on readIndexer.
type leaderCheck struct {
	raft      *raftInstance
	term      uint64
	index     kernel.LogIndex
	servers   []raft.Server
	confirmed []raft.ServerID // the voters that have confirmed term, including the leader if it votes
}

// readIndex returns a read index if this member is the leader.
func (ri *readIndexer) readIndex(ctx context.Context) (kernel.LogIndex, error) {
	if index, ok := ri.soleVoterIndex(); ok {
		return index, nil
	}
	return ri.joinRound(ctx)
}

// soleVoterIndex returns a read index without a round if this member is the leader and the only voter. It returns false
// immediately if the last round involved other voters.
func (ri *readIndexer) soleVoterIndex() (kernel.LogIndex, bool) {
	if ri.hasOthers.Load() {
		return 0, false
	}
	check, err := ri.begin()
	if err != nil || !check.hasQuorum() || ri.finish(check) != nil {
		return 0, false
	}
	return check.index, true
}

// forwardedIndex returns a read index without a round if the confirmation in a follower's request completes a quorum. The
// result is valid only for that request.
func (ri *readIndexer) forwardedIndex(from *link.Link, term uint64) (kernel.LogIndex, bool) {
	check, err := ri.begin()
	if err != nil {
		return 0, false
	}
	for _, sender := range check.servers {
		if string(sender.ID) == from.MemberID() && ri.linkToServer(sender) == from {
			check.confirm(sender, term)
		}
	}
	if !check.hasQuorum() || ri.finish(check) != nil {
		return 0, false
	}
	return check.index, true
}

// joinRound waits for the next round and returns its read index. It needs no timeout: a round ends within an election timeout,
// and waits at most for the end of one other.
func (ri *readIndexer) joinRound(ctx context.Context) (kernel.LogIndex, error) {
	arrivedAt := kernel.LogIndex(ri.state.appliedIndex.Load())
	ri.mu.Lock()
	round := ri.next
	if round == nil {
		round = &readRound{done: make(chan struct{})}
		ri.next = round
		wait.Signal(ri.wake)
	}
	if round.reads >= maxWaitingReads {
		ri.mu.Unlock()
		ri.counters.readsRejected.Add(1)
		return 0, ErrBusy
	}
	round.reads++
	ri.mu.Unlock()

	select {
	case <-round.done:
		if round.err != nil {
			return 0, round.err
		}
		invariant.Check(func() error { return round.verify(arrivedAt) })
		return round.index, nil
	case <-ri.state.stop:
		return 0, ErrStopped
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// verify checks that a round that has succeeded may serve a read that arrived at the given applied index.
func (round *readRound) verify(arrivedAt kernel.LogIndex) error {
	if round.index < arrivedAt {
		return fmt.Errorf("read index: %d precedes index %d, which was applied before the read", round.index, arrivedAt)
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

// run starts rounds until ctx is done.
func (ri *readIndexer) run(ctx context.Context) {
	var rounds sync.WaitGroup
	defer rounds.Wait()
	// The timer wakes the loop when a delayed round is due. Its initial duration is a placeholder.
	overlap := time.NewTimer(time.Hour)
	defer overlap.Stop()
	for {
		select {
		case <-ri.wake:
		case <-overlap.C:
		case <-ctx.Done():
			return
		}
		// Yield so that runnable goroutines can add reads to this round.
		runtime.Gosched()
		if round, delay := ri.nextRound(); round != nil {
			rounds.Go(func() { ri.runRound(ctx, round) })
		} else if delay > 0 {
			overlap.Reset(delay)
		}
	}
}

// nextRound closes the next round to further reads and returns it, if it can start now. If only overlapInterval prevents
// that, it returns the remaining time.
func (ri *readIndexer) nextRound() (round *readRound, delay time.Duration) {
	ri.mu.Lock()
	defer ri.mu.Unlock()
	if ri.next == nil || ri.running >= maxReadRounds {
		return nil, 0
	}
	if delay := overlapInterval - time.Since(ri.startedAt); ri.running > 0 && delay > 0 {
		return nil, delay
	}
	round = ri.next
	ri.next = nil
	ri.running++
	ri.startedAt = time.Now()
	return round, 0
}

// runRound obtains a read index for the reads of a round.
func (ri *readIndexer) runRound(ctx context.Context, round *readRound) {
	round.index, round.err = ri.confirmedIndex(ctx)
	if round.err != nil {
		ri.counters.readRoundsFailed.Add(1)
	}
	ri.mu.Lock()
	ri.running--
	if ri.next != nil {
		wait.Signal(ri.wake)
	}
	ri.mu.Unlock()
	close(round.done)
}

// confirmedIndex performs the steps documented on readIndexer.
func (ri *readIndexer) confirmedIndex(ctx context.Context) (kernel.LogIndex, error) {
	check, err := ri.begin()
	if err != nil {
		return 0, err
	}
	ri.hasOthers.Store(!check.hasQuorum())
	if err := ri.awaitQuorum(ctx, check); err != nil {
		if errors.Is(err, ErrNoLeader) {
			ri.cfg.notifyReached(ProbeReadAcrossElection)
		}
		return 0, err
	}
	return check.index, ri.finish(check)
}

// begin performs steps 1 and 2, and counts the leader's own confirmation.
func (ri *readIndexer) begin() (*leaderCheck, error) {
	rf := ri.raft.Load()
	check := &leaderCheck{raft: rf, term: rf.CurrentTerm()}
	// 1. Require an applied entry of the current term. Until then the leader's commit index may be stale.
	if rf.State() != raft.Leader || ri.state.lastCommandTerm.Load() != check.term {
		return nil, ErrNoLeader
	}
	// 2. The read must reflect everything up to the commit index.
	check.index = kernel.LogIndex(rf.CommitIndex())
	check.servers = members.Latest(rf)
	for _, server := range check.servers {
		if members.MemberID(server.ID) == ri.cfg.ID {
			check.confirm(server, check.term)
		}
	}
	return check, nil
}

// termReport is the outcome of a request for a server's term. The term is 0 if there was no response.
type termReport struct {
	server raft.Server
	term   uint64
}

// awaitQuorum performs step 3 by requesting the terms of the other voters. If too few confirm within an election timeout, it
// returns ErrNoLeader, which makes the reads retry in another round.
//
// Rounds that follow each other closely start with the fastest quorum, which halves their CPU time. They include the other
// voters only if that quorum has not responded within overlapInterval.
func (ri *readIndexer) awaitQuorum(ctx context.Context, check *leaderCheck) error {
	began := time.Now()
	fastest := ri.fastest.Load()
	includesAll := fastest == nil || began.Sub(fastest.startedAt) >= quorumLifetime

	requests, cancel := context.WithTimeout(ctx, ri.timing.ElectionTimeout())
	defer cancel()
	reports := make(chan termReport, len(check.servers))
	pending := 0
	for _, voter := range members.Voters(check.servers) {
		if members.MemberID(voter.ID) == ri.cfg.ID {
			continue
		}
		pending++
		request := func() { reports <- termReport{server: voter, term: ri.awaitTerm(requests, voter)} }
		if includesAll || slices.Contains(fastest.voters, voter.ID) {
			go request()
		} else {
			defer time.AfterFunc(overlapInterval, request).Stop()
		}
	}

	for ; pending > 0 && !check.hasQuorum(); pending-- {
		report := <-reports
		check.confirm(report.server, report.term)
	}
	switch {
	case check.hasQuorum():
		if includesAll {
			ri.fastest.Store(&fastestQuorum{voters: check.confirmed, startedAt: began})
		}
		return nil
	case ctx.Err() != nil:
		return ErrStopped
	}
	return ErrNoLeader
}

// awaitTerm requests the current term of a server until it responds, or returns 0 when ctx is done.
func (ri *readIndexer) awaitTerm(ctx context.Context, server raft.Server) uint64 {
	for {
		// The error is not logged, because the link manager reports failed links.
		if term, err := ri.requestTerm(ctx, server); err == nil {
			return term
		}
		if !wait.Sleep(ctx, termRetryInterval) {
			return 0
		}
	}
}

var errNoLink = errors.New("there is no link to the member")

func (ri *readIndexer) requestTerm(ctx context.Context, server raft.Server) (uint64, error) {
	l := ri.linkToServer(server)
	if l == nil {
		return 0, errNoLink
	}
	response, err := l.Call(ctx, link.KindTerm, nil)
	if err != nil {
		return 0, err
	}
	return forward.DecodeTerm(response)
}

// serveTerm responds with this member's term. It does not wait for raft, which may be busy with the disk or a snapshot.
func (ri *readIndexer) serveTerm(req *link.Request) {
	req.Respond(forward.EncodeTerm(ri.raft.confirmedTerm()))
}

func (ri *readIndexer) linkToServer(server raft.Server) *link.Link {
	return ri.linkTo(members.Peer{ID: members.MemberID(server.ID), Addr: string(server.Address)})
}

// finish performs step 4.
func (ri *readIndexer) finish(check *leaderCheck) error {
	if check.raft.State() != raft.Leader || ri.raft.confirmedTerm() != check.term {
		ri.cfg.notifyReached(ProbeReadAcrossElection)
		return ErrNoLeader
	}
	invariant.Check(check.verify)
	ri.counters.readRounds.Add(1)
	return nil
}

// confirm records the term that one of the servers has reported.
func (c *leaderCheck) confirm(server raft.Server, term uint64) {
	if server.Suffrage == raft.Voter && term == c.term && !slices.Contains(c.confirmed, server.ID) {
		c.confirmed = append(c.confirmed, server.ID)
	}
}

func (c *leaderCheck) hasQuorum() bool {
	voters := 0
	for _, server := range c.servers {
		if server.Suffrage == raft.Voter {
			voters++
		}
	}
	return len(c.confirmed) > voters/2
}

// verify checks that the voters that have not confirmed the term could not have elected a leader.
func (c *leaderCheck) verify() error {
	voters := members.Voters(c.servers)
	others := slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool { return slices.Contains(c.confirmed, s.ID) })
	if 2*len(others) >= len(voters) {
		return fmt.Errorf("read index: %d of %d voters have not confirmed term %d", len(others), len(voters), c.term)
	}
	return nil
}
