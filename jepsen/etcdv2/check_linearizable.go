package etcdv2

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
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
func checkLinearizable(r *jepsen.Run, lim jepsen.Limits) jepsen.Result {
	lim = lim.OrDefaults()
	c := &jepsen.Collector{Checker: "linearizable"}
	until := time.Now().Add(lim.Total)
	l := newEventLog(r, nil)
	if l.gap != 0 && len(l.restores) > 0 {
		return c.Result() // the restored states are unknown
	}
	h := resolve(r, l)
	byKey := map[string]jepsen.History{}
	for i := range h {
		byKey[h[i].Key] = append(byKey[h[i].Key], h[i])
	}
	l.addRestores(byKey)
	apart := newKeyDependencies(h, l)
	var timedOut []anomaly.Finding
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		ops := registerOperations(dropUnobserved(byKey[key].ByCall()))
		if !apart.holds(key, byKey[key]) || len(ops) == 0 || len(ops) > lim.KeyOperations {
			continue
		}
		verdict, e := linearize(key, ops, max(min(time.Until(until), lim.PerKey), 1)) // 0 would mean no limit
		if verdict == jepsen.Timeout {
			detail := fmt.Sprintf(
				"%s: timed out checking %d operations; use shorter histories, more keys, or a longer timeout",
				key, len(ops))
			timedOut = append(timedOut, anomaly.Finding{Kind: anomaly.Inconclusive, Detail: detail})
			continue
		}
		c.Operations += len(ops)
		if verdict == jepsen.Illegal {
			addUnordered(c, r, e)
		}
	}
	res := c.Result()
	if timedOut != nil && res.Verdict == jepsen.Legal {
		res.Verdict = jepsen.Timeout
		res.Findings = timedOut[:1]
	}
	return res
}

// addUnordered reports the operations that cannot extend the longest partial linearization.
func addUnordered(c *jepsen.Collector, r *jepsen.Run, e *Explanation) {
	const shown = 5
	text := ""
	var rejected []anomaly.Witness
	at := int64(0)
	for _, next := range e.Next[:min(len(e.Next), shown)] {
		o := &e.Ops[next.Op]
		text += fmt.Sprintf("\n  %s: %s", r.Describe(o), next.Why)
		rejected = append(rejected, r.Describe(o))
		at = max(at, o.Return)
	}
	c.Add(anomaly.NotLinearizable, e.Key, at,
		"the operations on %s are not linearizable: the longest valid ordering covers %d of %d operations; no remaining operation can come next:%s",
		e.Key, len(e.Order), len(e.Ops), text).Cite(rejected...)
}

// resolve returns the history without restores, using the committed log to determine the outcome of unknown writes. It
// also adds writes that are in the log but missing from a truncated history.
func resolve(r *jepsen.Run, l *eventLog) jepsen.History {
	complete := len(r.Commits) > 0 && l.gap == 0
	m := findCauses(r, l, nil)
	var h jepsen.History
	for i := range r.History {
		o := r.History[i]
		if o.Op.Restores() {
			continue // a restore affects all keys; see addRestores
		}
		if g := l.at(m.event[i]); g != nil && o.Outcome == jepsen.OK {
			o.Return = max(o.Call, min(o.Return, g.At)) // the write took effect no later than its first application
		}
		if o.Outcome == jepsen.Unknown && !o.Op.Reads() {
			g := l.at(m.event[i])
			if g == nil && complete {
				continue
			}
			if g != nil {
				o.Outcome = jepsen.OK
				o.ModifiedIndex = g.Index
				o.Return = max(o.Call, g.At)
				if o.Op == jepsen.InOrder {
					o.Node = g.Key
				}
			}
		}
		h = append(h, o)
	}
	for i, g := range l.events {
		if m.cause(r, g.Index) != nil || g.Action == jepsen.ActionExpire || g.Action == jepsen.ActionInternal ||
			g.Action == jepsen.ActionRestore {
			continue
		}
		o := jepsen.Operation{
			Process:    -1 - i,
			Return:     g.At,
			Op:         kindOf[g.Action],
			Key:        g.Key,
			Arg:        g.Value,
			Outcome:    jepsen.OK,
			Condition:  jepsen.Condition{PrevIndex: g.PrevIndex},
			NodeResult: jepsen.NodeResult{ModifiedIndex: g.Index, Dir: g.Dir},
		}
		if g.Refresh {
			o.Op = jepsen.Refresh
		}
		if g.Dir { // the log does not record the exact kind of request
			o.Op = jepsen.RemoveAll
		}
		h = append(h, o)
	}
	return h
}

var kindOf = map[string]jepsen.Kind{
	jepsen.ActionSet:    jepsen.Write,
	jepsen.ActionCreate: jepsen.Create,
	jepsen.ActionUpdate: jepsen.Update,
	jepsen.ActionCAS:    jepsen.CAS,
	jepsen.ActionDelete: jepsen.Delete,
	jepsen.ActionCAD:    jepsen.CAD,
}

// keyDependencies records dependencies between keys. dirs holds directories that may be removed with their children,
// timed holds keys with a TTL, above holds directories that a write may create implicitly, and posted holds directories
// that receive in-order keys.
type keyDependencies struct{ dirs, timed, above, posted map[string]bool }

func newKeyDependencies(h jepsen.History, l *eventLog) *keyDependencies {
	a := &keyDependencies{dirs: map[string]bool{}, timed: map[string]bool{}, above: map[string]bool{}, posted: map[string]bool{}}
	for i := range h {
		o := &h[i]
		if !o.Op.Reads() {
			for path := parent(o.Key); path != "/" && !a.above[path]; path = parent(path) {
				a.above[path] = true
			}
		}
		if o.Op == jepsen.InOrder {
			a.posted[o.Key] = true
		}
		if o.TTL != 0 || o.Op == jepsen.Refresh {
			a.timed[o.Key] = true
		}
		if o.Op == jepsen.RemoveAll || o.Op == jepsen.RemoveDir || o.TTL != 0 {
			a.dirs[o.Key] = true
		}
	}
	for g := range l.all {
		if jepsen.Removes(g.Action) && (g.Dir || g.Action == jepsen.ActionExpire) {
			a.dirs[g.Key] = true
		}
	}
	return a
}

func (a *keyDependencies) holds(key string, h jepsen.History) bool {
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
		case jepsen.InOrder, jepsen.MakeDir, jepsen.SetDir, jepsen.Head, jepsen.RemoveDir, jepsen.RemoveAll, jepsen.Refresh:
			return false
		}
		if h[i].Dir || h[i].ErrorCode == jepsen.CodeNotDir || h[i].ErrorCode == jepsen.CodeNotFile {
			return false
		}
	}
	return true
}
