package health

import (
	"errors"
	"slices"

	"holdfast/kernel"
	"holdfast/node/internal/members"

	"github.com/hashicorp/raft"
)

// ErrLearner is returned by [Checker.CheckVoter] on a learner.
var ErrLearner = errors.New("this member is not a voter yet")

// CheckVoter returns nil if this member's promotion to voter is committed and replicated to all responding voters. A
// voter that lacks the promotion would reject this member as a candidate. h is the result of Report.
func (c *Checker) CheckVoter(h *Report) error {
	current, err := c.roster.Committed()
	switch {
	case err != nil:
		return err
	case !current.IsVoter(c.roster.Self.ID):
		c.voteReplicated.Store(false)
		return ErrLearner
	case h.Replicated >= current.Index:
		c.voteReplicated.Store(true) // later configuration changes do not affect this member's vote
	case !c.voteReplicated.Load():
		return errors.New("this member's promotion to voter has not been replicated to all voters yet")
	}
	return nil
}

// confirmMembers runs on the leader. It waits until all members have joined, have published their names and addresses,
// have responded to a new heartbeat, and have reached the current commit index. After an election timeout it returns
// the unmet conditions.
func (c *Checker) confirmMembers() (missing []string) {
	rf := c.roster.Raft()
	term := rf.CurrentTerm()
	commit := rf.CommitIndex()
	responded := c.roster.Poll()
	c.roster.Await(c.ctx, func() bool {
		current, err := c.roster.Committed()
		if err != nil || rf.State() != raft.Leader || c.roster.LastCommandTerm() != term {
			missing = []string{"a leader change is in progress"}
			return false
		}
		missing = nil
		table, _ := c.roster.Table()
		for _, m := range c.Members() {
			p := c.roster.Progress(m.ID)
			isSelf := m.ID == c.roster.Self.ID
			isVoter := m.Voter && current.IsVoter(m.ID)
			hasClientURLs := func(k kernel.Member) bool { return k.ID == m.ID && len(k.ClientURLs) > 0 }
			switch {
			case c.roster.Applied().MemberRemoved(m.ID):
				missing = append(missing, m.Label()+" is being removed")
			case !m.Learner && !isVoter:
				missing = append(missing, m.Label()+" is not a voter yet")
			case m.Name == "" && !slices.ContainsFunc(table, hasClientURLs):
				missing = append(missing, m.Label()+" has not published its name yet")
			case isSelf && m.Addr == members.PlaceholderAddr && m.Addr != c.roster.Self.Addr:
				missing = append(missing, m.Label()+" has not published its address yet")
			case isSelf:
				continue // the remaining checks apply only to followers
			case !responded(members.ServerID(m.ID)) || p.Term != term:
				missing = append(missing, m.Label()+" did not respond to the latest heartbeat")
			case p.Match < max(commit, current.Index):
				missing = append(missing, m.Label()+" has not caught up")
			}
		}
		return len(missing) == 0
	})
	return missing
}
