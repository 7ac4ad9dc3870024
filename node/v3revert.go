package node

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/repair"
	"holdfast/node/changes"
)

// MaxRestrictedRevertKeys limits a revert by a user without the root role. All other writes wait while a revert is applied,
// and unlike a deletion, it can be repeated without sending the keys again.
const MaxRestrictedRevertKeys = 100_000

// RevertRequest specifies the changes that a revert undoes.
type RevertRequest struct {
	// Span contains the keys. The caller needs permission to read and write all of it.
	Span mvcc.Span
	// The changes are those after the revision To, up to the revision From, that Selected accepts.
	From, To int64
	Selected func(mvcc.Event) bool
	// IncludeLeased is as in [repair.Rule].
	IncludeLeased bool
}

// RevertPlan is the result of [PlanRevert].
type RevertPlan struct {
	// Oldest is the revision of the first selected change, or 0 if there is none.
	Oldest int64

	request RevertRequest
	space   kernel.V3
	keys    []reversal // sorted
}

// reversal is the last unbroken series of selected changes of one key.
type reversal struct {
	first mvcc.Event
	// current is the key's version at the revision From, or nil. changedLater is set if the series did not write it.
	current      *mvcc.KeyValue
	changedLater bool
}

// PlanRevert plans to undo the selected changes, and never any other. A key therefore goes back only as far as its last
// change that is not selected. The error is mvcc.ErrCompacted or mvcc.ErrFutureRevision.
func PlanRevert(space kernel.V3, req RevertRequest) (*RevertPlan, error) {
	history := space.Keys.History()
	if req.To < history.Compacted {
		return nil, mvcc.ErrCompacted
	}
	if req.To > req.From || req.From > history.Revision {
		return nil, mvcc.ErrFutureRevision
	}

	plan := &RevertPlan{request: req, space: space}
	positions := map[string]int{}
	for e := range history.Events(req.Span, req.To+1) {
		if e.KV.Mod > req.From {
			break
		}
		selected := req.Selected(e)
		i, planned := positions[e.KV.Key]
		if !planned && !selected {
			continue
		}
		if !planned {
			i = len(plan.keys)
			positions[e.KV.Key] = i
			plan.keys = append(plan.keys, reversal{first: e})
			plan.Oldest = cmp.Or(plan.Oldest, e.KV.Mod)
		}
		plan.keys[i].extend(e, selected)
	}
	slices.SortFunc(plan.keys, func(a, b reversal) int { return cmp.Compare(a.first.KV.Key, b.first.KV.Key) })
	return plan, nil
}

// extend records the next change of the key.
func (r *reversal) extend(e mvcc.Event, selected bool) {
	if selected && r.changedLater {
		r.first = e
	}
	r.changedLater = !selected
	r.current = e.KV
	if e.Deleted() {
		r.current = nil
	}
}

// Steps returns what the revert does with each key, in key order.
func (p *RevertPlan) Steps() iter.Seq[repair.Step] {
	return func(yield func(repair.Step) bool) {
		for _, r := range p.keys {
			if !yield(p.step(r)) {
				return
			}
		}
	}
}

func (p *RevertPlan) step(r reversal) repair.Step {
	rule := repair.Rule{IncludeLeased: p.request.IncludeLeased, Protected: changes.IsProgramState}
	step := rule.Plan(repair.Step{Key: r.first.KV.Key, From: repair.VersionOf(r.current), To: p.space.OldVersion(r.first.Prev)})
	if r.changedLater && step.Action.Writes() {
		step.Action = repair.Skip
		step.Reason = repair.ChangedLater
	}
	return step
}

// Reverted is the result of [V3.Revert].
type Reverted struct {
	// Written is the number of keys that were written or deleted. Revision has these changes, or is 0 if there are none.
	Written  int
	Revision int64
	// Conflicts lists, in order, the keys that were left because they changed after the plan's revision From, or because
	// their leases ended.
	Conflicts []string
}

// Revert executes a plan atomically. It is safe to repeat after an unknown outcome. It fails like [kernel.Revert], or with
// mvcc.ErrTooLarge if the changes are spread over too much history.
func (v *V3) Revert(ctx context.Context, plan *RevertPlan) (Reverted, error) {
	pending := map[string]mvcc.Event{}
	for _, r := range plan.keys {
		if plan.step(r).Action.Writes() {
			pending[r.first.KV.Key] = r.first
		}
	}
	if len(pending) == 0 {
		return Reverted{}, nil
	}

	isPending := func(e mvcc.Event) bool { return pending[e.KV.Key] == e }
	command := kernel.NewRevert(plan.space.Keys.History(), plan.Oldest-1, plan.request.From, isPending)
	span := plan.request.Span
	result, err := v.propose(ctx, command, func(p *permissions) bool {
		return p.Read.Covers(span) && p.Write.Covers(span) && len(pending) <= MaxRestrictedRevertKeys
	})
	if err != nil {
		return Reverted{}, err
	}

	reverted := Reverted{Written: len(result.Events)}
	for _, e := range result.Events {
		reverted.Revision = e.KV.Mod
		delete(pending, e.KV.Key)
	}
	view := v.m.Applied()
	if view.DataDropped && len(pending) > 0 {
		return Reverted{}, fmt.Errorf("%w: the member began to install a snapshot before it could compare the remaining keys", ErrUnknown)
	}
	keys := view.V3.Keys
	for key, e := range pending {
		step := repair.Rule{}.Plan(repair.Step{Key: key, From: repair.VersionOf(keys.Get(key)), To: repair.VersionOf(e.Prev)})
		if step.Action != repair.Unchanged { // otherwise an earlier attempt may have reverted it
			reverted.Conflicts = append(reverted.Conflicts, key)
		}
	}
	slices.Sort(reverted.Conflicts)
	return reverted, nil
}
