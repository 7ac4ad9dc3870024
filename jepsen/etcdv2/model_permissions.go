package etcdv2

import (
	"cmp"
	"reflect"
	"slices"
	"sort"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/access"
)

// Permissions holds the users and roles over the course of a run. The auth API of v2 manages them for both APIs.
type Permissions struct {
	run     *jepsen.Run
	states  permissionLog
	applied progress
}

// NewPermissions merges the members' reports of users and roles.
func NewPermissions(r *jepsen.Run) *Permissions {
	return &Permissions{run: r, states: newPermissionLog(r, nil), applied: newProgress(r)}
}

// During returns the states that may have authorized a request to a member between the times from and to. Only a local
// request may use the state of a member that lags behind the cluster.
func (p *Permissions) During(member string, local bool, from, to int64) (list []*access.State) {
	first, last := p.applied.span(p.run, &jepsen.Operation{Member: member, Call: from, Return: to})
	if !local {
		first = lastUntil(p.applied.highest, from-1).LogIndex
	}
	for _, s := range p.states.between(first, last) {
		list = append(list, s.model)
	}
	return list
}

// accessState holds the users and roles in effect starting at a log index.
type accessState struct {
	from  uint64
	at    int64 // when a member first applied the entry
	run   *jepsen.Run
	model *access.State
	*jepsen.Access
}

// permissionLog holds the successive access states of a run in log order, starting with the state of a new cluster.
type permissionLog []accessState

// newPermissionLog merges the members' reports and reports disagreements to c.
func newPermissionLog(r *jepsen.Run, c *jepsen.Collector) permissionLog {
	first := map[uint64]*jepsen.Access{} // earliest report of each revision
	for i := range r.Access {
		a := &r.Access[i]
		known := first[a.Is.Revision]
		if known != nil && !reflect.DeepEqual(known.Is, a.Is) {
			c.Add(anomaly.Divergence, "", a.At,
				"members disagree on users and roles: %s had %s at %s (log index %d), %s had %s at %s (log index %d)",
				known.Member, known.Summary(), jepsen.Seconds(known.At), known.LogIndex, a.Member, a.Summary(),
				jepsen.Seconds(a.At), a.LogIndex)
		}
		// Prefer the lowest log index, because a report from a snapshot has a higher index than the original entry.
		if known == nil || a.LogIndex < known.LogIndex || a.LogIndex == known.LogIndex && a.At < known.At {
			first[a.Is.Revision] = a
		}
	}
	l := permissionLog{newAccessState(r, new(jepsen.Access))}
	for _, a := range first {
		l = append(l, newAccessState(r, a))
	}
	slices.SortFunc(l, func(a, b accessState) int { return cmp.Compare(a.Is.Revision, b.Is.Revision) })
	return l
}

// between returns the states in effect at log indexes in [from, to]. The result is never empty.
func (l permissionLog) between(from, to uint64) permissionLog {
	at := func(index uint64) int {
		return max(sort.Search(len(l), func(i int) bool { return l[i].from > index }), 1)
	}
	return l[at(from)-1 : at(max(from, to))]
}

// progress records which log index each member had applied at any time.
type progress struct {
	members map[string][]*jepsen.Commit // commits of each member, sorted by time
	highest []*jepsen.Commit            // commits that raised the highest applied log index
	// visibleAt holds a time at which the member had served a read from the state after a commit, if it did.
	visibleAt map[*jepsen.Commit]int64
}

func newProgress(r *jepsen.Run) progress {
	p := progress{members: map[string][]*jepsen.Commit{}, visibleAt: map[*jepsen.Commit]int64{}}
	all := make([]*jepsen.Commit, len(r.Commits))
	for i := range r.Commits {
		all[i] = &r.Commits[i]
	}
	slices.SortStableFunc(all, func(a, b *jepsen.Commit) int { return cmp.Compare(a.At, b.At) })
	for _, k := range all {
		p.members[k.Member] = append(p.members[k.Member], k)
		if n := len(p.highest); n == 0 || k.LogIndex > p.highest[n-1].LogIndex {
			p.highest = append(p.highest, k)
		}
	}
	for i := range r.History {
		o := &r.History[i]
		last := lastUntil(p.members[r.MemberName(o.Member)], o.Call)
		if o.Op.Reads() && !o.Op.Watches() && o.Outcome == jepsen.OK && o.RaftIndex >= last.LogIndex && p.visibleAt[last] == 0 {
			p.visibleAt[last] = o.Return
		}
	}
	return p
}

// lastUntil returns the last commit at or before the given time, or a zero Commit. list must be sorted by time.
func lastUntil(list []*jepsen.Commit, at int64) *jepsen.Commit {
	if i := sort.Search(len(list), func(i int) bool { return list[i].At > at }); i > 0 {
		return list[i-1]
	}
	return new(jepsen.Commit)
}

// slowest returns the lowest applied index of any member at the given time. Members that had not applied any entry do
// not count, because they catch up before they serve requests.
func (p *progress) slowest(at int64) uint64 {
	index := lastUntil(p.highest, at).LogIndex
	for _, list := range p.members { // computes a minimum, so iteration order does not matter
		if list[0].At <= at {
			index = min(index, lastUntil(list, at).LogIndex)
		}
	}
	return index
}

// span returns the range of log indexes that may have served an operation: from the member's last visible entry at the call
// to the highest applied index at the return. The range is wider for a restarted member, whose applied index goes
// back while it catches up.
func (p *progress) span(r *jepsen.Run, o *jepsen.Operation) (from, to uint64) {
	to = lastUntil(p.highest, o.Return).LogIndex
	name := r.MemberName(o.Member)
	list := p.members[name]
	before := lastUntil(list, o.Call)
	after := lastUntil(list, o.Return)
	from = before.LogIndex
	catchesUp := before.Life != after.Life || slices.ContainsFunc(list, func(k *jepsen.Commit) bool {
		return k.At <= o.Call && k.LogIndex > from
	}) || slices.ContainsFunc(r.Roles, func(b jepsen.Role) bool {
		return b.Member == name && b.Life > before.Life && b.At <= o.Return
	})
	if r.Proxied(o) {
		from = p.slowest(o.Call)
	} else if catchesUp {
		for other, list := range p.members { // computes a minimum, so iteration order does not matter
			if other != name {
				from = min(from, lastUntil(list, o.Call).LogIndex)
			}
		}
	}
	// A member reports an entry before local reads can see it, and may be delayed in between.
	if !r.Proxied(o) && !catchesUp && p.visibleAt[before] != 0 && p.visibleAt[before] < o.Call {
		return min(from, to), to
	}
	return max(min(from, to), 1) - 1, to
}
