package etcdv2

import (
	"cmp"
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// checkLocalReads checks that local reads and watch response headers are monotonic on each member, even across restarts
// and leader changes. A member's local view must include every change that the member has acknowledged or revealed in a
// read, an error or an event, and every change that was committed before its process started. The order checker verifies
// the content of local reads.
func checkLocalReads(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "local-reads"}
	byMember := map[jepsen.Identity]*views{}
	var members []jepsen.Identity
	for i := range r.History {
		o := &r.History[i]
		if r.Proxied(o) {
			continue // a client agent may switch members between requests
		}
		m := r.Identity(r.MemberName(o.Member), o.Return)
		if m != r.Identity(m.Member, o.Call) {
			continue // the member was replaced during the request
		}
		if byMember[m] == nil {
			members = append(members, m)
			byMember[m] = &views{}
		}
		byMember[m].add(o)
	}
	slices.SortFunc(members, func(a, b jepsen.Identity) int {
		return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Joined, b.Joined))
	})
	starts := r.Starts()
	for _, m := range members {
		for _, read := range byMember[m].readsAndWatches {
			committed := starts.Before(m.Member, read.o.Call).Committed
			if committed != nil && read.index < committed.StoreIndex {
				c.Add(anomaly.StaleAfterStart, read.o.Key, read.at, "%s returned index %d, but %s had applied index %d before %s started",
					r.Describe(read.o), read.index, committed.Member, committed.StoreIndex, m.Member).Cite(committed)
			}
		}
		for next, greatest := range highestBefore(byMember[m].readsAndWatches, byMember[m].returned) {
			c.Operations++
			if next.index < greatest.index {
				c.Add(anomaly.NonMonotonicRead, next.o.Key, next.at,
					"%s went back to index %d; the same member had returned index %d at %s to %s",
					r.Describe(next.o), next.index, greatest.index, jepsen.Seconds(greatest.at), r.Describe(greatest.o))
			}
		}
	}
	return c.Result()
}

// views holds the local reads and watches sent to one member, and the indexes that the member returned.
type views struct{ readsAndWatches, returned []observedIndex }

func (v *views) add(o *jepsen.Operation) {
	watch := o.Op.Watches()
	if o.EtcdIndex == 0 || !watch && !revealsState(o) && (o.Op.Reads() || o.Outcome != jepsen.OK) {
		return
	}
	v.returned = append(v.returned, observedIndex{o: o, index: o.EtcdIndex, at: o.Return})
	if watch || o.Op == jepsen.LocalRead || o.Op == jepsen.LocalList {
		v.readsAndWatches = append(v.readsAndWatches, observedIndex{o: o, index: o.EtcdIndex, at: o.Return})
	}
	for i := range o.Events {
		v.returned = append(v.returned, observedIndex{o: o, index: o.Events[i].Index, at: eventAt(o, i)})
	}
}
