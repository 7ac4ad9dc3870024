package etcdv2

import (
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// checkUnanswered detects writes that a member applied before closing the connection without a
// response. Many clients and proxies retry such a request, which applies it twice. A member that
// shuts down must therefore respond to every request that it has read, and may close a connection
// only if the request had no effect.
//
// Only writes with a value are checked, because their unique values identify them in the committed
// log. Two DELETEs of the same key are indistinguishable.
//
// An "outcome unknown" error is also a violation if the member remained leader throughout and had
// enough time to determine the outcome.
//
// An operation is exempt if the client abandoned it or if it overlaps an outage of the member.
// Result.Operations counts the operations that received no response and are not exempt.
func checkUnanswered(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "unanswered"}
	done := firstWith(r.Commits)
	repeated := map[string]bool{}
	for i := range r.History { // the final write of a run is retried with the same value, so exempt acknowledged values
		if o := &r.History[i]; o.Arg != "" && o.Outcome == jepsen.OK {
			repeated[o.Arg] = true
		}
	}
	for i := range r.History {
		o := &r.History[i]
		if o.Arg == "" || o.Outcome != jepsen.Unknown || repeated[o.Arg] {
			continue
		}
		if o.GaveUp || o.Status != 0 || o.ErrorCode != 0 && !knewOutcome(r, o) || outageDuring(r, o) {
			continue
		}
		c.Operations++
		if g, ok := done[o.Arg]; ok {
			c.Add(anomaly.LostResponse, o.Key, o.Return, "%s got no response (%s), but was applied as event %d (%s)",
				r.Describe(o), o.Error, g.Index, g)
		}
	}
	return c.Result()
}

// A member that stays leader from soon before a request until soon after it must be able to determine the outcome,
// unless the request times out.
const soon = time.Second

// minRequestTimeout is below the shortest request timeout of a simulated member, which is 250 ms plus two election
// timeouts of 200 ms.
const minRequestTimeout = 600 * time.Millisecond

// knewOutcome reports whether a member returned "outcome unknown" although it could have determined the outcome.
func knewOutcome(r *jepsen.Run, o *jepsen.Operation) bool {
	if !strings.Contains(o.Error, outcomeUnknown) || o.Return-o.Call > int64(minRequestTimeout) {
		return false
	}
	leads := false
	for i := range r.Roles {
		switch role := &r.Roles[i]; {
		case role.Member != r.MemberName(o.Member) || role.At > o.Return+int64(soon):
		case role.At > o.Call-int64(soon):
			return false
		default:
			leads = role.State == "leader"
		}
	}
	return leads
}

// outageDuring reports whether o overlaps an outage of its member.
func outageDuring(r *jepsen.Run, o *jepsen.Operation) bool {
	member := r.MemberName(o.Member)
	for _, out := range r.Outages {
		if out.Member == member && out.From <= o.Return && out.To >= o.Call {
			return true
		}
	}
	return false
}

// firstWith maps each value to the first event that wrote it.
func firstWith(commits []jepsen.Commit) map[string]loggedEvent {
	first := map[string]loggedEvent{}
	for i := range commits {
		k := &commits[i]
		for j := range k.Events {
			e := &k.Events[j]
			if known, ok := first[e.Value]; e.Value != "" && (!ok || k.At < known.At) {
				first[e.Value] = loggedEvent{Event: e, Commit: k}
			}
		}
	}
	return first
}
