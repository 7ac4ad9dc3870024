package jepsen

import (
	"cmp"
	"slices"
)

// checkLocalReads checks that local reads and watch response headers are monotonic on each member, even across restarts
// and leader changes. A member's local view must include every change that the member has acknowledged or revealed in a
// read, an error or an event. The order checker verifies the content of local reads.
func checkLocalReads(r *Run, _ Limits) Result {
	c := &collector{checker: "local-reads"}
	byMember := map[identity]*views{}
	var members []identity
	for i := range r.History {
		o := &r.History[i]
		m := r.identity(r.member(o.Member), o.Return)
		if m != r.identity(m.member, o.Call) {
			continue // the member was replaced during the request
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
		for next, greatest := range highestBefore(byMember[m].readsAndWatches, byMember[m].returned) {
			c.operations++
			if next.index < greatest.index {
				c.add(next.o.Key, next.at, "%s went back to index %d; the same member had returned index %d at %s to %s",
					r.describe(next.o), next.index, greatest.index, sec(greatest.at), r.describe(greatest.o))
			}
		}
	}
	return c.result()
}

// views holds the local reads and watches sent to one member, and the indexes that the member returned.
type views struct{ readsAndWatches, returned []observedIndex }

func (v *views) add(o *Operation) {
	watch := watches(o.Op)
	if o.EtcdIndex == 0 || !watch && !revealsState(o) && (o.Op.Reads() || o.Outcome != OK) {
		return
	}
	v.returned = append(v.returned, observedIndex{o: o, index: o.EtcdIndex, at: o.Return})
	if watch || o.Op == LocalRead || o.Op == LocalList {
		v.readsAndWatches = append(v.readsAndWatches, observedIndex{o: o, index: o.EtcdIndex, at: o.Return})
	}
	for i := range o.Events {
		v.returned = append(v.returned, observedIndex{o: o, index: o.Events[i].Index, at: o.eventAt(i)})
	}
}
