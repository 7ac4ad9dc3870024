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
		byMember[m].check(r, c)
	}
	return c.result()
}

// views holds the local reads and watches sent to one member, and the indexes that the member returned.
type views struct {
	asked []*Operation
	told  []told
}

// told records an index that a client received, and when.
type told struct {
	o     *Operation
	index uint64
	at    int64
}

func (v *views) add(o *Operation) {
	watch := watches(o.Op)
	if o.EtcdIndex == 0 || !watch && !revealsState(o) && (o.Op.Reads() || o.Outcome != OK) {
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

// check verifies that no request observes a lower index than the member returned before the request was sent.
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
