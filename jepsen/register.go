package jepsen

import (
	"fmt"
	"math"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Verdict is the conclusion of a checker.
type Verdict string

// The verdicts. Only Legal is a success.
const (
	Legal   Verdict = "ok"      // some order of the operations explains every answer
	Illegal Verdict = "illegal" // no order does
	Timeout Verdict = "timeout" // the search did not end in time: nothing is known
)

// Report is the result of CheckRegister.
type Report struct {
	Verdict Verdict
	// Keys and Operations count what was checked.
	Keys       int
	Operations int
	// Key is the first key, in lexical order, that is not ok; empty if none.
	Key string
	// Detail describes, for people, the operation that could not follow, and the order before it.
	Detail string
	// TimedOut lists the keys whose search did not end in time.
	TimedOut []string
}

// CheckRegister decides for every key whether its reads, writes, creates, updates, swaps and
// deletes are linearizable. Each key has at most perKey of real time; zero means no limit. Local
// reads are not linearizable and are left out.
//
// The model also compares the modifiedIndex of the answers with the order. The indices of one key's
// changes rise, and a read shows the index of the change that it saw. So a write that was applied
// twice is found although its value is the same.
//
// The error is that of [History.Validate].
func CheckRegister(h History, perKey time.Duration) (Report, error) {
	if err := h.Validate(); err != nil {
		return Report{}, err
	}
	byKey := map[string]History{}
	for _, o := range h.byCall() {
		byKey[o.Key] = append(byKey[o.Key], o)
	}
	keys := make([]string, 0, len(byKey))
	for k := range byKey {
		keys = append(keys, k)
	}
	sort.Strings(keys)

	rep := Report{Verdict: Legal, Keys: len(keys)}
	for _, k := range keys {
		ops := registerOperations(dropUnobserved(byKey[k]))
		rep.Operations += len(ops)
		switch v, detail := checkOneRegister(ops, perKey); v {
		case Illegal:
			if rep.Verdict != Illegal {
				rep.Verdict, rep.Key, rep.Detail = Illegal, k, detail
			}
		case Timeout:
			rep.TimedOut = append(rep.TimedOut, k)
			if rep.Verdict == Legal {
				rep.Verdict, rep.Key = Timeout, k
				rep.Detail = fmt.Sprintf("key %s: checking %d operations timed out after %v; use shorter histories or more keys", k, len(ops), perKey)
			}
		}
	}
	return rep, nil
}

func checkOneRegister(ops []porcupine.Operation, limit time.Duration) (Verdict, string) {
	res, info := porcupine.CheckOperationsVerbose(RegisterModel(), ops, limit)
	switch res {
	case porcupine.Ok:
		return Legal, ""
	case porcupine.Illegal:
		return Illegal, explain(ops, info)
	default:
		return Timeout, ""
	}
}

// openEnd is the return time of an operation that may happen at any time.
const openEnd = math.MaxInt64

// registerOperations converts the history of one key for porcupine.
//
// An unknown operation stays open for ever. This includes the case that it was never applied: then
// it comes last in the order.
func registerOperations(h History) []porcupine.Operation {
	var ops []porcupine.Operation
	for i := range h {
		o := h[i]
		if !constrains(&o) {
			continue
		}
		end := o.Return
		if o.Outcome == Unknown {
			end = openEnd
		}
		ops = append(ops, porcupine.Operation{ClientId: o.Process, Input: o, Output: o, Call: o.Call, Return: end})
	}
	return ops
}

// constrains reports whether an operation can change the state or says anything about it.
func constrains(o *Operation) bool {
	switch {
	case o.Op == LocalRead:
		return false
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

// dropUnobserved removes unknown writes whose value no answer ever showed and no swap ever
// expected. If an order has such a write in the middle, there is also one that has it at the very
// end, because every operation that could tell the difference would have shown the value. This
// keeps the search short if many writes time out.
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

// tellsNoValue reports whether an operation depends on the value of the key without showing it.
// This includes any unknown delete, because it depends on whether the key exists.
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

// register is the state of the model: one key.
type register struct {
	exists bool
	value  string
	// index is the modifiedIndex of the last change. If exact is false the last change is an
	// unknown one, and index is a value that it must exceed.
	index uint64
	exact bool
}

// RegisterModel returns the sequential specification of one key for porcupine. Inputs and outputs
// are [Operation] values of a single key.
func RegisterModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return register{} },
		Step: func(state, input, _ any) (bool, any) {
			return state.(register).step(input.(Operation))
		},
		Equal:             func(a, b any) bool { return a == b },
		DescribeOperation: func(input, _ any) string { return input.(Operation).String() },
		DescribeState:     func(s any) string { return s.(register).String() },
	}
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
		return false, r // it replaced or removed something else
	}
	switch o.Op {
	case Read:
		return r.read(o)
	case Restore: // the index is an earlier one
		return true, register{!o.Missing, o.Arg, o.ModifiedIndex, true}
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

// mayEqual reports whether the key may be what a compare expects, mayDiffer whether it may be
// something else. If the index is not exact both are possible.
func (r register) mayEqual(o *Operation) bool {
	return !o.otherValue(r.value) && (o.PrevIndex == 0 || r.exact && r.index == o.PrevIndex || !r.exact && r.index < o.PrevIndex)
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
	r.index, r.exact = o.ModifiedIndex, true
	return true, r
}

// change applies a confirmed change. An answer without an index fits any state.
func (r register) change(o Operation, exists bool) (bool, register) {
	next := register{exists: exists, index: r.index}
	if exists {
		next.value = o.Arg
	}
	if o.ModifiedIndex != 0 {
		if o.ModifiedIndex <= r.index {
			return false, r
		}
		next.index, next.exact = o.ModifiedIndex, true
	}
	return true, next
}

// stepUnknown applies an unknown change if it can take effect here. If that is uncertain it does.
// The other case is the order in which it comes last.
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

// explain describes the longest order and what could not follow.
func explain(ops []porcupine.Operation, info porcupine.LinearizationInfo) string {
	longest := longestOrder(info)
	state := register{}
	placed := map[called]int{}
	for _, p := range longest {
		o := p.Input.(Operation)
		_, state = state.step(o)
		placed[calledBy(&o)]++
	}
	var b strings.Builder
	fmt.Fprintf(&b, "the longest valid ordering covers %d of %d operations and ends in state %s; no remaining operation can come next:", len(longest), len(ops), state)
	const shown = 5
	n := 0
	for _, p := range ops {
		o := p.Input.(Operation)
		if at := calledBy(&o); placed[at] > 0 {
			placed[at]--
			continue
		}
		if ok, _ := state.step(o); ok {
			continue
		}
		if n++; n <= shown {
			fmt.Fprintf(&b, "\n  %s", o)
		}
	}
	return b.String()
}
