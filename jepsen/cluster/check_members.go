package cluster

import (
	"math"
	"slices"
	"sort"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// checkMembers checks elections and membership changes. A leader must be elected by a majority of the voters in its
// configuration, and a removed member must not become leader. At the end of the run, the member table and the Raft
// configuration must agree on every member.
func checkMembers(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "members"}
	if len(r.Configurations) > 0 {
		checkElections(r, c)
		checkSettled(r, c)
		checkMemberChanges(r, c)
	}
	return c.Result()
}

// checkElections checks each election against the votes cast and the configurations in effect.
func checkElections(r *jepsen.Run, c *jepsen.Collector) {
	type ballot struct {
		voter, candidate string
		term             uint64
	}
	given := map[ballot]bool{}
	for i := range r.Votes {
		v := &r.Votes[i]
		given[ballot{voter: v.Member, candidate: r.MemberName(v.Candidate), term: v.Term}] = true
	}
	for i := range r.Roles {
		o := &r.Roles[i]
		earlier := r.Configurations[:sort.Search(len(r.Configurations), func(i int) bool {
			return r.Configurations[i].At > o.At
		})]
		k := usedBy(o.Member, earlier)
		committed := lastCommitted(earlier)
		if o.State != "leader" || k == nil {
			continue
		}
		c.Operations++
		var voters, votes []string
		unreported := false // set if a voter is a clone at another address, whose votes are not reported
		for _, s := range k.Servers {
			if name := r.MemberName(s.Addr); s.Votes {
				unreported = unreported || name == s.Addr
				voters = append(voters, name)
				if given[ballot{voter: name, candidate: o.Member, term: o.Term}] {
					votes = append(votes, name)
				}
			}
		}
		if len(votes) <= len(voters)/2 && !unreported {
			c.Add(anomaly.InvalidElection, "", o.At,
				"%s became leader of term %d at %s with votes from %q, but the voters in its configuration are %q",
				o.Member, o.Term, jepsen.Seconds(o.At), votes, voters).Cite(o)
		}
		if committed != nil && committed.Term < o.Term && !mayLead(r, o.Member, committed, earlier) {
			c.Add(anomaly.InvalidElection, "", o.At,
				"%s became leader of term %d at %s, but has not been a voter since the configuration in entry %d, committed by %s: %s",
				o.Member, o.Term, jepsen.Seconds(o.At), committed.Index, jepsen.Seconds(committed.At),
				namesOf(r, committed.Servers)).Cite(o)
		}
	}
}

// usedBy returns the configuration that a member uses after the given reports, or nil.
func usedBy(member string, reported []jepsen.Configuration) *jepsen.Configuration {
	return jepsen.LastWhere(reported, func(k *jepsen.Configuration) bool { return k.Member == member && k.Stage != jepsen.Applied })
}

// lastCommitted returns the first report of the latest committed configuration, or nil.
func lastCommitted(reported []jepsen.Configuration) (last *jepsen.Configuration) {
	for i := range reported {
		if k := &reported[i]; k.Stage == jepsen.Applied && (last == nil || k.Index > last.Index) {
			last = k
		}
	}
	return last
}

// tableAt returns the first report of the latest member table at the given time, or nil.
func tableAt(r *jepsen.Run, at int64) (last *jepsen.Table) {
	for i := range r.Tables {
		if t := &r.Tables[i]; t.At <= at && (last == nil || t.LogIndex > last.LogIndex) {
			last = t
		}
	}
	return last
}

// mayLead reports whether a member is a voter in the last committed configuration or in a later one that it has stored.
// A configuration takes effect before it is committed (Raft dissertation, section 4.1).
func mayLead(r *jepsen.Run, member string, committed *jepsen.Configuration, reported []jepsen.Configuration) bool {
	votes := func(s jepsen.MemberInfo) bool { return s.Votes && r.MemberName(s.Addr) == member }
	return slices.ContainsFunc(committed.Servers, votes) || slices.ContainsFunc(reported, func(k jepsen.Configuration) bool {
		return k.Member == member && k.Index > committed.Index && k.Term >= committed.Term &&
			slices.ContainsFunc(k.Servers, votes)
	})
}

// checkSettled checks that the final member table, the committed Raft configuration and each member's configuration
// agree. It does nothing if the run ended before the cluster had to recover.
func checkSettled(r *jepsen.Run, c *jepsen.Collector) {
	if r.Complete && r.End >= r.QuietAt+int64(r.RecoveryLimit) {
		compareMembership(r, c)
	}
}

// MembershipAgrees reports whether the latest member table, the committed Raft configuration and each member's
// configuration agree.
func MembershipAgrees(r *jepsen.Run) bool {
	var c jepsen.Collector
	compareMembership(r, &c)
	return len(c.Result().Findings) == 0
}

func compareMembership(r *jepsen.Run, c *jepsen.Collector) {
	table := tableAt(r, math.MaxInt64)
	committed := lastCommitted(r.Configurations)
	if table == nil || committed == nil {
		return
	}
	c.Operations++
	if want, have := namesOf(r, settledServers(r, table.Servers)), namesOf(r,
		settledServers(r, committed.Servers)); want != have {
		c.Add(anomaly.InconsistentMembership, "", r.End,
			"the member table has contained %s since log index %d, applied at %s, but the Raft configuration in entry %d, committed by %s, is still %s at the end",
			want, table.LogIndex, jepsen.Seconds(table.At), committed.Index, jepsen.Seconds(committed.At), have)
	}
	for _, s := range table.Servers {
		name := r.MemberName(s.Addr)
		k := usedBy(name, r.Configurations)
		if k == nil || r.Absent[name] {
			continue
		}
		c.Operations++
		if want, have := namesOf(r, committed.Servers), namesOf(r, k.Servers); want != have {
			c.Add(anomaly.InconsistentMembership, "", r.End,
				"%s uses the configuration %s at the end, but the committed configuration in entry %d is %s",
				name, have, committed.Index, want)
		}
	}
}

// settledServers adjusts list for comparison at the end of a run. Destroyed members can neither catch up nor reclaim
// their address from a clone, so it counts them as voters and omits servers at unknown addresses.
func settledServers(r *jepsen.Run, list []jepsen.MemberInfo) []jepsen.MemberInfo {
	list = slices.DeleteFunc(slices.Clone(list), func(s jepsen.MemberInfo) bool { return len(r.Absent) > 0 && r.Addrs[s.Addr] == "" })
	for i := range list {
		list[i].Votes = list[i].Votes || r.Absent[r.MemberName(list[i].Addr)]
	}
	return list
}

// namesOf formats servers as a sorted, comparable list, such as "m1=ID, m2=ID (non-voter)".
func namesOf(r *jepsen.Run, list []jepsen.MemberInfo) string {
	names := make([]string, len(list))
	for i, s := range list {
		names[i] = r.MemberName(s.Addr) + "=" + s.ID
		if !s.Votes {
			names[i] += " (non-voter)"
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
