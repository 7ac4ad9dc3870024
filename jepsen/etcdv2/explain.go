package etcdv2

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/jepsen"

	"github.com/anishathalye/porcupine"
)

// Explanation describes why the operations on a key are not linearizable.
type Explanation struct {
	Key string `json:"key"`
	// Ops holds the checked operations, ordered by call time. Unknown writes found in the committed log appear as OK,
	// with their index. Open[i] reports whether Ops[i] may take effect at any time after its call.
	Ops  []jepsen.Operation `json:"ops"`
	Open []bool             `json:"open"`
	// Order is the longest partial linearization found, as indexes into Ops. States holds the state after each step.
	Order  []int    `json:"order"`
	States []string `json:"states"`
	// Next lists the candidates for the next step, ordered by return time, with the reason why each is invalid. A
	// candidate is an operation that was called before any remaining operation returned.
	Next []Rejection `json:"next"`
}

// Rejection describes why an operation cannot be linearized next.
type Rejection struct {
	Op  int    `json:"op"` // index into Explanation.Ops
	Why string `json:"why"`
}

// Explain repeats the linearizability search for key. It returns nil if the
// history is linearizable, if there is nothing to check, or if the search exceeds limit in real time.
func Explain(r *jepsen.Run, key string, limit time.Duration) *Explanation {
	h := slices.DeleteFunc(resolve(r, newEventLog(r, nil)), func(o jepsen.Operation) bool { return o.Key != key })
	_, e := linearize(key, registerOperations(dropUnobserved(h.ByCall())), limit)
	return e
}

// linearize searches for a linearization of the operations on a key, which must be ordered by call time. It returns an
// explanation if the verdict is Illegal.
func linearize(key string, ops []porcupine.Operation, limit time.Duration) (jepsen.Verdict, *Explanation) {
	if porcupine.CheckOperationsTimeout(inIndexOrder(ops), ops, limit) == porcupine.Ok {
		return jepsen.Legal, nil
	}
	res, info := porcupine.CheckOperationsVerbose(registerModel, ops, limit)
	switch res {
	case porcupine.Ok:
		return jepsen.Legal, nil
	case porcupine.Unknown:
		return jepsen.Timeout, nil
	}
	e := &Explanation{Key: key}
	for i := range ops {
		e.Ops = append(e.Ops, ops[i].Input.(jepsen.Operation))
		e.Open = append(e.Open, ops[i].Return == openEnd)
	}
	for _, partition := range info.PartialLinearizations() {
		for _, order := range partition {
			if len(order) > len(e.Order) {
				e.Order = order
			}
		}
	}
	state := register{}
	placed := make([]bool, len(ops))
	for _, i := range e.Order {
		_, state = state.step(e.Ops[i])
		e.States = append(e.States, state.String())
		placed[i] = true
	}
	first := int64(openEnd) // earliest return time among the remaining operations
	for i := range ops {
		if !placed[i] {
			first = min(first, ops[i].Return)
		}
	}
	for i := range ops {
		if ok, _ := state.step(e.Ops[i]); !ok && !placed[i] && ops[i].Call <= first {
			e.Next = append(e.Next, Rejection{Op: i, Why: state.rejection(&e.Ops[i])})
		}
	}
	slices.SortStableFunc(e.Next, func(a, b Rejection) int { return cmp.Compare(ops[a.Op].Return, ops[b.Op].Return) })
	return jepsen.Illegal, e
}

// rejection returns why step rejects the operation in this state.
func (r register) rejection(o *jepsen.Operation) string {
	if o.Outcome == jepsen.Fail {
		return r.explainFailure(o)
	}
	changes := o.Op != jepsen.Read
	switch {
	case changes && o.Result != "" && (!r.exists || r.value != o.Result):
		return fmt.Sprintf("it reported replacing %q, but the key is %s", o.Result, r)
	case o.Op == jepsen.Read && o.Missing:
		return fmt.Sprintf("it did not find the key, but the key is %s", r)
	case o.Op == jepsen.Read && (!r.exists || r.value != o.Result):
		return fmt.Sprintf("it returned %q, but the key is %s", o.Result, r)
	case o.Op == jepsen.Read:
		return fmt.Sprintf("it returned index %d, but the key is %s", o.ModifiedIndex, r)
	case o.Op == jepsen.Create && r.exists:
		return fmt.Sprintf("it created the key, but the key is already %s", r)
	case (o.Op == jepsen.CAS || o.Op == jepsen.CAD) && !r.mayEqual(o), o.Op != jepsen.Write && o.Op != jepsen.Create && !r.exists:
		return fmt.Sprintf("it succeeded with a condition that requires %s, but the key is %s", condition(o), r)
	}
	return fmt.Sprintf("it has index %d, but the last write had an index of at least %d", o.ModifiedIndex, r.index)
}

func (r register) explainFailure(o *jepsen.Operation) string {
	switch {
	case o.ErrorCode == jepsen.CodeKeyNotFound:
		return fmt.Sprintf("it was rejected because the key was absent, but the key is %s", r)
	case o.ErrorCode == jepsen.CodeNodeExist:
		return "it was rejected because the key existed, but the key is absent"
	case !r.exists || o.Result != "" && r.value != o.Result:
		return fmt.Sprintf("it was rejected because the value was %q, but the key is %s", o.Result, r)
	}
	return fmt.Sprintf(
		"it was rejected with a condition that requires %s, but the key is %s, so it should have succeeded",
		condition(o), r)
}

// condition describes the precondition of a write.
func condition(o *jepsen.Operation) string {
	switch {
	case o.PrevIndex != 0:
		return fmt.Sprintf("index %d", o.PrevIndex)
	case o.Op == jepsen.CAS || o.Op == jepsen.CAD:
		return fmt.Sprintf("%q", o.Prev)
	}
	return "an existing key"
}
