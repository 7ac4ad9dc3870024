package jepsen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Explanation describes why the operations on a key, or on the whole tree, are not linearizable.
type Explanation struct {
	// Key is empty if the explanation covers the whole tree.
	Key string `json:"key"`
	// Ops holds the checked operations, ordered by call time. Unknown writes found in the committed log appear as OK,
	// with their index. Open[i] reports whether Ops[i] may take effect at any time after its call.
	Ops  []Operation `json:"ops"`
	Open []bool      `json:"open"`
	// Order is the longest partial linearization found, as indexes into Ops. States holds the state after each step.
	Order  []int    `json:"order"`
	States []string `json:"states"`
	// Next lists the candidates for the next step, ordered by return time, with the reason why each is invalid. A
	// candidate is an operation that was called before any remaining operation returned.
	Next []Refusal `json:"next"`
}

// Refusal describes why an operation cannot be linearized next.
type Refusal struct {
	Op  int    `json:"op"` // index into Explanation.Ops
	Why string `json:"why"`
}

// Explain repeats the linearizability search for key, or for the whole tree if key is empty. It returns nil if the
// history is linearizable, if there is nothing to check, or if the search exceeds limit in real time.
func Explain(r *Run, key string, limit time.Duration) *Explanation {
	l := newEventLog(r, nil)
	h := resolve(r, l)
	if key == "" {
		ops, ok := treeOperations(h, l, len(h))
		if !ok {
			return nil
		}
		return explanation(key, ops, treeModel(), limit, whole.refusal)
	}
	of := slices.DeleteFunc(h, func(o Operation) bool { return o.Key != key })
	return explanation(key, registerOperations(dropUnobserved(of.byCall())), RegisterModel(), limit, register.refusal)
}

