package health

import (
	"slices"

	"holdfast/kernel"
	"holdfast/node/internal/members"
)

// confirmMembers runs on the leader. It waits until all members have joined, have published their names and addresses,
// have responded to a new heartbeat, and have reached the current commit index. After an election timeout it returns
// the unmet conditions.
func (c *Checker) confirmMembers() (missing []string) {
	raftNode := c.roster.Raft()
	term := raftNode.CurrentTerm()
	commit := raftNode.CommitIndex()
	responded := c.roster.Poll()
	c.roster.Await(c.ctx, func() bool {
		configuration, err := c.roster.Committed()
		if err != nil || !c.roster.IsLeader() || c.roster.LastCommandTerm() != term {
			missing = []string{"a leader change is in progress"}
			return false
		}
		missing = nil
		table, _ := c.roster.Table()
		for _, member := range c.Members() {
			progress := c.roster.Progress(member.ID)
			isSelf := member.ID == c.roster.Self.ID
			isVoter := member.Voter && configuration.IsVoter(member.ID)
			hasClientURLs := func(entry kernel.Member) bool { return entry.ID == member.ID && len(entry.ClientURLs) > 0 }
			switch {
			case c.roster.Applied().MemberRemoved(member.ID):
				missing = append(missing, member.Label()+" is being removed")
			case !member.Learner && !isVoter:
				missing = append(missing, member.Label()+" is not a voter yet")
			case member.Name == "" && !slices.ContainsFunc(table, hasClientURLs):
				missing = append(missing, member.Label()+" has not published its name yet")
			case isSelf && c.roster.Moving() && member.Addr != c.roster.Addr():
				missing = append(missing, member.Label()+" has not published its address yet")
			case isSelf:
				continue // the remaining checks apply only to followers
			case !responded(members.ServerID(member.ID)) || progress.Term != term:
				missing = append(missing, member.Label()+" did not respond to the latest heartbeat")
			case progress.Match < max(commit, configuration.Index):
				missing = append(missing, member.Label()+" has not caught up")
			}
		}
		return len(missing) == 0
	})
	return missing
}
