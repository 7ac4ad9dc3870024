package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
	"holdfast/transport/raftrpc"
)

// The members of the cluster are in two places: the kernel's table has their names and URLs, raft's
// configuration says who votes. A change of members is a command on the table. The leader then makes
// the configuration follow, one change at a time (see nextStep).

// memberChanges are the changes of members that wait for their turn on the leader.
type memberChanges struct {
	mu      sync.Mutex
	waiting []proposal
	closed  bool
	wake    chan struct{}

	rounds map[raft.ServerID]catchUpRound // used only by manageMembers
}

// maxMemberChanges limits the changes of members that wait.
const maxMemberChanges = 16

// submit gives a proposal to the batcher. In a cluster that is set up, a change of members waits for
// its turn before.
func (r *Replica) submit(p proposal) error {
	if !kernel.ChangesMembers(p.command) || r.state.view().ClusterVersion == "" {
		return r.batcher.submit(p)
	}
	if !r.batcher.isLeading() {
		return ErrNoLeader
	}
	c := &r.memberChanges
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return ErrStopped
	case len(c.waiting) >= maxMemberChanges:
		return ErrBusy
	}
	c.waiting = append(c.waiting, p)
	wait.Signal(c.wake)
	return nil
}

// next takes the oldest waiting change.
func (c *memberChanges) next() (p proposal, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.waiting) == 0 {
		return p, false
	}
	p = c.waiting[0]
	c.waiting = c.waiting[1:]
	return p, true
}

func (c *memberChanges) close() {
	c.mu.Lock()
	c.closed = true
	refused := c.waiting
	c.waiting = nil
	c.mu.Unlock()
	failAll(refused, ErrStopped)
}

// manageMembers makes the changes of members while this member leads. Otherwise it finds out whether
// this member was removed.
func (r *Replica) manageMembers() {
	defer r.memberChanges.close()
	tick := time.NewTicker(r.cfg.ElectionTimeout / 2)
	defer tick.Stop()
	settled := false // there was nothing to do at the last tick
	for leaderless := 0; ; {
		switch {
		case len(r.memberChanges.rounds) > 0 && r.currentRaft().State() == raft.Leader:
			tick.Reset(alignPause) // the cluster can lose a member more as soon as the one that catches up votes
		case settled:
			tick.Reset(2 * r.cfg.ElectionTimeout)
		default:
			tick.Reset(r.cfg.ElectionTimeout / 2)
		}
		select {
		case <-r.memberChanges.wake:
			for p, ok := r.memberChanges.next(); ok; p, ok = r.memberChanges.next() {
				r.changeMembers(p)
			}
			settled = false
		case <-tick.C:
			if r.currentRaft().State() == raft.Leader {
				leaderless = 0
				_, settled = r.alignConfiguration()
				continue
			}
			if _, leader := r.currentRaft().LeaderWithID(); leader != "" {
				leaderless = 0
			} else {
				leaderless++
			}
			settled = leaderless == 0
			if r.stopIfRemoved(leaderless) {
				return
			}
			if leaderless > 0 && leaderless%leaderlessTicks == 0 {
				r.reclaimAddress()
			}
		case <-r.stop:
			return
		}
	}
}

// changeMembers makes one change of members, or refuses it. Before, it completes what earlier changes
// have left to do in the configuration.
func (r *Replica) changeMembers(p proposal) {
	refusal, err := r.checkMemberChange(p.command)
	if refusal != nil {
		p.done(*refusal, nil)
		return
	}
	// A member is usually moved as soon as its update succeeds. Until the configuration has followed, its vote may be needed.
	c, _ := kernel.DecodeCommand(p.command) // checkMemberChange has reported any error
	update, moves := c.(*kernel.UpdateMember)
	applied := make(chan proposalOutcome, 1)
	if err == nil {
		err = r.batcher.submit(proposal{command: p.command, done: func(result ProposeResult, err error) {
			if !moves {
				p.done(result, err)
			}
			applied <- proposalOutcome{result, err}
		}})
	}
	if err != nil {
		p.done(ProposeResult{}, err)
		return
	}
	o := <-applied
	r.alignConfiguration()
	if !moves {
		return
	}
	for deadline := time.Now().Add(2 * r.cfg.ElectionTimeout); o.err == nil && o.result.Err == nil && r.votesAtOldAddress(new(update.Target())); r.alignConfiguration() {
		if time.Now().After(deadline) || !r.pause(alignPause) {
			o = proposalOutcome{err: fmt.Errorf("%w: the member may still be needed at its old address", ErrUnknown)}
		}
	}
	p.done(o.result, o.err)
}

