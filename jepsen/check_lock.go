package jepsen

import (
	"maps"
	"slices"
	"sort"
)

// checkLock checks the guarantees for a lock that is acquired by creating a key, with the key's modifiedIndex as the
// fencing token. The next holder must get a higher token, and only after the key has been removed. A fenced write must
// succeed only if there was no intervening change.
func checkLock(r *Run, _ Limits) Result {
	c := &collector{checker: "lock"}
	l := newEventLog(r, nil)
	touched := map[string][]*logged{} // events by key, in log order
	removals := map[string][]*logged{}
	for g := range l.all {
		if g.Action != actionInternal {
			touched[g.Key] = append(touched[g.Key], g)
			if removes(g.Action) {
				removals[g.Key] = append(removals[g.Key], g)
			}
		}
	}
	gotten := map[string][]*Operation{}
	for i := range r.History {
		o := &r.History[i]
		switch {
		case o.Outcome != OK || o.ModifiedIndex == 0:
		case o.Op == Create:
			c.operations++
			gotten[o.Key] = append(gotten[o.Key], o)
		case (o.Op == CAS || o.Op == CAD) && o.PrevIndex != 0:
			c.operations++
			if g := l.between(touched[o.Key], o.PrevIndex, o.ModifiedIndex); g != nil {
				c.add(o.Key, o.Return, "%s, fenced by token %d, was acknowledged at index %d despite the intervening event %d (%s), first applied by %s at %s",
					r.describe(o), o.PrevIndex, o.ModifiedIndex, g.Index, g.Event, g.Member, sec(g.At))
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(gotten)) {
		checkTokens(r, l, key, gotten[key], removals, c)
	}
	return c.result()
}

// between returns the first event with an index in (from, to) that has not been undone by a restore as of index to.
func (l *eventLog) between(events []*logged, from, to uint64) *logged {
	i := sort.Search(len(events), func(i int) bool { return events[i].Index > from })
	for ; i < len(events) && events[i].Index < to; i++ {
		if e := events[i]; l.restores.stands(e.Key, e.Dir, e.Index, to) {
			return events[i]
		}
	}
	return nil
}

func checkTokens(r *Run, l *eventLog, key string, got []*Operation, removals map[string][]*logged, c *collector) {
	sort.SliceStable(got, func(a, b int) bool { return got[a].ModifiedIndex < got[b].ModifiedIndex })
	for i := 1; i < len(got); i++ {
		a, b := got[i-1], got[i]
		if b.Return < a.Call {
			c.add(key, b.Return, "%s got token %d, and later %s got token %d, which is not greater", r.describe(b), b.ModifiedIndex, r.describe(a), a.ModifiedIndex)
		}
		if len(r.Commits) == 0 {
			continue
		}
		released := !l.restores.stands(key, false, a.ModifiedIndex, b.ModifiedIndex)
		for path := range ancestry(key) {
			released = released || l.between(removals[path], a.ModifiedIndex, b.ModifiedIndex) != nil
		}
		if !released {
			c.add(key, b.Return, "%s got token %d and %s got token %d, although the lock was not released in between",
				r.describe(a), a.ModifiedIndex, r.describe(b), b.ModifiedIndex)
		}
	}
}
