package sim

import (
	"cmp"
	"slices"
	"time"

	"holdfast/sim/fault"
	"holdfast/sim/plan"
)

// episodeInterval is the interval at which the queue checks whether the next episode can start.
const episodeInterval = int64(50 * time.Millisecond)

// episodeQueue starts episodes in order, each when the cluster is ready for it. See [fault.Trigger.Gap].
type episodeQueue struct {
	n       *nemesis
	waiting []*episode
	// startedAt maps the ID of each started episode to its start time.
	startedAt map[int]time.Duration
	// armed is set while the last episode waits for its event.
	armed bool
	// lastStart and lastDisrupted are the last times at which an episode started and a disruption was active. readyAt is the
	// first time after lastStart at which the cluster was ready.
	lastStart, lastDisrupted, readyAt int64
	// catchUpTo is the highest index that any member had applied at lastDisrupted.
	catchUpTo uint64
}

// episode is the first fault of an episode that has not started yet.
type episode struct {
	fault.Fault
	// postponed is set if the action was not applicable in its turn. It is then retried, but later episodes can overtake it.
	postponed bool
}

// poll starts at most one episode, and schedules the next call. It does so even if the queue is empty, so that simultaneous
// events have the same order in a replay.
func (q *episodeQueue) poll() {
	w := q.n.s.w
	now := w.Now()
	// A later fault could hide that the cluster does not recover from this one.
	isFinalOutage := func(f *injection) bool { return f.spec.Class == fault.Disruption && f.ends == w.plan.QuietAtNanos }
	if now >= w.plan.QuietAtNanos-int64(plan.QuietMargin) || slices.ContainsFunc(q.n.active, isFinalOutage) {
		return
	}
	if q.n.disrupted() {
		q.lastDisrupted = now
		q.catchUpTo = w.applied
	}
	timeout := w.plan.RecoveryTimeoutNanos
	timedOut := timeout > 0 && now >= max(q.lastStart, q.lastDisrupted)+timeout
	ready := timedOut || q.recovered()
	if ready && q.readyAt <= q.lastStart {
		q.readyAt = now
		w.formedAt = cmp.Or(w.formedAt, now)
	}
	if !q.armed && now >= q.n.s.w.noFaultsUntil {
		q.startNext(now, ready)
	}
	w.At(now+episodeInterval, q.poll)
}

// recovered reports whether the cluster is healthy, and all members follow its leader and have caught up.
func (q *episodeQueue) recovered() bool {
	s := q.n.s
	lags := func(m *machine) bool { return m.proc.last.index < q.catchUpTo || m.proc.term != s.w.leader.proc.term }
	return q.n.healthy() && s.w.leader.proc.last.term == s.w.leader.proc.term && !slices.ContainsFunc(s.servers(), lags)
}

func (q *episodeQueue) startNext(now int64, ready bool) {
	for i, e := range q.waiting {
		switch {
		case now < int64(e.Trigger.At):
		case !q.isDue(e.Trigger, now, ready):
			if !e.postponed {
				return
			}
		case q.start(e.Fault):
			q.startedAt[e.ID] = time.Duration(now)
			q.lastStart = now
			q.waiting = slices.Delete(q.waiting, i, i+1)
			return
		default:
			e.postponed = true
		}
	}
}

func (q *episodeQueue) isDue(t fault.Trigger, now int64, ready bool) bool {
	if t.Overlaps {
		return now >= q.lastStart+int64(t.Gap)
	}
	return ready && now >= q.readyAt-episodeInterval+int64(t.Gap) // the cluster became ready between two polls
}

// start injects a fault or makes it wait for its event. It returns false if the fault is not applicable.
func (q *episodeQueue) start(f fault.Fault) bool {
	if f.Trigger.Event == "" {
		return q.n.applyToTargets(f, nil, nil)
	}
	w := q.n.s.w
	injected := false
	inject := func(source *machine) {
		injected = q.n.inject(f, source, nil)
		q.armed = !injected && source != nil // if the target is down, try again at the deadline
		q.lastStart = w.Now()
	}
	q.armed = true
	deadline := q.n.await(f.Trigger, inject)
	w.At(deadline, func() {
		if !injected {
			f.Trigger.Event = ""
			inject(nil)
		}
	})
	return true
}

// played returns the faults for the decision log, ordered by time. It omits the episodes that did not start, and sets the
// earliest time of the others to their actual start. Removing an episode from the log then does not move the later ones.
func (q *episodeQueue) played(faults []fault.Fault) []fault.Fault {
	var played []fault.Fault
	episodeOf := map[int]int{}
	for _, f := range sortedByID(faults) {
		episodeOf[f.ID] = episodeOf[f.Trigger.After]
		if f.Trigger.Gap > 0 {
			episodeOf[f.ID] = f.ID
		}
		if at, started := q.startedAt[episodeOf[f.ID]]; started || episodeOf[f.ID] == 0 {
			f.Trigger.At = max(f.Trigger.At, at)
			played = append(played, f)
		}
	}
	slices.SortStableFunc(played, func(a, b fault.Fault) int { return cmp.Compare(a.Trigger.At, b.Trigger.At) })
	return played
}

func sortedByID(faults []fault.Fault) []fault.Fault {
	return slices.SortedFunc(slices.Values(faults), func(a, b fault.Fault) int { return cmp.Compare(a.ID, b.ID) })
}