// explanation runs the search on a model with state type S. The why function describes why an operation is invalid in a
// state.
func explanation[S fmt.Stringer](key string, ops []porcupine.Operation, m porcupine.Model, limit time.Duration, why func(S, *Operation) string) *Explanation {
	if len(ops) == 0 {
		return nil
	}
	slices.SortStableFunc(ops, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	res, info := porcupine.CheckOperationsVerbose(m, ops, limit)
	if res != porcupine.Illegal {
		return nil
	}
	e := &Explanation{Key: key}
	at := map[called][]int{} // indexes into ops
	for i := range ops {
		o := ops[i].Input.(Operation)
		e.Ops, e.Open = append(e.Ops, o), append(e.Open, ops[i].Return == openEnd)
		at[calledBy(&o)] = append(at[calledBy(&o)], i)
	}
	state, placed := m.Init(), make([]bool, len(ops))
	for _, p := range longestOrder(info) {
		o := p.Input.(Operation)
		same := at[calledBy(&o)]
		i := same[0]
		at[calledBy(&o)], placed[i] = same[1:], true
		_, state = m.Step(state, o, o)
		e.Order, e.States = append(e.Order, i), append(e.States, state.(S).String())
	}
	first := int64(openEnd) // earliest return time among the remaining operations
	for i := range ops {
		if !placed[i] {
			first = min(first, ops[i].Return)
		}
	}
	for i := range ops {
		if placed[i] || ops[i].Call > first {
			continue
		}
		if ok, _ := m.Step(state, ops[i].Input, ops[i].Output); !ok {
			e.Next = append(e.Next, Refusal{i, why(state.(S), &e.Ops[i])})
		}
	}
	slices.SortStableFunc(e.Next, func(a, b Refusal) int { return cmp.Compare(ops[a.Op].Return, ops[b.Op].Return) })
	return e
}

// called identifies an operation by its process and call time.
type called struct {
	process int
	call    int64
}

func calledBy(o *Operation) called { return called{o.Process, o.Call} }

func longestOrder(info porcupine.LinearizationInfo) (longest []porcupine.Operation) {
	for _, part := range info.PartialLinearizationsOperations() {
		for _, p := range part {
			if len(p) > len(longest) {
				longest = p
			}
		}
	}
	return longest
}

// refusal returns why step rejects the operation in this state.
func (r register) refusal(o *Operation) string {
	if o.Outcome == Fail {
		return r.explainFailure(o)
	}
	changes := o.Op != Read
	switch {
	case changes && o.Result != "" && (!r.exists || r.value != o.Result):
		return fmt.Sprintf("it reported replacing %q, but the key is %s", o.Result, r)
	case o.Op == Read && o.Missing:
		return fmt.Sprintf("it did not find the key, but the key is %s", r)
	case o.Op == Read && (!r.exists || r.value != o.Result):
		return fmt.Sprintf("it returned %q, but the key is %s", o.Result, r)
	case o.Op == Read:
		return fmt.Sprintf("it returned index %d, but the key is %s", o.ModifiedIndex, r)
	case o.Op == Create && r.exists:
		return fmt.Sprintf("it created the key, but the key is already %s", r)
	case (o.Op == CAS || o.Op == CAD) && !r.mayEqual(o), o.Op != Write && o.Op != Create && !r.exists:
		return fmt.Sprintf("it succeeded with a condition that requires %s, but the key is %s", condition(o), r)
	}
	return fmt.Sprintf("it has index %d, but the last write had an index of at least %d", o.ModifiedIndex, r.index)
}

func (r register) explainFailure(o *Operation) string {
	switch {
	case o.ErrorCode == codeKeyNotFound:
		return fmt.Sprintf("it was rejected because the key was absent, but the key is %s", r)
	case o.ErrorCode == codeNodeExist:
		return "it was rejected because the key existed, but the key is absent"
	case !r.exists || o.Result != "" && r.value != o.Result:
		return fmt.Sprintf("it was rejected because the value was %q, but the key is %s", o.Result, r)
	}
	return fmt.Sprintf("it was rejected with a condition that requires %s, but the key is %s, so it should have succeeded", condition(o), r)
}

// condition describes the precondition of a write.
func condition(o *Operation) string {
	switch {
	case o.PrevIndex != 0:
		return fmt.Sprintf("index %d", o.PrevIndex)
	case o.Op == CAS || o.Op == CAD:
		return fmt.Sprintf("%q", o.Prev)
	}
	return "an existing key"
}

// refusal returns why step rejects the operation in this state.
func (w whole) refusal(o *Operation) string {
	code, n := w.tree.answer(o), w.tree.get(o.Key)
	here := "absent"
	switch {
	case n != nil && n.dir:
		here = fmt.Sprintf("a directory containing %s", strings.Join(append(n.paths(o.Key, saves(o.Op), true), "nothing else"), ", "))
	case n != nil:
		here = fmt.Sprintf("%q from index %d", n.value, n.modified)
	}
	switch {
	case o.Outcome == Fail && code == 0:
		return fmt.Sprintf("it was rejected with code %d, but %s is %s, so it should have succeeded", o.ErrorCode, o.Key, here)
	case o.Outcome == Fail:
		return fmt.Sprintf("it was rejected with code %d, but %s is %s, so the code should be %d", o.ErrorCode, o.Key, here, code)
	case o.Missing:
		return fmt.Sprintf("it found nothing, but %s is %s", o.Key, here)
	case code != 0:
		return fmt.Sprintf("it succeeded, but %s is %s, so it should have failed with code %d", o.Key, here, code)
	case o.Op == List || o.Op == Save:
		return fmt.Sprintf("it returned %s, but %s is %s", listed(o.Nodes), o.Key, here)
	case o.Op == Read:
		return fmt.Sprintf("it returned %q from index %d, but %s is %s", o.Result, o.ModifiedIndex, o.Key, here)
	case o.ModifiedIndex <= w.index:
		return fmt.Sprintf("it has index %d, but the last write had index %d", o.ModifiedIndex, w.index)
	}
	return fmt.Sprintf("it reported replacing %q from index %d (0 if none), but %s is %s", o.Result, o.PrevModified, o.Key, here)
}

func listed(nodes []Node) string {
	names := make([]string, 0, len(nodes)+1)
	for i := range nodes {
		names = append(names, nodes[i].Key)
	}
	return strings.Join(append(names, "nothing else"), ", ")
}

// String returns the index and the number of nodes.
func (w whole) String() string {
	return fmt.Sprintf("%d nodes (index = %d)", w.tree.root.size(false, true), w.index)
}

// Mentioned returns the history indexes of the operations that a finding mentions, in order of appearance.
func (r *Run) Mentioned(f *Finding) []int {
	type mention struct{ op, at int }
	var found []mention
	for i := range r.History {
		o := &r.History[i]
		if at := max(strings.Index(f.Detail, r.describe(o)), strings.Index(f.Detail, o.String())); at >= 0 {
			found = append(found, mention{i, at})
		}
	}
	slices.SortStableFunc(found, func(a, b mention) int { return cmp.Compare(a.at, b.at) })
	out := make([]int, 0, len(found))
	for _, m := range found {
		out = append(out, m.op)
	}
	return out
}
