package jepsen

import (
	"slices"
	"strings"
)

// checkMembers checks who votes and leads while members are added and removed. A leader has the votes of
// a majority of the voters in the configuration that it uses. A member that was removed does not lead any
// more. In the end the table of members and Raft's configuration agree, on every member.
func checkMembers(r *Run, _ Limits) Result {
	c := &collector{checker: "members"}
	if len(r.Configurations) > 0 {
		checkElections(r, c)
		checkSettled(r, c)
		checkMemberChanges(r, c)
	}
	return c.result()
}

// checkElections checks each leader against the votes and the configurations before its election.
func checkElections(r *Run, c *collector) {
	type ballot struct {
		voter, candidate string
		term             uint64
	}
	given := map[ballot]bool{} // read by key only
	for i := range r.Votes {
		v := &r.Votes[i]
		given[ballot{v.Member, r.member(v.Candidate), v.Term}] = true
	}
	used, committed, next := map[string]*Configuration{}, (*Configuration)(nil), 0
	for i := range r.Roles {
		o := &r.Roles[i]
		for ; next < len(r.Configurations) && r.Configurations[next].At <= o.At; next++ {
			switch k := &r.Configurations[next]; {
			case k.Stage != Applied:
				used[k.Member] = k
			case committed == nil || k.Index > committed.Index:
				committed = k
			}
		}
		k := used[o.Member]
		if o.State != "leader" || k == nil {
			continue
		}
		c.operations++
		var voters, votes []string
		unreported := false // there is a copy of a member's disk at another address, whose votes nobody reports
		for _, s := range k.Servers {
			if name := r.member(s.Addr); s.Votes {
				unreported = unreported || name == s.Addr
				voters = append(voters, name)
				if given[ballot{name, o.Member, o.Term}] {
					votes = append(votes, name)
				}
			}
		}
		if len(votes) <= len(voters)/2 && !unreported {
			c.add("", o.At, "%s (incarnation %d) became leader of term %d at %s with votes from %q, but the voters in its configuration are %q",
				o.Member, o.Life, o.Term, sec(o.At), votes, voters)
		}
		if committed != nil && committed.Term < o.Term && !r.mayLead(o.Member, committed, r.Configurations[:next]) {
			c.add("", o.At, "%s (incarnation %d) became leader of term %d at %s, but has not been a voter since the configuration in entry %d, committed by %s: %s",
				o.Member, o.Life, o.Term, sec(o.At), committed.Index, sec(committed.At), namesOf(r, committed.Servers))
		}
	}
}

// mayLead reports whether a member votes in the last committed configuration, or in a later one that it has stored. A member
// uses a configuration before it is committed (Raft dissertation, section 4.1).
func (r *Run) mayLead(member string, committed *Configuration, reported []Configuration) bool {
	votes := func(s Server) bool { return s.Votes && r.member(s.Addr) == member }
	return slices.ContainsFunc(committed.Servers, votes) || slices.ContainsFunc(reported, func(k Configuration) bool {
		return k.Member == member && k.Index > committed.Index && k.Term >= committed.Term && slices.ContainsFunc(k.Servers, votes)
	})
}

// checkSettled compares the last table of members with Raft's configuration, and that with the one that
// each member uses. There must have been time since the last change.
func checkSettled(r *Run, c *collector) {
	var table *Table
	var committed *Configuration
	used := map[string]*Configuration{}
	for i := range r.Tables {
		if t := &r.Tables[i]; table == nil || t.LogIndex > table.LogIndex {
			table = t
		}
	}
	for i := range r.Configurations {
		k := &r.Configurations[i]
		if k.Stage != Applied {
			used[k.Member] = k
		} else if committed == nil || k.Index > committed.Index {
			committed = k
		}
	}
	if !r.Whole || table == nil || committed == nil || r.End < max(r.QuietAt, table.At)+int64(settle) {
		return
	}
	c.operations++
	if want, have := namesOf(r, settledServers(r, table.Servers)), namesOf(r, settledServers(r, committed.Servers)); want != have {
		c.add("", r.End, "the member table has contained %s since log index %d, applied at %s, but the Raft configuration in entry %d, committed by %s, is still %s at the end",
			want, table.LogIndex, sec(table.At), committed.Index, sec(committed.At), have)
	}
	for _, s := range table.Servers {
		name := r.member(s.Addr)
		k := used[name]
		if k == nil || r.Absent[name] {
			continue
		}
		c.operations++
		if want, have := namesOf(r, committed.Servers), namesOf(r, k.Servers); want != have {
			c.add("", r.End, "%s uses the configuration %s at the end, but the committed configuration in entry %d is %s", name, have, committed.Index, want)
		}
	}
}

// settledServers returns the servers as they are to be at the end, when all have caught up and vote. If a machine was
// destroyed, nobody is there to do so, nor to take the address back from a copy.
func settledServers(r *Run, list []Server) []Server {
	list = slices.DeleteFunc(slices.Clone(list), func(s Server) bool { return len(r.Absent) > 0 && r.Addrs[s.Addr] == "" })
	for i := range list {
		list[i].Votes = list[i].Votes || r.Absent[r.member(list[i].Addr)]
	}
	return list
}

// namesOf lists servers in a form that can be compared: "m1 m4 m2(no vote)", with ids.
func namesOf(r *Run, list []Server) string {
	names := make([]string, len(list))
	for i, s := range list {
		names[i] = r.member(s.Addr) + "=" + s.ID
		if !s.Votes {
			names[i] += " (non-voter)"
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
