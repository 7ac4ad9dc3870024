package replica

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// RaftStats returns raft's own view of its state, under the keys that Consul shows, too.
func (r *Replica) RaftStats() map[string]string { return r.currentRaft().Stats() }

// Answers reports whether a member has answered recently. Only the leader knows.
func (r *Replica) Answers(id uint64) bool { return r.answers(serverID(id)) }

// MemberRemoved reports whether this member has applied the removal of a member.
func (r *Replica) MemberRemoved(id uint64) bool { return r.state.view().MemberRemoved(id) }

// Contact is what a leader knows about a member.
type Contact struct {
	Since       time.Duration // since its last answer; 0 for the leader itself
	Term, Index uint64        // of the last entry that it is known to have
	Answers     bool
}

// Contact returns what this leader knows about a member.
func (r *Replica) Contact(id uint64) Contact {
	rf := r.currentRaft()
	if id == r.cfg.ID {
		return Contact{Term: rf.CurrentTerm(), Index: rf.LastIndex(), Answers: true}
	}
	p := r.transport.Progress(serverID(id))
	return Contact{time.Since(p.Answered), p.Term, p.Match, r.answers(serverID(id))}
}

// TransferLeadership makes another voter the leader: the one with an id, or, for 0, the one that has most
// of the log. It returns ErrNoLeader if this member does not lead.
func (r *Replica) TransferLeadership(id uint64) error {
	rf := r.currentRaft()
	if rf.State() != raft.Leader {
		return ErrNoLeader
	}
	current := &committedConfiguration{servers: rf.GetConfiguration().Configuration().Servers}
	to, ok := r.successor(current)
	if id != 0 {
		i := current.find(id)
		if ok = i >= 0 && current.servers[i].Suffrage == raft.Voter; ok {
			to = current.servers[i]
		}
	}
	if !ok {
		return errNoSuccessor
	}
	if err := rf.await(rf.LeadershipTransferToServer(to.ID, to.Address)); err != nil {
		return fmt.Errorf("transfer leadership to %s: %w", to.ID, err)
	}
	return nil
}
