package etcdv2

import (
	"fmt"
	"math"
	"slices"

	"holdfast/jepsen"

	"github.com/anishathalye/porcupine"
)

// openEnd is the return time of an operation that may take effect at any time after its call.
const openEnd = math.MaxInt64

// registerOperations converts the history of one key for porcupine, in the same order.
//
// An operation with an unknown outcome never returns. If it was never applied, it can be linearized
// after all other operations.
func registerOperations(h jepsen.History) []porcupine.Operation {
	var ops []porcupine.Operation
	for _, o := range h {
		if !constrains(&o) {
			continue
		}
		end := o.Return
		if o.Outcome == jepsen.Unknown {
			end = openEnd
		}
		ops = append(ops, porcupine.Operation{ClientId: o.Process, Input: o, Call: o.Call, Return: end})
	}
	return ops
}

// constrains reports whether an operation can modify or observe the state.
func constrains(o *jepsen.Operation) bool {
	switch {
	case o.Op == jepsen.Read:
		return o.Outcome == jepsen.OK
	case o.Op.Reads():
		return false
	case o.Outcome == jepsen.Fail:
		switch o.ErrorCode {
		case jepsen.CodeKeyNotFound:
			return true
		case jepsen.CodeTestFailed:
			return o.Op == jepsen.CAS || o.Op == jepsen.CAD
		case jepsen.CodeNodeExist:
			return o.Op == jepsen.Create
		}
		return false
	}
	return true
}

// dropUnobserved removes unknown writes whose value was never returned by a response or expected by a swap. Such a
// write can always be linearized last, because any operation that could distinguish the two orders would have revealed
// its value. This keeps the search fast when many writes time out.
func dropUnobserved(h jepsen.History) jepsen.History {
	seen := map[string]bool{}
	blind := map[string]int{} // number of operations that write this value
	for i := range h {
		o := &h[i]
		switch o.Op {
		case jepsen.Write, jepsen.Create, jepsen.Update, jepsen.CAS:
			blind[o.Arg]++
		}
		if o.Op == jepsen.CAS {
			seen[o.Prev] = true
		}
		if hidesObservedValue(o) {
			return h
		}
		if !o.Missing {
			seen[o.Result] = true
		}
	}
	var out jepsen.History
	for i := range h {
		o := &h[i]
		if o.Op == jepsen.Write && o.Outcome == jepsen.Unknown && !seen[o.Arg] && blind[o.Arg] == 1 {
			continue
		}
		out = append(out, *o)
	}
	return out
}

// hidesObservedValue reports whether an operation depends on the key's value without revealing it. This includes
// deletes with an unknown outcome, which depend on whether the key exists.
func hidesObservedValue(o *jepsen.Operation) bool {
	switch {
	case o.Op == jepsen.Create, o.Op == jepsen.Update, o.Op == jepsen.CAD, o.PrevIndex != 0:
		return true
	case o.Op == jepsen.Delete && o.Outcome == jepsen.Unknown:
		return true
	case o.Op == jepsen.Delete && o.Outcome == jepsen.OK,
		o.Op == jepsen.CAS && o.Outcome == jepsen.Fail && o.ErrorCode == jepsen.CodeTestFailed:
		return o.Result == "" && !o.Missing
	}
	return false
}

// register is the porcupine state of the single-key model.
type register struct {
	exists bool
	value  string
	// index is the modifiedIndex of the last write. If exact is false, the write's index is unknown and index is an
	// exclusive lower bound.
	index uint64
	exact bool
}

// registerModel is the sequential specification of one key. Its inputs are Operation values. It also checks
// modifiedIndex, which detects a write that was applied twice although the value is unchanged.
var registerModel = porcupine.Model{
	Init: func() any { return register{} },
	Step: func(state, input, _ any) (bool, any) { return state.(register).step(input.(jepsen.Operation)) },
}

// inIndexOrder returns a stricter form of registerModel, in which the acknowledged writes among ops must be linearized in
// the order of their indexes. registerModel notices a skipped write only when that write returns, so it tries every subset
// of the writes that pile up during an outage.
func inIndexOrder(ops []porcupine.Operation) porcupine.Model {
	isOrdered := func(o *jepsen.Operation) bool {
		return o.Outcome == jepsen.OK && o.ModifiedIndex != 0 && o.Op != jepsen.Read && o.Op != jepsen.Restore
	}
	var indexes []uint64
	for _, op := range ops {
		if o := op.Input.(jepsen.Operation); isOrdered(&o) {
			indexes = append(indexes, o.ModifiedIndex)
		}
	}
	slices.Sort(indexes)
	type state struct {
		register register
		writes   int
	}
	step := func(previous, input, _ any) (bool, any) {
		s := previous.(state)
		o := input.(jepsen.Operation)
		if isOrdered(&o) {
			if o.ModifiedIndex != indexes[s.writes] {
				return false, nil
			}
			s.writes++
		}
		ok, next := s.register.step(o)
		return ok, state{register: next, writes: s.writes}
	}
	return porcupine.Model{Init: func() any { return state{} }, Step: step}
}

