package cluster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"holdfast/jepsen"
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
	checkLog(entries, c)
	checkAgreement(r, entries, c)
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
				c.Add(e.Key, k.At,
					"log index %d, applied by %s at %s, ends at store index %d with %d events; event %d should have index %d but has %d",
					k.LogIndex, k.Member, jepsen.Seconds(k.At), k.StoreIndex, len(k.Events), j+1, want, e.Index)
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
				c.Add("", k.At, "%s decreases along the log: %d at log index %d (%s, %s), %d at log index %d (%s, %s)",
					v.what, v.was, before.LogIndex, before.Member, jepsen.Seconds(before.At), v.then, k.LogIndex, k.Member, jepsen.Seconds(k.At))
			}
		}
	}
}

// checkAgreement checks that all processes report the same entry, results and state for each log index.
func checkAgreement(r *jepsen.Run, entries []*jepsen.Commit, c *jepsen.Collector) {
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
		if what == "" {
			continue
		}
		how := "applied"
		if k.Restored {
			how = "restored"
		}
		c.Add("", k.At,
			"%s differs at log index %d: %s (incarnation %d) %s it at %s with hash %016x, term %d, index %d, cluster time %s, %d events; %s (incarnation %d) applied %d at %s with hash %016x, term %d, index %d, cluster time %s, %d events%s",
			what, k.LogIndex, k.Member, k.Life, how, jepsen.Seconds(k.At), k.Hash, k.Term, k.StoreIndex, jepsen.Seconds(k.Now), len(k.Events),
			e.Member, e.Life, e.LogIndex, jepsen.Seconds(e.At), e.Hash, e.Term, e.StoreIndex, jepsen.Seconds(e.Now), len(e.Events),
			firstDifferentCommand(k, e))
	}
}

// firstDifferentCommand describes the first command of an entry that differs between two members in its content, result
// or event. It returns "" if the entries are unknown.
func firstDifferentCommand(a, b *jepsen.Commit) string {
	ours, errA := kernel.EntryCommands(a.Entry)
	theirs, errB := kernel.EntryCommands(b.Entry)
	if errA != nil || errB != nil {
		return ""
	}
	for i := range max(len(ours), len(theirs)) {
		if x, y := describeCommand(a, ours, i), describeCommand(b, theirs, i); x != y {
			return fmt.Sprintf("; the first difference is in command %d: %.400s on %s, but %.400s on %s",
				i+1, x, a.Member, y, b.Member)
		}
	}
	return ""
}

// describeCommand describes command i of the entry, and its effect. Events that are not the result of a command, such
// as expirations, are attributed to the next command that has an event, or to the last command.
func describeCommand(k *jepsen.Commit, commands []kernel.Command, i int) string {
	if i >= len(commands) || i >= len(k.Results) {
		return "no command"
	}
	result := k.Results[i]
	previous := uint64(0)
	for _, r := range k.Results[:i] {
		previous = max(previous, r.EventIndex)
	}
	events := slices.DeleteFunc(slices.Clone(k.Events), func(e jepsen.Event) bool {
		return e.Index <= previous || e.Index > result.EventIndex && i < len(commands)-1
	})
	fields, _ := json.Marshal(commands[i]) // cannot fail: strings and numbers only
	return fmt.Sprintf("%T with error code %d, fields %s and events %+v", commands[i], result.Code, fields, events)
}

func differs(k, e *jepsen.Commit) string {
	switch {
	case !k.Restored && k.Term != e.Term:
		return "the term of the entry"
	case !k.Restored && !slices.Equal(k.Events, e.Events):
		return "the list of events"
	case k.StoreIndex != e.StoreIndex:
		return "X-Etcd-Index"
	case k.Now != e.Now || k.Session != e.Session:
		return "the clock"
	case k.Hash != e.Hash:
		return "the history hash"
	}
	return ""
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
			c.Add("", k.At, "%s (incarnation %d) applied log index %d at %s after it had reached %d at %s",
				k.Member, k.Life, k.LogIndex, jepsen.Seconds(k.At), before.LogIndex, jepsen.Seconds(before.At))
		case k.Restored && k.LogIndex < before.LogIndex && !rebuilt(r, k, before.At):
			c.Add("", k.At,
				"%s (incarnation %d) installed a snapshot of log index %d at %s after it had reached %d at %s, so its state regressed",
				k.Member, k.Life, k.LogIndex, jepsen.Seconds(k.At), before.LogIndex, jepsen.Seconds(before.At))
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
		id := r.Identity(o.Member, o.At)
		if before := last[id]; before != nil && o.Term < before.Term {
			c.Add("", o.At,
				"%s (incarnation %d) was %s in term %d at %s, but had already reached term %d (incarnation %d) at %s",
				o.Member, o.Life, o.State, o.Term, jepsen.Seconds(o.At), before.Term, before.Life, jepsen.Seconds(before.At))
		}
		last[id] = o
		if o.State != "leader" {
			continue
		}
		if other := leaders[o.Term]; other == nil {
			leaders[o.Term] = o
		} else if other.Member != o.Member || other.Life != o.Life {
			c.Add("", o.At, "two leaders in term %d: %s (incarnation %d) since %s, and %s (incarnation %d) since %s",
				o.Term, other.Member, other.Life, jepsen.Seconds(other.At), o.Member, o.Life, jepsen.Seconds(o.At))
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
			c.Add("", v.At,
				"%s (incarnation %d) %s for %s in term %d at %s, but in incarnation %d it voted for %s in the same term at %s",
				v.Member, v.Life, how, r.MemberName(v.Candidate), v.Term, jepsen.Seconds(v.At), before.Life,
				r.MemberName(before.Candidate), jepsen.Seconds(before.At))
		} else if before == nil {
			given[b] = v
		}
		if before := last[b.Identity]; before != nil && v.Term < before.Term {
			c.Add("", v.At,
				"%s (incarnation %d) %s for %s in term %d at %s, but it had voted for %s in term %d at %s (incarnation %d)",
				v.Member, v.Life, how, r.MemberName(v.Candidate), v.Term, jepsen.Seconds(v.At), r.MemberName(before.Candidate),
				before.Term, jepsen.Seconds(before.At), before.Life)
		}
		last[b.Identity] = v
		if len(r.Roles) > 0 && !stood[jepsen.Incarnation{Member: r.MemberName(v.Candidate), Life: int(v.Term)}] {
			c.Add("", v.At, "%s (incarnation %d) %s for %s in term %d at %s, but %s was never a candidate in that term",
				v.Member, v.Life, how, r.MemberName(v.Candidate), v.Term, jepsen.Seconds(v.At), r.MemberName(v.Candidate))
		}
	}
}

// checkVotesPersisted checks that a member that has voted recovers a vote in every later incarnation. A forgotten vote
// rarely causes a second vote in the same term, because an election must still be in progress after the restart.
func checkVotesPersisted(r *jepsen.Run, c *jepsen.Collector) {
	for _, o := range r.Roles {
		v := jepsen.LastWhere(r.Votes, func(v *jepsen.Vote) bool { return v.Member == o.Member && v.At <= o.At })
		if v != nil && v.Life < o.Life && r.Identity(v.Member, v.At) == r.Identity(o.Member, o.At) {
			c.Add("", o.At, "%s (incarnation %d) was %s at %s without recovering its vote for %s in term %d",
				o.Member, o.Life, o.State, jepsen.Seconds(o.At), r.MemberName(v.Candidate), v.Term)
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
