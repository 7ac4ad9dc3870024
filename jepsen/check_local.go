package jepsen

import (
	"cmp"
	"slices"
)

// checkLocalReads checks the local view of a member, in local reads and in the response headers of
// watches, against everything that it has answered before. The index of a member never goes back,
// not even over restarts. If a member confirmed a change, its local view has it, whoever is the
// leader. The same holds for a change that it showed in a read, a refusal or an event. What a local
// read shows is checked by the order checker.
func checkLocalReads(r *Run, _ Limits) Result {
	c := &collector{checker: "local-reads"}
	byMember := map[identity]*views{}
	var members []identity
	for i := range r.History {
		o := &r.History[i]
		m := r.identity(r.member(o.Member), o.Return)
		if m != r.identity(m.member, o.Call) {
			continue // either of two members may have answered
		}
		if byMember[m] == nil {
			members = append(members, m)
			byMember[m] = &views{}
		}
		byMember[m].add(o)
	}
	slices.SortFunc(members, func(a, b identity) int {
		return cmp.Or(cmp.Compare(a.member, b.member), cmp.Compare(a.joined, b.joined))
	})
	for _, m := range members {
		byMember[m].check(r, c)
	}
	return c.result()
}

// views has the requests for the local view of one member, and the indices that it had answered
// before.
type views struct {
	asked []*Operation
	told  []told
}

// told is an index that a client got in an answer, and the time.
type told struct {
	o     *Operation
	index uint64
	at    int64
}

func (v *views) add(o *Operation) {
	watch := watches(o.Op)
	if o.EtcdIndex == 0 || !watch && !asksState(o) && (o.Op.Reads() || o.Outcome != OK) {
		return
	}
	v.told = append(v.told, told{o, o.EtcdIndex, o.Return})
	if watch || o.Op == LocalRead || o.Op == LocalList {
		v.asked = append(v.asked, o)
	}
	for i := range o.Events {
		at := o.Return
		if i < len(o.EventsAt) {
			at = o.EventsAt[i]
		}
		v.told = append(v.told, told{o, o.Events[i].Index, at})
	}
}

// check compares the requested indices with real time.
func (v *views) check(r *Run, c *collector) {
	slices.SortStableFunc(v.asked, func(a, b *Operation) int { return cmp.Compare(a.Call, b.Call) })
	slices.SortStableFunc(v.told, func(a, b told) int { return cmp.Compare(a.at, b.at) })
	var most told
	left := v.told
	for _, o := range v.asked {
		c.operations++
		for ; len(left) > 0 && left[0].at < o.Call; left = left[1:] {
			if left[0].index > most.index {
				most = left[0]
			}
		}
		if o.EtcdIndex < most.index {
			c.add(o.Key, o.Return, "%s went back to index %d; the same member had returned index %d at %s to %s",
				r.describe(o), o.EtcdIndex, most.index, sec(most.at), r.describe(most.o))
		}
	}
}
