package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
)

// rotationAttempts is how often a voter may try to lead. Even without faults, a delayed heartbeat can end a term.
const rotationAttempts = 5

// rotateWithin is the time allowed for a whole rotation.
const rotateWithin = time.Minute

// rotation makes each voter the leader in turn, after the read-back. A fault can leave wrong state behind that has no
// effect until the member leads again.
type rotation struct {
	s *scenario
	// remaining holds the voters that have not led yet. attempts counts the attempts of the first one.
	remaining []*machine
	attempts  int
}

// startRotation starts a rotation that ends with the current leader. The cluster must have settled.
func startRotation(s *scenario) *rotation {
	r := &rotation{s: s}
	voters := slices.DeleteFunc(s.servers(), func(m *machine) bool { return !s.nemesis.isVoter(m) })
	next := slices.Index(voters, s.w.leader) + 1
	r.remaining = slices.Concat(voters[next:], voters[:next])
	s.w.At(s.w.Now(), r.try)
	s.w.after(rotateWithin, func() { r.fail(fmt.Sprintf("the rotation did not finish within %v", rotateWithin)) })
	return r
}

// try starts an operator that transfers leadership to the next voter, and then uses the cluster.
func (r *rotation) try() {
	if len(r.remaining) == 0 {
		return
	}
	w := r.s.w
	m := r.remaining[0]
	r.attempts++
	w.log(m.Name, "rotation", "an operator makes this member the leader")
	o := r.s.operators[0]
	task := operator.Task{Endpoints: []string{clientURL(m)}, Changes: r.requests(m), RetryFor: time.Second}
	o.Args = []string{"operator", task.Arg()}
	r.s.start(o)
	var last operator.Report
	o.proc.onNote = func(kind note.Kind, data []byte) {
		if kind == note.Operator {
			last = w.decodeReport(o, data)
		}
	}
	w.await(func() bool { return o.proc == nil }, func() {
		if last.Outcome != operator.Done {
			r.retry(fmt.Sprintf("%s %s%s failed: %s", last.Method, last.Endpoint, last.Path, last.Detail))
			return
		}
		r.awaitTick(m)
	})
}

// requests returns the transfer to a member, followed by a write and a quorum read through every member.
func (r *rotation) requests(leader *machine) (list []operator.Change) {
	add := func(to *machine, method, path, also string) {
		list = append(list, operator.Change{Op: operator.Request, Endpoint: clientURL(to), Method: method, Path: path, Also: also})
	}
	if leader != r.s.w.leader {
		add(leader, "POST", "/v1/operator/raft/transfer-leader?id="+leader.memberID(), "")
	}
	for _, m := range r.s.servers() {
		add(m, "DELETE", "/v2/keys/absent", "Key not found") // is committed, but leaves the checkers' keys alone
		add(m, "GET", "/readyz?exclude=non_learner", "")
	}
	return list
}

// awaitTick continues with the next voter if m remains the leader while it performs its periodic work.
func (r *rotation) awaitTick(m *machine) {
	w := r.s.w
	term := m.configurations.leads
	w.after(w.plan.KnobsOf(m.Index).Tick*5/4, func() {
		if term == 0 || m.configurations.leads != term {
			r.retry("it did not remain the leader")
			return
		}
		r.remaining = r.remaining[1:]
		r.attempts = 0
		r.try()
	})
}

// retry repeats a failed attempt, or reports a violation if it was the last one.
func (r *rotation) retry(problem string) {
	r.s.w.log(r.remaining[0].Name, "rotation", problem)
	if r.attempts < rotationAttempts {
		r.try()
	} else {
		r.fail(problem)
	}
}

// fail reports a violation, and ends the rotation and thus the run.
func (r *rotation) fail(problem string) {
	m := r.remaining[0]
	r.s.w.violate(anomaly.Unavailability, m, "%s could not lead the cluster in %d attempts after the last fault: %s",
		m.Name, r.attempts, problem)
	r.remaining = nil
}
