package jepsen

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"sort"

	"holdfast/jepsen/internal/access"
)

// accessState has the users and roles from a log index on.
type accessState struct {
	from  uint64
	at    int64 // when a member first applied that entry
	run   *Run
	model *access.State
	*Access
}

// rightsLog has all users and roles of a run in the order of the log. The first are those of a new cluster.
type permissionLog []accessState

// newRightsLog merges the reports of the members. If they disagree that is a finding of c.
func newPermissionLog(r *Run, c *collector) permissionLog {
	first := map[uint64]*Access{} // by revision
	for i := range r.Access {
		a := &r.Access[i]
		known := first[a.Is.Revision]
		if known != nil && !reflect.DeepEqual(known.Is, a.Is) {
			c.add("", a.At, "members disagree on users and roles: %s had %s at %s (log index %d), %s had %s at %s (log index %d)",
				known.Member, known.Summary(), sec(known.At), known.LogIndex, a.Member, a.Summary(), sec(a.At), a.LogIndex)
		}
		// One that comes from a snapshot has a higher log index than its entry.
		if known == nil || a.LogIndex < known.LogIndex || a.LogIndex == known.LogIndex && a.At < known.At {
			first[a.Is.Revision] = a
		}
	}
	l := permissionLog{newAccessState(r, new(Access))}
	for _, a := range first {
		l = append(l, newAccessState(r, a))
	}
	slices.SortFunc(l, func(a, b accessState) int { return cmp.Compare(a.Is.Revision, b.Is.Revision) })
	return l
}

// between returns the rights that there were from one log index to another, both included. It has one element at least.
func (l permissionLog) between(from, to uint64) permissionLog {
	at := func(index uint64) int {
		return max(sort.Search(len(l), func(i int) bool { return l[i].from > index }), 1)
	}
	return l[at(from)-1 : at(max(from, to))]
}

// Summary describes the rights of those for whom they change.
func (a *Access) Summary() string {
	if !a.Is.Enabled {
		return fmt.Sprintf("revision %d, authentication is disabled", a.Is.Revision)
	}
	for _, r := range a.Is.Roles {
		if r.Name == visitor {
			return fmt.Sprintf("revision %d, %s may read %q and write %q", a.Is.Revision, visitor, r.Read, r.Write)
		}
	}
	return fmt.Sprintf("revision %d, %s does not exist", a.Is.Revision, visitor)
}

// progress says which log index each member had applied at a time.
type progress struct {
	members map[string][]*Commit // by time
	highest []*Commit            // each has a higher log index than all before
}

func newProgress(r *Run) progress {
	p := progress{members: map[string][]*Commit{}}
	all := make([]*Commit, len(r.Commits))
	for i := range r.Commits {
		all[i] = &r.Commits[i]
	}
	slices.SortStableFunc(all, func(a, b *Commit) int { return cmp.Compare(a.At, b.At) })
	for _, k := range all {
		p.members[k.Member] = append(p.members[k.Member], k)
		if n := len(p.highest); n == 0 || k.LogIndex > p.highest[n-1].LogIndex {
			p.highest = append(p.highest, k)
		}
	}
	return p
}

// lastUntil returns the last of some commits, ordered by time, up to a time. There may be none.
func lastUntil(list []*Commit, at int64) *Commit {
	if i := sort.Search(len(list), func(i int) bool { return list[i].At > at }); i > 0 {
		return list[i-1]
	}
	return new(Commit)
}

// span returns the log indices that the state can have had which answered an operation: from what its member had
// applied at the call to what anybody had at the return. While a member catches up after a start others answer for it.
func (p *progress) span(r *Run, o *Operation) (from, to uint64) {
	to = lastUntil(p.highest, o.Return).LogIndex
	name := r.member(o.Member)
	list := p.members[name]
	before, after := lastUntil(list, o.Call), lastUntil(list, o.Return)
	from = before.LogIndex
	catchesUp := before.Life != after.Life || slices.ContainsFunc(list, func(k *Commit) bool {
		return k.At <= o.Call && k.LogIndex > from
	}) || slices.ContainsFunc(r.Roles, func(b Role) bool { return b.Member == name && b.Life > before.Life && b.At <= o.Return })
	if catchesUp {
		for other, list := range p.members { // for the least value: no order matters
			if other != name {
				from = min(from, lastUntil(list, o.Call).LogIndex)
			}
		}
	}
	return min(from, to), to
}
