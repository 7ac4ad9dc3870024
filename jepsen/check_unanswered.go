package jepsen

import (
	"strings"
	"time"
)

// Outage is a time in which something other than a member may have ended its connections to
// clients, on the clock of the history. To is not before From.
type Outage struct {
	Member   string
	From, To int64
}

// checkUnanswered looks for changes that a member carried out without telling its client: the
// connection ended without an answer. Many clients and
// proxies send such a request again, and then it takes place twice. So a member that stops answers
// what it has read, and a connection may break only if nothing was done.
//
// Only changes with a value count, because the committed log shows for certain whether they took
// place. Nobody knows that of a second DELETE of the same key.
//
// The same holds for an answer that the outcome is unknown, although the member was the leader all the time, and had time
// enough to learn it.
//
// There are two excuses. The client itself gave up, so there was nobody to answer. Or there was an
// outage of the member during the operation. The result counts the operations without an answer
// that have no excuse.
func checkUnanswered(r *Run, _ Limits) Result {
	c := &collector{checker: "unanswered"}
	done, repeated := firstWith(r.Commits), map[string]bool{}
	for i := range r.History { // the last write of a run is sent again until it is confirmed
		if o := &r.History[i]; o.Arg != "" && o.Outcome == OK {
			repeated[o.Arg] = true
		}
	}
	for i := range r.History {
		o := &r.History[i]
		if o.Arg == "" || o.Outcome != Unknown || repeated[o.Arg] {
			continue
		}
		if o.GaveUp || o.Status != 0 || o.ErrorCode != 0 && !r.knewOutcome(o) || r.outageDuring(o) {
			continue
		}
		c.operations++
		if g, ok := done[o.Arg]; ok {
			c.add(o.Key, o.Return, "%s got no response (%s), but was applied as event %d (%s), first applied by %s at %s",
				r.describe(o), o.Error, g.Index, g.Event, g.Member, sec(g.At))
		}
	}
	return c.result()
}

// soon is a time in which no request of a leader times out, and around which none of its roles may change, so that it knows the
// outcomes of its own entries.
const soon = time.Second

// knewOutcome reports whether a member answered that an outcome is unknown, although it must have known it.
func (r *Run) knewOutcome(o *Operation) bool {
	if !strings.Contains(o.Error, outcomeUnknown) || o.Return-o.Call > int64(soon) {
		return false
	}
	leads := false
	for i := range r.Roles {
		switch role := &r.Roles[i]; {
		case role.Member != r.member(o.Member) || role.At > o.Return+int64(soon):
		case role.At > o.Call-int64(soon):
			return false
		default:
			leads = role.State == "leader"
		}
	}
	return leads
}

// outageDuring reports whether an outage of the operation's member overlaps with it.
func (r *Run) outageDuring(o *Operation) bool {
	member := r.member(o.Member)
	for _, out := range r.Outages {
		if out.Member == member && out.From <= o.Return && out.To >= o.Call {
			return true
		}
	}
	return false
}

// firstWith returns the first event with each value.
func firstWith(commits []Commit) map[string]logged {
	first := map[string]logged{}
	for i := range commits {
		k := &commits[i]
		for j := range k.Events {
			e := &k.Events[j]
			if known, ok := first[e.Value]; e.Value != "" && (!ok || k.At < known.At) {
				first[e.Value] = logged{e, k}
			}
		}
	}
	return first
}
