package cluster

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/kernel"
)

// checkInvariants checks the members' reports against the guarantees of Raft and the state machine:
// all members apply the same log in order with the same results, each term has at most one leader,
// and each member votes at most once per term.
//
// The applied index must never decrease, with one exception. If the Raft library gets stuck after
// installing a snapshot, the member rebuilds it in the same process and restores the latest snapshot
// again. The checker recognizes a rebuild by the vote that the member reads back from disk, and
// assumes one if the member has never voted. Reapplied entries are also compared with the log.
func checkInvariants(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "invariants", Operations: len(r.Commits) + len(r.Roles) + len(r.Votes)}
	entries := r.Entries()
	checkAgreement(r, entries, c) // first, because a divergence also makes the merged log inconsistent
	checkLog(entries, c)
	checkProgress(r, c)
	checkTerms(r, c)
	checkVotes(r, c)
	checkVotesPersisted(r, c)
	return c.Result()
}

// checkLog checks that each entry's events have consecutive indexes, and that the store index, cluster time, term and
// clock session do not decrease along the log.
func checkLog(entries []*jepsen.Commit, c *jepsen.Collector) {
	for i, k := range entries {
		want := k.StoreIndex
		for j, e := range slices.Backward(k.Events) {
			if e.Index != want {
				c.Add(anomaly.InvalidTransition, e.Key, k.At,
					"log index %d, applied by %s at %s, ends at store index %d with %d events; event %d should have index %d but has %d",
					k.LogIndex, k.Member, jepsen.Seconds(k.At), k.StoreIndex, len(k.Events), j+1, want, e.Index).Cite(k)
				break
			}
			want--
			if e.Action == jepsen.ActionRestore && j > 0 { // the index may have jumped; see indexFits in etcdv2
				want = min(want, k.Events[j-1].Index)
			}
		}
		if i == 0 {
			continue
		}
		before := entries[i-1]
		// A restore adopts the cluster time of its archive and ends the clock session.
		for _, v := range []struct {
			what      string
			was, then uint64
			may       bool // whether a restore may decrease the value
		}{
			{what: "X-Etcd-Index", was: before.StoreIndex, then: k.StoreIndex},
			{what: "cluster time (ns)", was: uint64(before.Now), then: uint64(k.Now), may: true},
			{what: "the term", was: before.Term, then: k.Term},
			{what: "the clock session", was: before.Session, then: k.Session, may: true},
		} {
			if v.then < v.was && !(v.may && k.SwapsTime()) {
				c.Add(anomaly.InvalidTransition, "", k.At,
					"%s decreases along the log: %d at log index %d (%s, %s), %d at log index %d (%s, %s)",
					v.what, v.was, before.LogIndex, before.Member, jepsen.Seconds(before.At), v.then, k.LogIndex,
					k.Member, jepsen.Seconds(k.At)).Cite(before, k)
			}
		}
	}
}

// checkAgreement checks that all processes report the same entry, results and state for each log index.
func checkAgreement(r *jepsen.Run, entries []*jepsen.Commit, c *jepsen.Collector) {
	diverged := map[string]bool{} // later differences follow from the first
	for i := range r.Commits {
		k := &r.Commits[i]
		at, ok := slices.BinarySearchFunc(entries, k.LogIndex, func(e *jepsen.Commit, index uint64) int {
			return cmp.Compare(e.LogIndex, index)
		})
		if !ok {
			if at == 0 {
				continue // the snapshot is older than all known entries
			}
			at-- // the snapshot ends with a non-command entry, so compare it with the preceding command
		}
		e := entries[at]
		if k == e {
			continue
		}
		what := differs(k, e)
		if what == "" || diverged[k.Member] {
			continue
		}
		diverged[k.Member] = true
		if !addSkippedEntry(r, k, e, c) && !addSkippedEntry(r, e, k, c) {
			c.Add(anomaly.Divergence, "", k.At, "%s and %s disagree at log index %d: %s",
				processName(k, e), processName(e, k), k.LogIndex, what).Cite(k, e)
		}
	}
}

// addSkippedEntry traces the disagreement between two commits to an earlier entry that only the member of a applied.
// Members report only commands, so the other member either had one of Raft's own entries there or skipped the command.
// The result reports whether there is such an entry.
func addSkippedEntry(r *jepsen.Run, a, b *jepsen.Commit, c *jepsen.Collector) bool {
	previous := jepsen.LastWhere(r.Commits, func(k *jepsen.Commit) bool {
		return k.Member == b.Member && k.Life == b.Life && k.LogIndex < b.LogIndex
	})
	if previous == nil || b.Restored {
		return false
	}
	for i := range r.Commits {
		k := &r.Commits[i]
		if k.Member != a.Member || k.Restored || k.LogIndex <= previous.LogIndex || k.LogIndex >= b.LogIndex {
			continue
		}
		skip := anomaly.Event(b.Member, b.At, "%s applies no command for log entry %d, and continues with entry %d",
			b.Member, k.LogIndex, b.LogIndex)
		applier, skipper := processName(k, b), processName(b, k)
		c.Add(anomaly.Divergence, "", max(k.At, b.At),
			"%s and %s disagree at log index %d. %s applied %s that %s never applied, so their states differ",
			applier, skipper, k.LogIndex, applier, describeEntry(k), skipper).Cite(k, skip)
		return true
	}
	return false
}

