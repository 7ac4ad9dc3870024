package jepsen

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// checkLinearizable searches for a linearization of the operations on each independent key (no TTL, no removed ancestor
// directory). Histories that exceed the limits are skipped and not counted. If a search runs out of time, the verdict
// is Timeout.
//
// The linearization must be consistent with the indexes in the responses, so wrong indexes alone can fail the check.
// The modifiedIndex of a key's acknowledged writes must increase, a read must return the index of the write that it
// observed, and an index comparison must have the correct result. A missing index matches any order. createdIndex and
// X-Etcd-Index are ignored.
//
// A complete committed log resolves all unknown outcomes: a write that is in the log took effect no
// later than when a member first applied it, and any other write never took effect. The same upper
// bound holds for an acknowledged write, even if its response arrived later.
func checkLinearizable(r *Run, lim Limits) Result {
	lim = lim.orDefaults()
	c := &collector{checker: "linearizable"}
	until := time.Now().Add(lim.Total)
	l := newEventLog(r, nil)
	if l.gap != 0 && len(l.restores) > 0 {
		return c.result() // the restored states are unknown
	}
	h := resolve(r, l)
	byKey := map[string]History{}
	for i := range h {
		byKey[h[i].Key] = append(byKey[h[i].Key], h[i])
	}
	l.addRestores(byKey)
	apart := newKeyDependencies(h, l)
	var timedOut []Finding
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		ops := registerOperations(dropUnobserved(byKey[key].byCall()))
		if !apart.holds(key, byKey[key]) || len(ops) == 0 || len(ops) > lim.KeyOperations {
			continue
		}
		verdict, e := linearize(key, ops, max(min(time.Until(until), lim.PerKey), 1)) // 0 would mean no limit
		if verdict == Timeout {
			detail := fmt.Sprintf(
				"%s: timed out checking %d operations; use shorter histories, more keys, or a longer timeout",
				key, len(ops))
			timedOut = append(timedOut, Finding{Checker: c.checker, Detail: detail})
			continue
		}
		c.operations += len(ops)
		if verdict == Illegal {
			c.addUnordered(r, e)
		}
	}
	res := c.result()
	if timedOut != nil && res.Verdict == Legal {
		res.Verdict = Timeout
		res.Findings = timedOut[:1]
	}
	return res
}

// addUnordered reports the operations that cannot extend the longest partial linearization.
func (c *collector) addUnordered(r *Run, e *Explanation) {
	const shown = 5
	text := ""
	at := int64(0)
	for _, next := range e.Next[:min(len(e.Next), shown)] {
		o := &e.Ops[next.Op]
		text = text + "\n  " + r.describe(o) + ": " + next.Why
		at = max(at, o.Return)
	}
	c.add(e.Key, at,
		"the operations on %s are not linearizable: the longest valid ordering covers %d of %d operations; no remaining operation can come next:%s",
		e.Key, len(e.Order), len(e.Ops), text)
}

// resolve returns the history without restores, using the committed log to determine the outcome of unknown writes. It
// also adds writes that are in the log but missing from a truncated history.
func resolve(r *Run, l *eventLog) History {
	complete := len(r.Commits) > 0 && l.gap == 0
	m := findCauses(r, l, nil)
	var h History
	for i := range r.History {
		o := r.History[i]
		if restoring(o.Op) {
			continue // a restore affects all keys; see addRestores
		}
		if g := l.at(m.event[i]); g != nil && o.Outcome == OK {
			o.Return = max(o.Call, min(o.Return, g.At)) // the write took effect no later than its first application
		}
		if o.Outcome == Unknown && !o.Op.Reads() {
			g := l.at(m.event[i])
			if g == nil && complete {
				continue
			}
			if g != nil {
				o.Outcome = OK
				o.ModifiedIndex = g.Index
				o.Return = max(o.Call, g.At)
				if o.Op == InOrder {
					o.Node = g.Key
				}
			}
		}
		h = append(h, o)
	}
	for i, g := range l.events {
		if m.cause(r, g.Index) != nil || g.Action == actionExpire || g.Action == actionInternal ||
			g.Action == actionRestore {
			continue
		}
		o := Operation{
			Process: -1 - i, Return: g.At, Op: kindOf[g.Action], Key: g.Key, Arg: g.Value, PrevIndex: g.PrevIndex,
			Outcome: OK, ModifiedIndex: g.Index, Dir: g.Dir,
		}
		if g.Refresh {
			o.Op = Refresh
		}
		if g.Dir { // the log does not record the exact kind of request
			o.Op = RemoveAll
		}
		h = append(h, o)
	}
	return h
}

var kindOf = map[string]Kind{
	actionSet: Write, actionCreate: Create, actionUpdate: Update, actionCAS: CAS, actionDelete: Delete, actionCAD: CAD,
}

// keyDependencies records dependencies between keys. dirs holds directories that may be removed with their children,
// timed holds keys with a TTL, above holds directories that a write may create implicitly, and posted holds directories
// that receive in-order keys.
type keyDependencies struct{ dirs, timed, above, posted map[string]bool }

func newKeyDependencies(h History, l *eventLog) *keyDependencies {
	a := &keyDependencies{dirs: map[string]bool{}, timed: map[string]bool{}, above: map[string]bool{}, posted: map[string]bool{}}
	for i := range h {
		o := &h[i]
		if !o.Op.Reads() {
			for path := parent(o.Key); path != "/" && !a.above[path]; path = parent(path) {
				a.above[path] = true
			}
		}
		if o.Op == InOrder {
			a.posted[o.Key] = true
		}
		if o.TTL != 0 || o.Op == Refresh {
			a.timed[o.Key] = true
		}
		if o.Op == RemoveAll || o.Op == RemoveDir || o.TTL != 0 {
			a.dirs[o.Key] = true
		}
	}
	for g := range l.all {
		if removes(g.Action) && (g.Dir || g.Action == actionExpire) {
			a.dirs[g.Key] = true
		}
	}
	return a
}

func (a *keyDependencies) holds(key string, h History) bool {
	if a.timed[key] || a.above[key] || a.posted[parent(key)] {
		return false
	}
	for path := key; path != "/"; path = parent(path) {
		if a.dirs[path] {
			return false
		}
	}
	for i := range h {
		switch h[i].Op {
		case InOrder, MakeDir, SetDir, Head, RemoveDir, RemoveAll, Refresh:
			return false
		}
		if h[i].Dir || h[i].ErrorCode == codeNotDir || h[i].ErrorCode == codeNotFile {
			return false
		}
	}
	return true
}
