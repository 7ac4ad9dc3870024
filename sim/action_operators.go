package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/sim/engine"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
)

// operatorTimeout is how long an operator retries a change. lastOperations limits how far the retries extend into the
// quiet period.
const (
	operatorTimeout = 8 * time.Second
	lastOperations  = 3 * time.Second
)

// operators is the number of operator machines.
const operators = 2

// addOperators adds the operator and drill machines.
func (s *scenario) addOperators() {
	s.drill = s.w.add(&machine{Machine: engine.Machine{Name: drillName, IP: "10.0.1.9"}, mayExit: true})
	for i := range operators {
		s.operators = append(s.operators, s.w.add(&machine{
			Machine: engine.Machine{Name: fmt.Sprintf("o%d", i+1), IP: fmt.Sprintf("10.0.1.%d", i+2)},
			mayExit: true,
		}))
	}
}

// operate starts an idle operator that makes the changes in order. It reports whether an operator was started.
func (s *scenario) operate(f *injection, changes ...operator.Change) bool {
	return s.operateLater(f, 0, changes...)
}

// operateLater is like operate, but the operator waits before making the first change.
func (s *scenario) operateLater(f *injection, wait time.Duration, changes ...operator.Change) bool {
	w := s.w
	i := slices.IndexFunc(s.operators, func(m *machine) bool { return m.proc == nil })
	if i < 0 {
		return false
	}
	free := s.operators[i]
	var endpoints []string
	for j := range s.members {
		if m := s.members[(f.ID+i+j)%len(s.members)]; m.membership.id != "" && !m.isForeign() {
			endpoints = append(endpoints, clientURL(m))
		}
	}
	if len(endpoints) == 0 {
		return false
	}
	free.membership.together = false
	for _, other := range s.operators {
		if other.proc != nil {
			free.membership.together = true
			other.membership.together = true
		}
	}
	retryFor := min(operatorTimeout, time.Duration(w.plan.QuietAtNanos-w.Now())+lastOperations)
	api := []operator.API{operator.V2, operator.V3, operator.Consul}[f.chance(uint64(i))%3]
	free.Args = []string{
		"operator",
		operator.Task{Endpoints: endpoints, Changes: changes, RetryFor: retryFor, Wait: wait, API: api}.Arg(),
	}
	s.start(free)
	return true
}

// idle reports whether at least count operators are idle.
func (s *scenario) idle(count int) bool {
	free := 0
	for _, m := range s.operators {
		if m.proc == nil {
			free++
		}
	}
	return free >= count
}

// decodeNote decodes a JSON note from the process of a machine.
func decodeNote[T any](from *machine, data []byte) (value T) {
	if err := json.Unmarshal(data, &value); err != nil {
		from.w.violate(anomaly.Inconclusive, from, "%s sent a malformed note: %v", from.Name, err)
	}
	return value
}

// runTask runs a task on the first operator, which must be idle, and then passes its last report to then.
func (s *scenario) runTask(task operator.Task, then func(last operator.Report)) {
	o := s.operators[0]
	o.Args = []string{"operator", task.Arg()}
	s.start(o)
	p := o.proc
	var last operator.Report
	p.onNote = func(kind note.Kind, data []byte) {
		if kind == note.Operator {
			last = decodeNote[operator.Report](o, data)
		}
	}
	s.w.await(func() bool { return o.proc != p }, func() { then(last) })
}

func toAdd(m *machine) operator.Change { return operator.Change{Op: operator.Add, Addr: peerAddr(m)} }
func toRemove(m *machine) operator.Change {
	return operator.Change{Op: operator.Remove, Addr: peerAddr(m)}
}
