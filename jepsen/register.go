package jepsen

import (
	"fmt"
	"math"

	"github.com/anishathalye/porcupine"
)

// Verdict is the conclusion of a checker.
type Verdict string

// The verdicts. Only Legal is a success.
const (
	Legal   Verdict = "ok"      // no violation was found
	Illegal Verdict = "illegal" // the history violates a guarantee
	Timeout Verdict = "timeout" // the search timed out, so the result is inconclusive
)

// openEnd is the return time of an operation that may take effect at any time after its call.
const openEnd = math.MaxInt64

// registerOperations converts the history of one key for porcupine, in the same order.
//
// An operation with an unknown outcome never returns. If it was never applied, it can be linearized
// after all other operations.
func registerOperations(h History) []porcupine.Operation {
	var ops []porcupine.Operation
	for _, o := range h {
		if !constrains(&o) {
			continue
		}
		end := o.Return
		if o.Outcome == Unknown {
			end = openEnd
		}
		ops = append(ops, porcupine.Operation{ClientId: o.Process, Input: o, Call: o.Call, Return: end})
	}
	return ops
}

// constrains reports whether an operation can modify or observe the state.
func constrains(o *Operation) bool {
	switch {
	case o.Op == Read:
		return o.Outcome == OK
	case o.Op.Reads():
		return false
	case o.Outcome == Fail:
		switch o.ErrorCode {
		case codeKeyNotFound:
			return true
		case codeTestFailed:
			return o.Op == CAS || o.Op == CAD
		case codeNodeExist:
			return o.Op == Create
		}
		return false
	}
	return true
}

// dropUnobserved removes unknown writes whose value was never returned by a response or expected by a swap. Such a
// write can always be linearized last, because any operation that could distinguish the two orders would have revealed
// its value. This keeps the search fast when many writes time out.
func dropUnobserved(h History) History {
	seen := map[string]bool{}
	blind := map[string]int{} // number of operations that write this value
	for i := range h {
		o := &h[i]
		switch o.Op {
		case Write, Create, Update, CAS:
			blind[o.Arg]++
		}
		if o.Op == CAS {
			seen[o.Prev] = true
		}
		if hidesObservedValue(o) {
			return h
		}
		if !o.Missing {
			seen[o.Result] = true
		}
	}
	var out History
	for i := range h {
		o := &h[i]
		if o.Op == Write && o.Outcome == Unknown && !seen[o.Arg] && blind[o.Arg] == 1 {
			continue
		}
		out = append(out, *o)
	}
	return out
}

// hidesObservedValue reports whether an operation depends on the key's value without revealing it. This includes
// deletes with an unknown outcome, which depend on whether the key exists.
func hidesObservedValue(o *Operation) bool {
	switch {
	case o.Op == Create, o.Op == Update, o.Op == CAD, o.PrevIndex != 0:
		return true
	case o.Op == Delete && o.Outcome == Unknown:
		return true
	case o.Op == Delete && o.Outcome == OK, o.Op == CAS && o.Outcome == Fail && o.ErrorCode == codeTestFailed:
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
	Step: func(state, input, _ any) (bool, any) { return state.(register).step(input.(Operation)) },
}

func (r register) step(o Operation) (bool, register) {
	if o.Outcome == Fail {
		switch o.ErrorCode {
		case codeKeyNotFound:
			return !r.exists, r
		case codeNodeExist:
			return r.exists, r
		}
		shown := o.Result == "" || r.value == o.Result
		return r.exists && r.mayDiffer(&o) && shown, r
	}
	if o.Outcome == Unknown {
		return true, r.stepUnknown(o)
	}
	if o.Result != "" && o.Op != Read && (!r.exists || r.value != o.Result) {
		return false, r // the reported previous value does not match
	}
	switch o.Op {
	case Read:
		return r.read(o)
	case Restore: // a restore may decrease the index
		return true, register{exists: !o.Missing, value: o.Arg, index: o.ModifiedIndex, exact: true}
	case Write:
		return r.change(o, true)
	case Create:
		if r.exists {
			return false, r
		}
		return r.change(o, true)
	case Update:
		if !r.exists {
			return false, r
		}
		return r.change(o, true)
	case CAS:
		if !r.exists || !r.mayEqual(&o) {
			return false, r
		}
		return r.change(o, true)
	default:
		if !r.exists || o.Op == CAD && !r.mayEqual(&o) {
			return false, r
		}
		return r.change(o, false)
	}
}

// mayEqual and mayDiffer report whether the operation's comparison can succeed or fail, respectively. Both can be true
// if the index is not exact.
func (r register) mayEqual(o *Operation) bool {
	return !o.otherValue(r.value) &&
		(o.PrevIndex == 0 || r.exact && r.index == o.PrevIndex || !r.exact && r.index < o.PrevIndex)
}

func (r register) mayDiffer(o *Operation) bool {
	return o.otherValue(r.value) || o.PrevIndex != 0 && (!r.exact || r.index != o.PrevIndex)
}

func (r register) read(o Operation) (bool, register) {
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
func (r register) change(o Operation, exists bool) (bool, register) {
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
func (r register) stepUnknown(o Operation) register {
	switch {
	case o.Op == Write, o.Op == Create && !r.exists, o.Op == Update && r.exists, o.Op == CAS && r.exists && r.mayEqual(&o):
		return register{exists: true, value: o.Arg, index: r.index}
	case o.Op == Delete && r.exists, o.Op == CAD && r.exists && r.mayEqual(&o):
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
