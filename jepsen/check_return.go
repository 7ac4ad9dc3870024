package jepsen

import (
	"slices"
	"time"
)

// usefulWithin is the time, in election timeouts, that a member has to catch up after it comes
// back. Its leader may find out only with the next heartbeat, and pauses up to half a timeout
// between two of them.
const usefulWithin = 2

// checkReturns finds members that took too long to catch up.
func (s *serviceCheck) checkReturns() {
	for _, back := range s.run.Returns() {
		limit := usefulWithin * s.run.Election
		if s.run.restoredDuring(back.At, back.At+int64(back.Useless)) {
			limit += s.run.Election // the snapshot that it got may have been too old then, and it needed another
		}
		switch idle := s.run.withoutProgress(back); {
		case limit == 0:
		case idle > limit:
			s.c.add("", back.At+int64(back.Useless), "%s returned at %s, after all faults were healed, and applied nothing for %v although it was behind; the limit is %v with an election timeout of %v",
				back.Member, sec(back.At), idle, limit, s.run.Election)
		case back.Useless > limit && !s.run.ShortRequests:
			s.c.add("", back.At+int64(back.Useless), "%s returned at %s, after all faults were healed, and after %v had not caught up with the entries applied before its return; the limit is %v with an election timeout of %v",
				back.Member, sec(back.At), back.Useless, limit, s.run.Election)
		}
	}
}

// withoutProgress returns the longest time in which a member applied nothing before it had caught up.
func (r *Run) withoutProgress(back Return) time.Duration {
	longest, last, until := int64(0), back.At, back.At+int64(back.Useless)
	for i := range r.Commits {
		if c := &r.Commits[i]; c.Member == back.Member && last < c.At && c.At < until {
			longest, last = max(longest, c.At-last), c.At
		}
	}
	return time.Duration(max(longest, until-last))
}

// restoredDuring reports whether clients restored an archive or a table in a time.
func (r *Run) restoredDuring(from, to int64) bool {
	return slices.ContainsFunc(r.Commits, func(k Commit) bool { return from < k.At && k.At < to && k.Swaps() })
}

// Return is a member that came back after the last fault.
type Return struct {
	Member string
	// At is the time when it had read its disk and started Raft, or when its leader was elected if
	// that was later.
	At int64
	// Useless is how long from then on it had not yet applied all entries that any member had
	// applied when it came back. During this time it answers nothing from its local view, and no
	// write can count on it.
	Useless time.Duration
}

// Returns lists the members that came back after the last fault and were not destroyed, in the
// order in which they did.
func (r *Run) Returns() []Return {
	type life struct {
		member string
		n      int
	}
	var out []Return
	newest, seen := map[string]int{}, map[life]bool{} // read by key only
	for _, role := range r.Roles {
		newest[role.Member] = role.Life
	}
	for _, role := range r.Roles {
		at := life{role.Member, role.Life}
		if !seen[at] && r.QuietAt > 0 && role.At >= r.QuietAt && role.Life == newest[role.Member] && !r.Absent[role.Member] && !r.atOtherAddress(role.Member, role.At) {
			out = append(out, r.returned(role))
		}
		seen[at] = true
	}
	return out
}

// atOtherAddress reports whether the cluster had a member at another address at a time, because a copy of its disk
// had run there. The member must find that out first, and that takes some election timeouts.
func (r *Run) atOtherAddress(member string, at int64) bool {
	var last *Table
	for i := range r.Tables {
		if t := &r.Tables[i]; t.At <= at && (last == nil || t.LogIndex > last.LogIndex) {
			last = t
		}
	}
	return last != nil && !slices.ContainsFunc(last.Servers, func(s Server) bool { return r.member(s.Addr) == member })
}

// returned computes the Return of a member from its first role on.
func (r *Run) returned(first Role) Return {
	lacks, at, until := uint64(0), first.At, r.End
	for _, c := range r.Commits {
		if c.At <= first.At {
			lacks = max(lacks, c.LogIndex)
		}
	}
	for _, c := range r.Commits {
		if c.Member == first.Member && c.Life == first.Life && c.LogIndex >= lacks {
			until = max(c.At, first.At) // its disk may have had all entries
			break
		}
	}
	for _, role := range r.Roles {
		if role.State == "leader" && role.At <= until {
			at = max(at, role.At)
		}
	}
	return Return{Member: first.Member, At: at, Useless: time.Duration(until - at)}
}
