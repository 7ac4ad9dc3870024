package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/sim/operator"
)

// rotation makes each voter the leader in turn, after the read-back. A fault can leave wrong state behind that has no
// effect until the member leads again.
type rotation struct {
	s *scenario
	// remaining holds the voters that have not led yet. since is when the test of remaining[0] began.
	remaining []*machine
	since     int64
}

// startRotation starts a rotation that ends with the current leader. The cluster must have settled.
func startRotation(s *scenario) *rotation {
	r := &rotation{s: s, since: s.w.Now()}
	voters := slices.DeleteFunc(s.servers(), func(m *machine) bool { return !s.nemesis.isVoter(m) })
	next := slices.Index(voters, s.w.leader) + 1
	r.remaining = slices.Concat(voters[next:], voters[:next])
	s.w.At(s.w.Now(), r.try)
	return r
}

// try starts an operator that transfers leadership to the next voter, and then uses the cluster.
func (r *rotation) try() {
	if len(r.remaining) == 0 {
		return
	}
	w := r.s.w
	m := r.remaining[0]
	w.log(m.Name, "rotation", "an operator makes this member the leader")
	task := operator.Task{
		Endpoints:       []string{clientURL(m)},
		Changes:         r.requests(m),
		RetryFor:        time.Second,
		ResponseTimeout: w.plan.RecoveryLimit(),
	}
	r.s.runTask(task, func(last operator.Report) {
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
		r.since = w.Now()
		r.try()
	})
}

// retry repeats a failed attempt, because even without faults a delayed heartbeat can end a term. At the recovery limit,
// it reports a violation, and ends the rotation and thus the run.
func (r *rotation) retry(problem string) {
	w := r.s.w
	m := r.remaining[0]
	w.log(m.Name, "rotation", problem)
	if limit := w.plan.RecoveryLimit(); w.Now() >= r.since+int64(limit) {
		w.violate(anomaly.Unavailability, m, "%s could not lead the healed cluster within %v: %s", m.Name, limit, problem)
		r.remaining = nil
	}
	r.try()
}
