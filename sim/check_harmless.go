package sim

import (
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/etcdv2"
)

const harmlessChecker = "harmless"

// checkHarmless reports the elections, failed requests and canceled watches that follow the formation of the cluster. For
// lost leases, see overdueSyncs.
func (w *world) checkHarmless(run *jepsen.Run) jepsen.Result {
	c := &jepsen.Collector{Checker: harmlessChecker}
	if w.formedAt == 0 {
		return c.Result()
	}
	var term uint64
	for i := range run.Roles {
		r := &run.Roles[i]
		if r.Term > term && r.At > w.formedAt {
			c.Add(anomaly.Overreaction, "", r.At, "%s started an election for term %d", r.Member, r.Term).Cite(r)
		}
		term = max(term, r.Term)
	}
	timeout := time.Duration(w.plan.TimeoutNanos)
	for _, o := range slices.Concat(run.History, run.V3) {
		if o.Call < w.formedAt || o.Return >= w.plan.EndNanos { // the clients cancel their watches at the end
			continue
		}
		c.Operations++
		var reason string
		if o.V3 != nil {
			reason = o.V3Op().Interruption(timeout)
		} else {
			reason = etcdv2.Interruption(&o, timeout)
		}
		if reason != "" {
			c.Add(anomaly.Overreaction, o.Key, o.Return, "%s was interrupted: %s", run.Describe(&o), reason)
		}
	}
	return c.Result()
}

// checkKeepsUp is called when the disk of one follower stalls until the given time. It checks that the follower's keys are
// then at most an election timeout behind those of the other members.
func (w *world) checkKeepsUp(m *machine, until int64) {
	maxLag := w.plan.Knobs.ElectionTimeout
	if until-int64(maxLag) <= w.Now() {
		return
	}
	w.At(until-int64(maxLag), func() {
		committed := w.lastChange()
		w.At(until-1, func() {
			if w.lastApplied(m) < committed {
				w.violate(anomaly.Overreaction, m, "%s waits for its stalled disk to apply entry %d, which was committed %v ago",
					m.Name, w.lastApplied(m)+1, maxLag)
			}
		})
	})
}

// lastChange returns the highest applied log index whose entry changed keys, or 0. The leader sends no commit notice for
// other entries, such as keepalives, so a follower with a stalled disk learns of their commit only from the next entry.
func (w *world) lastChange() (index uint64) {
	for i := range w.commits {
		if c := &w.commits[i]; len(c.Events) > 0 || len(c.Stamps) > 0 {
			index = max(index, c.LogIndex)
		}
	}
	return index
}

// overdueSyncs returns the parts of the leader's syncs that clearly exceed the election timeout. The checkers add them to
// the minimum lifetime of every key and lease, so they detect a lost lease even if its client did not try to renew it.
//
// That is valid only in a harmless run. In other runs, another leader may advance cluster time meanwhile.
func (w *world) overdueSyncs() (overdue []jepsen.Stall) {
	for _, s := range w.slowSyncs {
		if s.From += int64(w.plan.Knobs.ElectionTimeout * 5 / 4); s.From < s.To {
			overdue = append(overdue, s)
		}
	}
	return overdue
}