func (r register) step(o jepsen.Operation) (bool, register) {
	if o.Outcome == jepsen.Fail {
		switch o.ErrorCode {
		case jepsen.CodeKeyNotFound:
			return !r.exists, r
		case jepsen.CodeNodeExist:
			return r.exists, r
		}
		shown := o.Result == "" || r.value == o.Result
		return r.exists && r.mayDiffer(&o) && shown, r
	}
	if o.Outcome == jepsen.Unknown {
		return true, r.stepUnknown(o)
	}
	if o.Result != "" && o.Op != jepsen.Read && (!r.exists || r.value != o.Result) {
		return false, r // the reported previous value does not match
	}
	switch o.Op {
	case jepsen.Read:
		return r.read(o)
	case jepsen.Restore: // a restore may decrease the index
		return true, register{exists: !o.Missing, value: o.Arg, index: o.ModifiedIndex, exact: true}
	case jepsen.Write:
		return r.change(o, true)
	case jepsen.Create:
		if r.exists {
			return false, r
		}
		return r.change(o, true)
	case jepsen.Update:
		if !r.exists {
			return false, r
		}
		return r.change(o, true)
	case jepsen.CAS:
		if !r.exists || !r.mayEqual(&o) {
			return false, r
		}
		return r.change(o, true)
	default:
		if !r.exists || o.Op == jepsen.CAD && !r.mayEqual(&o) {
			return false, r
		}
		return r.change(o, false)
	}
}

// mayEqual and mayDiffer report whether the operation's comparison can succeed or fail, respectively. Both can be true
// if the index is not exact.
func (r register) mayEqual(o *jepsen.Operation) bool {
	return !otherValue(o, r.value) &&
		(o.PrevIndex == 0 || r.exact && r.index == o.PrevIndex || !r.exact && r.index < o.PrevIndex)
}

func (r register) mayDiffer(o *jepsen.Operation) bool {
	return otherValue(o, r.value) || o.PrevIndex != 0 && (!r.exact || r.index != o.PrevIndex)
}

func (r register) read(o jepsen.Operation) (bool, register) {
	if o.Missing {
		return !r.exists, r
	}
	if !r.exists || r.value != o.Result {
		return false, r
	}
	if o.ModifiedIndex == 0 {
		return true, r
	}
	if r.exact {
		return r.index == o.ModifiedIndex, r
	}
	if o.ModifiedIndex <= r.index {
		return false, r
	}
	r.index = o.ModifiedIndex
	r.exact = true
	return true, r
}

// change applies an acknowledged write. A response without an index is consistent with any state.
func (r register) change(o jepsen.Operation, exists bool) (bool, register) {
	next := register{exists: exists, index: r.index}
	if exists {
		next.value = o.Arg
	}
	if o.ModifiedIndex != 0 {
		if o.ModifiedIndex <= r.index {
			return false, r
		}
		next.index = o.ModifiedIndex
		next.exact = true
	}
	return true, next
}

// stepUnknown applies a write with an unknown outcome if its condition may hold. The case in which it had no effect is
// covered by linearizing it last.
func (r register) stepUnknown(o jepsen.Operation) register {
	switch {
	case o.Op == jepsen.Write, o.Op == jepsen.Create && !r.exists,
		o.Op == jepsen.Update && r.exists, o.Op == jepsen.CAS && r.exists && r.mayEqual(&o):
		return register{exists: true, value: o.Arg, index: r.index}
	case o.Op == jepsen.Delete && r.exists, o.Op == jepsen.CAD && r.exists && r.mayEqual(&o):
		return register{index: r.index}
	}
	return r
}

// String describes the state for reports.
func (r register) String() string {
	sign := ">"
	if r.exact {
		sign = "="
	}
	if !r.exists {
		return fmt.Sprintf("absent (index %s %d)", sign, r.index)
	}
	return fmt.Sprintf("%q (index %s %d)", r.value, sign, r.index)
}
