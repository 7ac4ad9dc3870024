package replica

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
)

// PlaceholderAddr is the address of a member that was restored or recovered offline, until it starts and publishes its own.
const PlaceholderAddr = "127.0.0.1:2380"

// Votes reports whether this member has applied a configuration in which it is a voter.
func (r *Replica) Votes() bool {
	current, err := r.committedConfiguration()
	return err == nil && current.votes(r.cfg.ID)
}

func (c *committedConfiguration) votes(id uint64) bool {
	i := c.find(id)
	return i >= 0 && c.servers[i].Suffrage == raft.Voter
}

// CheckVoter returns nil if the cluster can rely on this member's vote: its promotion is committed, and has reached all
// responding voters. A voter that lacks it would reject this member as a candidate. h is the result of Health.
func (r *Replica) CheckVoter(h *Health) error {
	current, err := r.committedConfiguration()
	switch {
	case err != nil:
		return err
	case !current.votes(r.cfg.ID):
		r.voteReplicated.Store(false)
		return errors.New("this member is not a voter yet")
	case h.Replicated >= current.index:
		r.voteReplicated.Store(true) // later changes concern other members
	case !r.voteReplicated.Load():
		return errors.New("this member's promotion to voter has not been replicated to all voters yet")
	}
	return nil
}

// confirmMembers waits on the leader until all members vote, have published their names and addresses, have responded to a
// new request, and have what is committed now. After an election timeout it returns what is missing.
func (r *Replica) confirmMembers() (missing []string) {
	rf := r.currentRaft()
	term, commit, responded := rf.CurrentTerm(), rf.CommitIndex(), r.pollVoters()
	r.awaitCondition(func() bool {
		current, err := r.committedConfiguration()
		if err != nil || rf.State() != raft.Leader || r.state.lastCommandTerm.Load() != term {
			missing = []string{"a leader change is in progress"}
			return false
		}
		missing = nil
		table, _, _ := r.Cluster()
		for _, m := range r.members() {
			switch p := r.transport.Progress(serverID(m.ID)); {
			case r.MemberRemoved(m.ID):
				missing = append(missing, m.label()+" is being removed")
			case !m.Voter || !current.votes(m.ID):
				missing = append(missing, m.label()+" is not a voter yet")
			case m.Name == "" && !slices.ContainsFunc(table, func(k kernel.Member) bool { return k.ID == m.ID && len(k.ClientURLs) > 0 }):
				missing = append(missing, m.label()+" has not published its name yet")
			case m.ID == r.cfg.ID && m.Addr == PlaceholderAddr && m.Addr != r.cfg.Addr:
				missing = append(missing, m.label()+" has not published its address yet")
			case m.ID == r.cfg.ID:
			case !responded(serverID(m.ID)) || p.Term != term:
				missing = append(missing, m.label()+" did not respond to the latest heartbeat")
			case p.Match < max(commit, current.index):
				missing = append(missing, m.label()+" has not caught up")
			}
		}
		return len(missing) == 0
	})
	return missing
}