// processName returns a name for the process that reported k, which distinguishes it from the one that reported other.
func processName(k, other *jepsen.Commit) string {
	switch {
	case k.Member != other.Member || k.Life == other.Life:
		return k.Member
	case k.Life < other.Life:
		return k.Member + " (before its restart)"
	}
	return k.Member + " (after its restart)"
}

// describeEntry returns a noun phrase for the content of an entry.
func describeEntry(k *jepsen.Commit) string {
	if len(k.Events) > 0 && k.Events[0].Key != "" {
		return "a write to " + k.Events[0].Key
	}
	return "a command"
}

// differs describes how two reports of a log index differ, or returns "" if they agree.
func differs(k, e *jepsen.Commit) string {
	contrast := func(what string, ours, theirs any) string {
		text := fmt.Sprintf("%s is %v on %s, but %v on %s", what, ours, processName(k, e), theirs, processName(e, k))
		return text + compareEntries(k, e)
	}
	switch {
	case !k.Restored && k.Term != e.Term:
		return contrast("the term of the entry", k.Term, e.Term)
	case len(k.Entry) > 0 && len(e.Entry) > 0 && !bytes.Equal(k.Entry, e.Entry):
		return fmt.Sprintf("they committed different entries of the same term. %s applied %s, but %s applied %s",
			processName(k, e), describeEntry(k), processName(e, k), describeEntry(e))
	case !k.Restored && !slices.Equal(k.Events, e.Events):
		ours, theirs := firstDifferentEvents(k.Events, e.Events)
		return contrast("the first change that differs", ours, theirs)
	case k.StoreIndex != e.StoreIndex:
		return contrast("the store index", k.StoreIndex, e.StoreIndex)
	case k.Now != e.Now:
		return contrast("the cluster time", time.Duration(k.Now), time.Duration(e.Now))
	case k.Session != e.Session:
		return contrast("the clock session", k.Session, e.Session)
	case k.Hash != e.Hash:
		return contrast("the history hash", fmt.Sprintf("%016x", k.Hash), fmt.Sprintf("%016x", e.Hash))
	}
	return ""
}

// firstDifferentEvents describes the events at the first position at which two unequal lists differ.
func firstDifferentEvents(a, b []jepsen.Event) (ours, theirs string) {
	i := 0
	for i < min(len(a), len(b)) && a[i] == b[i] {
		i++
	}
	describe := func(events []jepsen.Event) string {
		if i == len(events) {
			return "missing"
		}
		e := &events[i]
		if e.Deadline != 0 {
			return fmt.Sprintf("event %d (%s, expiring at %s)", e.Index, e, jepsen.Seconds(e.Deadline))
		}
		return fmt.Sprintf("event %d (%s)", e.Index, e)
	}
	return describe(a), describe(b)
}

// compareEntries returns a further sentence if the logs are known to agree, so that the state machines diverged.
func compareEntries(a, b *jepsen.Commit) string {
	if len(a.Entry) == 0 || !bytes.Equal(a.Entry, b.Entry) {
		return ""
	}
	const same = ". They applied the same entry with different results"
	commands, err := kernel.EntryCommands(a.Entry)
	if err != nil {
		return fmt.Sprintf("%s (%v)", same, err)
	}
	for i := range min(len(commands), len(a.Results), len(b.Results)) {
		if ours, theirs := a.Results[i].Code, b.Results[i].Code; ours != theirs {
			return fmt.Sprintf("%s: command %d (%s) returned the error codes %d and %d",
				same, i+1, reflect.TypeOf(commands[i]).Elem().Name(), ours, theirs)
		}
	}
	return same
}

// checkProgress checks that each process applies entries in order, without gaps.
func checkProgress(r *jepsen.Run, c *jepsen.Collector) {
	last := map[jepsen.Incarnation]*jepsen.Commit{}
	for i := range r.Commits {
		k := &r.Commits[i]
		p := jepsen.Incarnation{Member: k.Member, Life: k.Life}
		before := last[p]
		last[p] = k
		switch {
		case before == nil:
		case !k.Restored && k.LogIndex <= before.LogIndex:
			c.Add(anomaly.StateRegression, "", k.At, "%s applied log index %d at %s after it had reached %d at %s",
				k.Member, k.LogIndex, jepsen.Seconds(k.At), before.LogIndex, jepsen.Seconds(before.At)).Cite(before, k)
		case k.Restored && k.LogIndex < before.LogIndex && !rebuilt(r, k, before.At):
			c.Add(anomaly.StateRegression, "", k.At,
				"%s installed a snapshot of log index %d at %s after it had reached %d at %s, so its state regressed",
				k.Member, k.LogIndex, jepsen.Seconds(k.At), before.LogIndex, jepsen.Seconds(before.At)).Cite(before, k)
		}
	}
}

