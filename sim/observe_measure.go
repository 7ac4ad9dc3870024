package sim

import (
	"fmt"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/fault"
	"holdfast/sim/operator"
)

// Measurements holds the recovery times and delays of a run, by class. They do not affect its verdict.
//
// The class of a fault on the leader is one of plan.MeasuredFaults. Its time lasts until each of the other members has
// promptly acknowledged a large write.
type Measurements map[string][]time.Duration

// The other classes of [Measurements].
const (
	FollowerFault      = "follower"            // like a fault on the leader
	Restart            = "restart"             // from the restart of a member until it promptly acknowledges a large write
	Reconnection       = "reconnection"        // like Restart, from the end of a fault that the process survives
	MajorityRecovery   = "majority"            // from the start of liveness mode until the core serves without errors
	KeyExpiration      = "key-expiration"      // from the deadline of a v2 key until a watch reports its expiration
	LockHandover       = "lock-handover"       // from the deadline of a v3 lease until the next client has its lock
	FailoverExpiration = "failover-expiration" // from the deadline of a v2 key until a later leader expires it
)

// promptWrite is the time after which a measurement repeats a write.
const promptWrite = 200 * time.Millisecond

// measure records a time, if the run's times are representative.
func (w *world) measure(class string, took time.Duration) {
	if w.plan.IsMeasured() {
		w.measurements[class] = append(w.measurements[class], max(took, 0))
	}
}

// measureRecovery makes a new fault last until the other members have recovered from it. When the fault ends, it
// measures how long the target takes to return.
func (s *scenario) measureRecovery(f *injection) {
	m := f.target
	class := FollowerFault
	if m == s.w.leader {
		class = f.Name()
	}
	f.awaitsRecovery = true
	s.timeWrites(class, s.presentExcept(m), func() { f.awaitsRecovery = false })

	back := Reconnection
	if f.Action == fault.Kill || f.Action == fault.PowerCut {
		back = Restart
		m.cond.downUntil = 1 << 62
	}
	undo := f.undo
	f.undo = func() {
		if undo != nil {
			undo()
		}
		s.healMachine(m)
		s.timeWrites(back, []*machine{m}, func() {})
	}
}

// timeWrites measures the time until each member has acknowledged a write, and then calls recovered. If that does not
// happen within the recovery limit, the checks of the quiet period determine whether it is a violation.
func (s *scenario) timeWrites(class string, members []*machine, recovered func()) {
	w := s.w
	task := operator.Task{RetryFor: w.plan.RecoveryLimit(), ResponseTimeout: promptWrite}
	for _, m := range members {
		write := operator.LargeWrite(clientURL(m))
		write.Eager = true
		task.Endpoints = append(task.Endpoints, write.Endpoint)
		task.Changes = append(task.Changes, write)
	}
	began := w.Now()
	w.At(began, func() { // a process cannot start during another's turn
		if len(members) == 0 || !s.idle(len(s.operators)) {
			recovered() // an earlier measurement is still running, or the decision log was edited
			return
		}
		s.runTask(task, func(last operator.Report) {
			took := time.Duration(w.Now() - began)
			w.log("all", "measured", fmt.Sprintf("%s: %v", class, took))
			w.measure(class, took)
			if last.Outcome == operator.Done {
				recovered()
			}
		})
	})
}

// measureFailoverExpirations measures the keys that were written under one leader, and expired under another.
func (w *world) measureFailoverExpirations(run *jepsen.Run) {
	type deadline struct {
		at   int64
		term uint64
	}
	deadlines := map[string]deadline{} // never iterated
	for _, c := range run.Entries() {
		for i := range c.Events {
			e := &c.Events[i]
			if due, ok := deadlines[e.Key]; ok && e.Action == jepsen.ActionExpire && due.term != c.Term {
				w.measure(FailoverExpiration, time.Duration(c.At-due.at))
			}
			deadlines[e.Key] = deadline{at: c.At + e.Deadline - c.Now, term: c.Term}
		}
	}
}