// votesAtOldAddress reports whether the committed configuration has a member as a voter at none of its addresses.
func (r *Replica) votesAtOldAddress(m *kernel.Member) bool {
	current, err := r.committedConfiguration()
	return err != nil || len(peerAddrs(m)) > 0 && slices.ContainsFunc(current.servers, func(s raft.Server) bool {
		return s.ID == serverID(m.ID) && s.Suffrage == raft.Voter && !slices.Contains(peerAddrs(m), raftrpc.HostPort(s.Address))
	})
}

// alignConfiguration makes raft's configuration follow the table of members. possible reports whether members can be changed
// further: nothing is left to do but to promote members that have not caught up, and to remove or move voters that the cluster cannot
// spare, which may wait for just that change. settled reports that there are no such voters, either.
func (r *Replica) alignConfiguration() (possible, settled bool) {
	for {
		rf := r.currentRaft()
		term := rf.CurrentTerm()
		// The entries of earlier terms are applied, when one of this term is.
		if rf.State() != raft.Leader || r.state.lastCommandTerm.Load() != term {
			return false, false
		}
		current, err := r.committedConfiguration()
		if err != nil {
			r.warnf("members: %v", err)
			return false, false
		}
		table, version, _ := r.Cluster()
		if version == "" {
			return false, false
		}
		r.memberChanges.forgetRounds(current.servers)
		step := nextStep(current.servers, table, serverID(r.cfg.ID), crowds(current.servers, r.Applied().Labels), r.currentAddress,
			func(s *raft.Server) bool { return r.followerCaughtUp(s, term) },
			func(id raft.ServerID) bool { return r.canSpare(id, current.servers) })
		if step.kind == stepNone || step.kind == stepWait {
			return true, step.kind == stepNone
		}
		if err := r.changeConfiguration(rf, step, current); err != nil {
			if rf.State() == raft.Leader {
				r.warnf("members: %s: %v; retrying", step, err)
			}
			return false, false
		}
		r.logf("members: %s", step)
		if step.kind == stepTransfer {
			return false, false
		}
	}
}

// changeConfiguration makes one change and waits until it is committed. raft refuses it if the
// configuration is no longer the current one.
func (r *Replica) changeConfiguration(rf *raftInstance, step configurationStep, current *committedConfiguration) error {
	s, timeout := step.server, r.cfg.RequestTimeout()
	switch {
	case step.kind == stepTransfer:
		successor, ok := r.successor(current)
		if !ok {
			return errNoSuccessor
		}
		return rf.await(rf.LeadershipTransferToServer(successor.ID, successor.Address))
	case step.kind == stepRemove:
		return rf.await(rf.RemoveServer(s.ID, current.index, timeout))
	case step.kind == stepDemote:
		return rf.await(rf.DemoteVoter(s.ID, current.index, timeout))
	case step.kind == stepAddress:
		defer r.transport.ChangingAddress(s)()
	}
	if step.kind == stepPromote || s.Suffrage == raft.Voter {
		return rf.await(rf.AddVoter(s.ID, s.Address, current.index, timeout))
	}
	return rf.await(rf.AddNonvoter(s.ID, s.Address, current.index, timeout))
}

var errNoSuccessor = errors.New("no other voter is reachable")

// String describes the step for the log.
func (s configurationStep) String() string {
	format := map[stepKind]string{
		stepTransfer: "transferring leadership because this member (%s at %s) was removed",
		stepRemove:   "removing %s at %s",
		stepDemote:   "demoting %s (previously at %s) to learner until it catches up at its new address",
		stepAddress:  "changing the address of %s to %s",
		stepAdd:      "adding %s at %s as a learner until it catches up",
		stepPromote:  "promoting %s at %s to voter",
	}[s.kind]
	return fmt.Sprintf(format, s.server.ID, s.server.Address)
}
