package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node/bulk"
)

// Reversal undoes the changes of one key.
type Reversal struct {
	Key string
	// From is the version to replace, and To is the version to write again. Each is nil if the key did not exist.
	From, To *mvcc.KeyValue
	// LeaseEnded is set if the lease of To has expired or was revoked. Such a key is left as it is, because it stood for a
	// live client, and nothing would delete it again.
	LeaseEnded bool
}

// RevertPlan is the result of [PlanRevert].
type RevertPlan struct {
	// Reversals is sorted by key.
	Reversals []Reversal

	span mvcc.Span
	from int64
}

// PlanRevert returns what undoes the changes of a span after the revision to, up to the revision from.
// The error is mvcc.ErrCompacted or mvcc.ErrFutureRevision.
func PlanRevert(space kernel.V3, span mvcc.Span, from, to int64) (RevertPlan, error) {
	history := space.Keys.History()
	if to < history.Compacted {
		return RevertPlan{}, mvcc.ErrCompacted
	}
	if to > from || from > history.Revision {
		return RevertPlan{}, mvcc.ErrFutureRevision
	}

	var plan []Reversal
	positions := map[string]int{}
	for e := range history.Events(span, to+1) {
		if e.KV.Mod > from {
			break
		}
		i, planned := positions[e.KV.Key]
		if !planned {
			i = len(plan)
			positions[e.KV.Key] = i
			plan = append(plan, Reversal{Key: e.KV.Key, To: e.Prev, LeaseEnded: leaseEnded(space, e.Prev)})
		}
		plan[i].From = e.KV
		if e.Deleted() {
			plan[i].From = nil
		}
	}

	plan = slices.DeleteFunc(plan, func(r Reversal) bool {
		return sameContents(r.From, r.To) || sameContents(space.Keys.Get(r.Key), r.To)
	})
	slices.SortFunc(plan, func(a, b Reversal) int { return cmp.Compare(a.Key, b.Key) })
	return RevertPlan{Reversals: plan, span: span, from: from}, nil
}

// leaseEnded reports whether a version had a lease that no longer exists. Any client can grant a lease with the same ID
// afterward, but that is a different lease.
func leaseEnded(space kernel.V3, kv *mvcc.KeyValue) bool {
	if kv == nil || kv.Lease == 0 {
		return false
	}
	l, exists := space.Leases.Get(kv.Lease)
	return !exists || l.Revision >= kv.Mod
}

func sameContents(a, b *mvcc.KeyValue) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Value == b.Value && a.Lease == b.Lease
}

func (r Reversal) write() bulk.Write {
	w := bulk.Write{Key: r.Key, Delete: r.To == nil}
	if r.To != nil {
		w.Value = r.To.Value
		w.Lease = r.To.Lease
	}
	if r.From != nil {
		w.IfModRevision = r.From.Mod
	}
	return w
}

// Revert executes a plan with conditional writes. It is not atomic. It returns the number of keys that it has written,
// even on error. conflicts lists, in order, the keys that it has left because they or their leases changed after the plan's
// revision.
func (v *V3) Revert(ctx context.Context, plan RevertPlan) (written int, conflicts []string, err error) {
	var writes []bulk.Write
	for _, r := range plan.Reversals {
		if !r.LeaseEnded {
			writes = append(writes, r.write())
		}
	}
	deleted := deletions{span: plan.span, revision: plan.from, keys: map[string]bool{}}
	conflicts, err = bulk.Apply(writes, func(batch []bulk.Write) error {
		deleted.update(v.m.Applied().V3.Keys.History())
		if slices.ContainsFunc(batch, func(w bulk.Write) bool { return deleted.keys[w.Key] }) {
			return bulk.ErrConflict
		}
		err := v.commit(ctx, batch)
		if err == nil {
			written += len(batch)
		}
		return err
	})
	return written, conflicts, err
}

// deletions collects the keys of a span that are deleted after a revision. To a transaction, a key that was created and
// deleted again looks unchanged. With this, that can go unnoticed only if the deletion is concurrent with the transaction.
type deletions struct {
	span     mvcc.Span
	revision int64 // the last one that keys covers
	keys     map[string]bool
}

func (d *deletions) update(history mvcc.History) {
	for e := range history.Events(d.span, d.revision+1) {
		if e.Deleted() {
			d.keys[e.KV.Key] = true
		}
	}
	d.revision = history.Revision
}

// commit implements [bulk.Commit].
func (v *V3) commit(ctx context.Context, batch []bulk.Write) error {
	txn := new(mvcc.Txn)
	for _, w := range batch {
		key := mvcc.Span{Key: w.Key}
		txn.If = append(txn.If, mvcc.Compare{Span: key, Field: mvcc.FieldMod, Relation: mvcc.Equal, Number: w.IfModRevision})
		if w.Delete {
			txn.Then = append(txn.Then, &mvcc.Delete{Span: key})
		} else {
			txn.Then = append(txn.Then, &mvcc.Put{Key: w.Key, Value: w.Value, Lease: w.Lease})
		}
	}
	result, err := v.Do(ctx, txn, linearizableRead)
	switch {
	case errors.Is(err, mvcc.ErrTooManyOps), errors.Is(err, mvcc.ErrTooLarge):
		return fmt.Errorf("%w: %w", bulk.ErrTooLarge, err)
	case errors.Is(err, mvcc.ErrLeaseNotFound), err == nil && !result.Succeeded:
		return bulk.ErrConflict
	}
	return err
}
