package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
	"holdfast/transport/peer"

	"github.com/hashicorp/raft"
)

const (
	// stepDownTimeouts limits StepDown, in election timeouts. It allows for one transfer that fails.
	stepDownTimeouts = 4
	// releaseCheckInterval is how often a follower checks whether it still needs a former leader.
	releaseCheckInterval = 2 * time.Millisecond
)

// releaseMethod returns once the called member no longer needs the leader of the given term.
var releaseMethod = peer.Method[uint64, struct{}]{Service: members.Service, Name: "release-leader"}

// StepDown prepares a leader for Close, so that the clients of the other members do not notice its exit. It completes
// the writes in flight, transfers leadership, and waits until the other members follow the new leader and have received
// the responses to the commands that they forwarded. It does nothing unless this member leads other voters.
//
// After an error the member can still be closed, and the others then elect a leader as they do after a crash.
func (r *Replica) StepDown() error {
	rf := r.currentRaft()
	if rf.State() != raft.Leader || len(r.Voters()) < 2 || r.timing.Overdue() {
		return nil
	}
	ctx, cancel := latency.WithTimeout(r.ctx, stepDownTimeouts*r.timing.ElectionTimeout())
	defer cancel()
	// A transfer cannot be canceled, and blocks for as long as the disk does. Close ends it.
	done := make(chan error, 1)
	r.wg.Go(func() { done <- r.stepDown(ctx, rf) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("transfer leadership: %w", ctx.Err())
	}
}

// stepDown performs the steps of StepDown.
func (r *Replica) stepDown(ctx context.Context, rf *raftInstance) error {
	term := rf.CurrentTerm()
	followers := r.pollFollowers(ctx)
	if err := r.transferToAny(ctx, rf, followers); err != nil {
		return err
	}
	// This member keeps running meanwhile, because the successor may need its vote.
	addrs := members.Addrs(members.PeersOf(followers), r.cfg.ID)
	var errs error
	for reply := range releaseMethod.CallAll(ctx, r.cfg.peers(), addrs, term) {
		errs = errors.Join(errs, reply.Err)
	}
	if errs != nil {
		return fmt.Errorf("wait for the other members to follow the new leader: %w", errs)
	}
	return nil
}

// pollFollowers returns the other servers that respond to a new heartbeat. An earlier response is not enough, because
// the operator may just have stopped the server.
func (r *Replica) pollFollowers(ctx context.Context) []raft.Server {
	self := members.ServerID(r.cfg.ID)
	servers := slices.Clone(members.Latest(r.currentRaft()))
	responded := r.roster.Poll()
	isAwaited := func(s raft.Server) bool { return !responded(s.ID) && r.roster.Responsive(members.MemberID(s.ID)) }
	r.roster.Await(ctx, func() bool { return !slices.ContainsFunc(servers, isAwaited) })
	return slices.DeleteFunc(servers, func(s raft.Server) bool { return s.ID == self || !responded(s.ID) })
}

// transferToAny tries the voters among followers, best first, until this member is no longer the leader.
func (r *Replica) transferToAny(ctx context.Context, rf *raftInstance, followers []raft.Server) error {
	untried := slices.Clone(followers)
	err := members.ErrNoSuccessor
	for rf.State() == raft.Leader {
		successor, ok := r.roster.Successor(untried)
		if !ok || ctx.Err() != nil {
			return fmt.Errorf("transfer leadership: %w", err)
		}
		r.cfg.Log.Infof("election: transferring leadership to %s at %s before stopping", successor.ID, successor.Address)
		if err = r.transferTo(successor); err == nil {
			break
		}
		untried = slices.DeleteFunc(untried, func(s raft.Server) bool { return s.ID == successor.ID })
	}
	return nil
}

// serveRelease implements releaseMethod.
func (r *Replica) serveRelease(ctx context.Context, _ peer.Caller, term uint64) (struct{}, error) {
	for {
		// The term is checked first, because no further commands are sent to the caller once it has changed.
		leader, current := r.Leader()
		if current > term && leader != 0 && !r.forwards.anyUpTo(term) {
			return struct{}{}, nil
		}
		if !wait.Sleep(ctx, releaseCheckInterval) {
			return struct{}{}, ctx.Err()
		}
	}
}

// pendingForwards counts the forwarded commands that await a response, by this member's term before they were sent. Its
// methods are safe for concurrent use.
type pendingForwards struct {
	mu     sync.Mutex
	byTerm map[uint64]int
}

// add changes the count for a term by delta.
func (p *pendingForwards) add(term uint64, delta int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byTerm == nil {
		p.byTerm = map[uint64]int{}
	}
	p.byTerm[term] += delta
	if p.byTerm[term] == 0 {
		delete(p.byTerm, term)
	}
}

// anyUpTo reports whether a command may be waiting for the leader of the given term.
func (p *pendingForwards) anyUpTo(term uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for sentIn := range p.byTerm {
		if sentIn <= term {
			return true
		}
	}
	return false
}
