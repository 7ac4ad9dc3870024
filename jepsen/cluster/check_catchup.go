package cluster

import (
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// catchUpTimeouts is the number of election timeouts within which a restarted member must catch up. The leader may not
// notice the restart until the next heartbeat, which can take half a timeout.
const catchUpTimeouts = 2

// CheckCatchUp reports restarted members that took too long to catch up. It is part of the "service" checker.
func CheckCatchUp(r *jepsen.Run, c *jepsen.Collector) {
	for _, back := range Restarts(r) {
		limit := catchUpTimeouts * r.Election
		if restoredDuring(r, back.At, back.At+int64(back.CatchUpTime)) {
			limit += r.Election // a restore can make the snapshot in transit obsolete, requiring a second transfer
		}
		switch idle := withoutProgress(r, back); {
		case limit == 0:
		case idle > limit:
			c.Add(anomaly.StalledReplica, "", back.At+int64(back.CatchUpTime),
				"%s returned at %s, after all faults were healed, and applied nothing for %v although it was behind; the limit is %v with an election timeout of %v",
				back.Member, jepsen.Seconds(back.At), idle, limit, r.Election).Cite(back)
		case back.CatchUpTime > limit && !r.ShortRequests:
			c.Add(anomaly.StalledReplica, "", back.At+int64(back.CatchUpTime),
				"%s returned at %s, after all faults were healed, and after %v had not caught up with the entries applied before its return; the limit is %v with an election timeout of %v",
				back.Member, jepsen.Seconds(back.At), back.CatchUpTime, limit, r.Election).Cite(back)
		}
	}
}

// withoutProgress returns the longest interval in which a member applied no entries while catching up.
func withoutProgress(r *jepsen.Run, back Restart) time.Duration {
	longest := int64(0)
	last := back.At
	until := back.At + int64(back.CatchUpTime)
	for i := range r.Commits {
		if c := &r.Commits[i]; c.Member == back.Member && last < c.At && c.At < until {
			longest = max(longest, c.At-last)
			last = c.At
		}
	}
	return time.Duration(max(longest, until-last))
}

// restoredDuring reports whether a snapshot or table was restored between from and to.
func restoredDuring(r *jepsen.Run, from, to int64) bool {
	return slices.ContainsFunc(r.Commits, func(k jepsen.Commit) bool { return from < k.At && k.At < to && k.Swaps() })
}

// Restart describes a member that restarted after the last fault.
type Restart struct {
	Member string
	// At is the time at which the member started Raft or a leader was elected, whichever is later.
	At int64
	// CatchUpTime is how long after At the member took to apply the entries that the cluster had applied before its
	// restart. Until then, it serves no local reads and does not count toward a write quorum.
	CatchUpTime time.Duration
}

// Restarts lists the members that restarted after the last fault and were not destroyed, in restart order.
func Restarts(r *jepsen.Run) []Restart {
	var out []Restart
	newest := map[string]int{}
	seen := map[jepsen.Incarnation]bool{}
	for _, role := range r.Roles {
		newest[role.Member] = role.Life
	}
	for _, role := range r.Roles {
		at := jepsen.Incarnation{Member: role.Member, Life: role.Life}
		if !seen[at] && r.QuietAt > 0 && role.At >= r.QuietAt && role.Life == newest[role.Member] &&
			!r.Absent[role.Member] && !atOtherAddress(r, role.Member, role.At) {
			out = append(out, restartOf(r, role))
		}
		seen[at] = true
	}
	return out
}

// atOtherAddress reports whether the member table lacked the member's address at the given time, as happens when a
// clone has replaced it. The member needs several election timeouts to detect this.
func atOtherAddress(r *jepsen.Run, member string, at int64) bool {
	last := tableAt(r, at)
	return last != nil && !slices.ContainsFunc(last.Servers, func(s jepsen.MemberInfo) bool { return r.MemberName(s.Addr) == member })
}

// restartOf computes a member's Restart from the first role that it reported after the restart.
func restartOf(r *jepsen.Run, first jepsen.Role) Restart {
	lacks := uint64(0)
	at := first.At
	until := r.End
	for _, c := range r.Commits {
		if c.At <= first.At {
			lacks = max(lacks, c.LogIndex)
		}
	}
	for _, c := range r.Commits {
		if c.Member == first.Member && c.Life == first.Life && c.LogIndex >= lacks {
			until = max(c.At, first.At) // all entries may already have been on disk
			break
		}
	}
	for _, role := range r.Roles {
		if role.State == "leader" && role.At <= until {
			at = max(at, role.At)
		}
	}
	return Restart{Member: first.Member, At: at, CatchUpTime: time.Duration(until - at)}
}

// Evidence implements [anomaly.Witness].
func (r Restart) Evidence() anomaly.Evidence {
	return anomaly.Event(r.Member, r.At, "%s returns to the cluster", r.Member)
}