// rebuilt reports whether the member may have rebuilt its Raft instance since the given time.
func rebuilt(r *jepsen.Run, k *jepsen.Commit, since int64) bool {
	v := jepsen.LastWhere(r.Votes, func(v *jepsen.Vote) bool { return v.Member == k.Member && v.At <= k.At })
	return v == nil || slices.ContainsFunc(r.Votes, func(v jepsen.Vote) bool {
		return v.Member == k.Member && v.ReadBack && v.Life == k.Life && since <= v.At && v.At <= k.At
	})
}

// checkTerms checks that each term has at most one leader and that a member's term never decreases.
func checkTerms(r *jepsen.Run, c *jepsen.Collector) {
	leaders := map[uint64]*jepsen.Role{}
	last := map[jepsen.Identity]*jepsen.Role{}
	for i := range r.Roles {
		o := &r.Roles[i]
		if o.State == "shutdown" {
			continue // raft reports this from the caller's goroutine, so its own may already have stored a later term
		}
		id := r.Identity(o.Member, o.At)
		if before := last[id]; before != nil && o.Term < before.Term {
			c.Add(anomaly.TermRegression, "", o.At, "%s went back from term %d to term %d",
				o.Member, before.Term, o.Term).Cite(before, o)
		}
		last[id] = o
		if o.State != "leader" {
			continue
		}
		if other := leaders[o.Term]; other == nil {
			leaders[o.Term] = o
		} else if other.Member != o.Member || other.Life != o.Life {
			c.Add(anomaly.TwoLeaders, "", o.At, "%s and %s both became leader in term %d",
				other.Member, o.Member, o.Term).Cite(other, o)
		}
	}
}

// checkVotes checks that a member votes at most once per term, in increasing terms, and only for members that
// campaigned in that term.
func checkVotes(r *jepsen.Run, c *jepsen.Collector) {
	type ballot struct {
		jepsen.Identity
		term uint64
	}
	given := map[ballot]*jepsen.Vote{}
	last := map[jepsen.Identity]*jepsen.Vote{}
	stood := newCandidacies(r)
	for i := range r.Votes {
		v := &r.Votes[i]
		b := ballot{Identity: r.Identity(v.Member, v.At), term: v.Term}
		how := "voted"
		if v.ReadBack {
			how = "recovered a vote"
		}
		if before := given[b]; before != nil && before.Candidate != v.Candidate {
			c.Add(anomaly.DoubleVote, "", v.At, "%s voted for both %s and %s in term %d",
				v.Member, r.MemberName(before.Candidate), r.MemberName(v.Candidate), v.Term).Cite(r.DescribeVote(before), r.DescribeVote(v))
		} else if before == nil {
			given[b] = v
		}
		if before := last[b.Identity]; before != nil && v.Term < before.Term {
			c.Add(anomaly.LostVote, "", v.At, "%s %s in term %d, although it had already voted in term %d",
				v.Member, how, v.Term, before.Term).Cite(r.DescribeVote(before), r.DescribeVote(v))
		}
		last[b.Identity] = v
		if len(r.Roles) > 0 && !stood[jepsen.Incarnation{Member: r.MemberName(v.Candidate), Life: int(v.Term)}] {
			c.Add(anomaly.InvalidElection, "", v.At,
				"%s %s for %s in term %d at %s, but %s was never a candidate in that term",
				v.Member, how, r.MemberName(v.Candidate), v.Term, jepsen.Seconds(v.At), r.MemberName(v.Candidate)).Cite(r.DescribeVote(v))
		}
	}
}

// checkVotesPersisted checks that a member that has voted recovers a vote in every later incarnation. A forgotten vote
// rarely causes a second vote in the same term, because an election must still be in progress after the restart.
func checkVotesPersisted(r *jepsen.Run, c *jepsen.Collector) {
	for _, o := range r.Roles {
		v := jepsen.LastWhere(r.Votes, func(v *jepsen.Vote) bool { return v.Member == o.Member && v.At <= o.At })
		if v != nil && v.Life < o.Life && r.Identity(v.Member, v.At) == r.Identity(o.Member, o.At) {
			c.Add(anomaly.LostVote, "", o.At, "%s restarted without recovering its vote for %s in term %d",
				o.Member, r.MemberName(v.Candidate), v.Term).Cite(r.DescribeVote(v), &o)
		}
	}
}

// candidacies is the set of candidates in each term: members that voted for themselves or reported the candidate or
// leader role. A member reports its role before it requests votes.
type candidacies map[jepsen.Incarnation]bool // the Life field of the key holds the term

func newCandidacies(r *jepsen.Run) candidacies {
	s := candidacies{}
	for i := range r.Votes {
		if v := &r.Votes[i]; !v.ReadBack && r.MemberName(v.Candidate) == v.Member {
			s[jepsen.Incarnation{Member: v.Member, Life: int(v.Term)}] = true
		}
	}
	for i := range r.Roles {
		if o := &r.Roles[i]; o.State != "follower" {
			s[jepsen.Incarnation{Member: o.Member, Life: int(o.Term)}] = true
		}
	}
	return s
}
