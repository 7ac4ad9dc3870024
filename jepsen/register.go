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
	Legal   Verdict = "ok"      // no violation was found
	Illegal Verdict = "illegal" // the history violates a guarantee
	Timeout Verdict = "timeout" // the search timed out, so the result is inconclusive
)

// Report is the result of CheckRegister.
type Report struct {
	Verdict Verdict
	// Keys and Operations are the numbers of keys and operations checked.
	Keys       int
	Operations int
	// Key is the first failing key in lexical order, or empty if all keys passed.
	Key string
	// Detail is a human-readable description of the longest partial linearization and the operations that cannot extend
	// it.
	Detail string
	// TimedOut lists the keys whose search timed out.
	TimedOut []string
}

// CheckRegister checks that the reads, writes, creates, updates, swaps and deletes on each key are
// linearizable. perKey limits the real time spent on each key; zero means no limit. Local reads are
// not linearizable and are ignored.
//
// The model also checks modifiedIndex: the indexes of a key's writes must increase, and a read must
// return the index of the write that it observed. This detects a write that was applied twice, even
// though the value is unchanged.
//
// CheckRegister returns an error only if [History.Validate] fails.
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

// openEnd is the return time of an operation that may take effect at any time after its call.
const openEnd = math.MaxInt64

// registerOperations converts the history of one key for porcupine.
//
// An operation with an unknown outcome never returns. If it was never applied, it can be linearized
// after all other operations.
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

// constrains reports whether an operation can modify or observe the state.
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
		return false, r // the reported previous value does not match
	}
	switch o.Op {
	case Read:
		return r.read(o)
	case Restore: // a restore may decrease the index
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

// mayEqual and mayDiffer report whether the operation's comparison can succeed or fail, respectively. Both can be true
// if the index is not exact.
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
		next.index, next.exact = o.ModifiedIndex, true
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

// explain describes the longest partial linearization and the operations that cannot extend it.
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
