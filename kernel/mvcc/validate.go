package mvcc

import (
	"errors"
	"slices"
	"sort"
)

// The limits of the state machine. They are the same on every member, so every member can apply every command.
const (
	// MaxRequestBytes limits the size of a request, and therefore that of a key and its value.
	MaxRequestBytes = 10 << 20
	// MaxTxnOps limits the length of each list in a Txn.
	MaxTxnOps = 1 << 16
	// MaxTxnDepth limits the number of transactions in which a Txn is nested, because they are processed recursively.
	MaxTxnDepth = 128
)

// The defaults of [Limits], as in etcd.
const (
	DefaultRequestBytes = 1536 << 10
	DefaultTxnOps       = 128
)

// Limits holds the limits that a node applies to the requests of its own clients. They may differ between members, so
// they are checked before a command is proposed, and never when it is applied.
type Limits struct {
	// RequestBytes limits the size of a request. It is at most MaxRequestBytes.
	RequestBytes int
	// TxnOps limits the length of each list in a Txn. It is at most MaxTxnOps. As in etcd, the limit for a nested Txn
	// is reduced by the length of its parent's longest list.
	TxnOps int
}

// OrDefault returns l with the default in place of each zero field.
func (l Limits) OrDefault() Limits {
	if l.RequestBytes == 0 {
		l.RequestBytes = DefaultRequestBytes
	}
	if l.TxnOps == 0 {
		l.TxnOps = DefaultTxnOps
	}
	return l
}

// TxnElements returns the limit on all comparisons and operations of a request. Only nested transactions can exceed it.
func (l Limits) TxnElements() int { return max(3*l.TxnOps, DefaultTxnOps*DefaultTxnOps) }

// txnSpans returns the limit on the comparisons and operations of a request that may visit many keys. Only nested
// transactions can exceed it. They could otherwise block all writes for minutes.
func (l Limits) txnSpans() int { return 3 * max(l.TxnOps, DefaultTxnOps) }

// txnNesting returns the limit on the sum of the depths of a request's operations. Each enclosing transaction checks an
// operation for conflicts again, so a request that is both large and deep could otherwise take a second to validate.
func (l Limits) txnNesting() int { return 4 * l.TxnElements() }

// Errors returned by [Validate].
var (
	ErrEmptyKey      = errors.New("the key is empty")
	ErrValueProvided = errors.New("a value is specified although the current value is to be kept")
	ErrLeaseProvided = errors.New("a lease is specified although the current lease is to be kept")
	ErrTooLarge      = errors.New("the request is too large")
	ErrTooManyOps    = errors.New("too many operations in a transaction")
	ErrDuplicateKey  = errors.New("a transaction writes the same key twice")
	ErrInvalidSort   = errors.New("invalid sort order")
	ErrInvalidOp     = errors.New("invalid operation or comparison")
)

// Validate checks the constraints of an operation that do not depend on the store, with the limits of the state
// machine. It returns one of the errors above.
func Validate(op Op) error {
	return Limits{RequestBytes: MaxRequestBytes, TxnOps: MaxTxnOps}.Validate(op)
}

// Validate is like the function [Validate], but applies these limits where they are stricter. An
// operation that passes is therefore always valid for the state machine.
func (l Limits) Validate(op Op) error {
	l.RequestBytes = min(l.RequestBytes, MaxRequestBytes)
	l.TxnOps = min(l.TxnOps, MaxTxnOps)
	v := validator{limits: l}
	if err := v.check(op, l.TxnOps, 0); err != nil {
		return err
	}

	// Only a transaction can contain writes that conflict with each other.
	txn, ok := op.(*Txn)
	if !ok {
		return nil
	}
	if _, err := writesOfTxn(txn); err != nil {
		return err
	}
	var order writeOrder
	return order.check(txn)
}

type validator struct {
	limits  Limits
	spans   int
	nesting int
}

// check validates an operation that is nested in depth transactions.
func (v *validator) check(op Op, maxOps, depth int) error {
	v.nesting += depth
	if v.nesting > v.limits.txnNesting() {
		return ErrTooManyOps
	}
	switch op := op.(type) {
	case *Range:
		if err := v.span(op.Span, op.Revision > 0); err != nil {
			return err
		}
		if op.SortBy < FieldKey || op.SortBy > FieldValue {
			return ErrInvalidSort
		}
		return nil
	case *Put:
		return v.put(op)
	case *Delete:
		return v.span(op.Span, false)
	case *Txn:
		return v.txn(op, maxOps, depth)
	}
	return ErrInvalidOp
}

// put checks that a Put has a key, does not both keep and set its value or lease, and is not too large.
func (v *validator) put(p *Put) error {
	switch {
	case p.Key == "":
		return ErrEmptyKey
	case p.IgnoreValue && p.Value != "":
		return ErrValueProvided
	case p.IgnoreLease && p.Lease != 0:
		return ErrLeaseProvided
	case len(p.Key)+len(p.Value) > v.limits.RequestBytes:
		return ErrTooLarge
	}
	return nil
}

// span checks that a span has a key, and counts it against the limit on expensive operations if it may select many
// keys. readsHistory is true for a read at an old revision, which is expensive even for a single key.
func (v *validator) span(s Span, readsHistory bool) error {
	if s.Key == "" {
		return ErrEmptyKey
	}
	if !s.Single() || readsHistory {
		v.spans++
		if v.spans > v.limits.txnSpans() {
			return ErrTooManyOps
		}
	}
	return nil
}

// txn checks a transaction and everything in it. maxOps limits the length of its lists. As in etcd, nested transactions
// get what its longest list leaves of that limit.
func (v *validator) txn(t *Txn, maxOps, depth int) error {
	maxOps -= max(len(t.If), len(t.Then), len(t.Else))
	if maxOps < 0 || depth > MaxTxnDepth {
		return ErrTooManyOps
	}
	for i := range t.If {
		c := &t.If[i]
		if err := v.span(c.Span, false); err != nil {
			return err
		}
		validField := c.Field >= FieldVersion && c.Field <= FieldLease
		validRelation := c.Relation >= Equal && c.Relation <= NotEqual
		if !validField || !validRelation {
			return ErrInvalidOp
		}
	}
	for _, branch := range [...][]Op{t.Then, t.Else} {
		for _, op := range branch {
			if err := v.check(op, maxOps, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// writes lists what an operation may write.
type writes struct {
	puts    []string // sorted, without duplicates
	deletes []Span
}

// writesOfTxn returns the writes of both branches. The branches exclude each other, so they cannot conflict.
func writesOfTxn(t *Txn) (combined writes, _ error) {
	for _, branch := range [...][]Op{t.Then, t.Else} {
		branchWrites, err := writesOfBranch(branch)
		if err != nil {
			return combined, err
		}
		combined.puts = append(combined.puts, branchWrites.puts...)
		combined.deletes = append(combined.deletes, branchWrites.deletes...)
	}
	slices.Sort(combined.puts)
	combined.puts = slices.Compact(combined.puts)
	return combined, nil
}

// writesOfBranch returns the writes of ops, or ErrDuplicateKey if one operation may put a key that another may put or
// delete. It omits deletions without an upper bound; see writeOrder.
func writesOfBranch(ops []Op) (combined writes, _ error) {
	var nested []writes
	for _, op := range ops {
		switch op := op.(type) {
		case *Put:
			combined.puts = append(combined.puts, op.Key)
		case *Delete:
			if op.End != Unbounded {
				combined.deletes = append(combined.deletes, op.Span)
			}
		case *Txn:
			txnWrites, err := writesOfTxn(op)
			if err != nil {
				return combined, err
			}
			combined.puts = append(combined.puts, txnWrites.puts...)
			nested = append(nested, txnWrites)
		}
	}

	// No key may be put twice.
	putCount := len(combined.puts)
	slices.Sort(combined.puts)
	combined.puts = slices.Compact(combined.puts)
	if len(combined.puts) < putCount {
		return combined, ErrDuplicateKey
	}

	// No key may be both put and deleted.
	for _, deleted := range combined.deletes {
		if combined.putsIn(deleted) > 0 {
			return combined, ErrDuplicateKey
		}
	}
	for _, txnWrites := range nested {
		for _, deleted := range txnWrites.deletes {
			// A nested Txn may delete in one branch what it puts in the other, so only other puts conflict.
			if combined.putsIn(deleted) > txnWrites.putsIn(deleted) {
				return combined, ErrDuplicateKey
			}
		}
		combined.deletes = append(combined.deletes, txnWrites.deletes...)
	}
	return combined, nil
}

// putsIn counts the puts within a span.
func (w *writes) putsIn(s Span) int {
	first, _ := slices.BinarySearch(w.puts, s.Key)
	rest := w.puts[first:]
	return sort.Search(len(rest), func(i int) bool { return !s.Contains(rest[i]) })
}

// writeOrder checks the deletions that have no upper bound. As in etcd, a Put may follow such a deletion, which lets a
// client replace all keys atomically. Only then can a key change twice in one revision.
type writeOrder struct {
	highestPut  string // the highest key that may have been put so far, or ""
	deletedFrom string // the lowest key from which all keys may have been deleted so far, or ""
}

// check returns ErrDuplicateKey if op may delete a key that was put, or keep the value or lease of a key that was
// deleted.
func (o *writeOrder) check(op Op) error {
	switch op := op.(type) {
	case *Put:
		needsKey := op.IgnoreValue || op.IgnoreLease
		mayBeDeleted := o.deletedFrom != "" && op.Key >= o.deletedFrom
		if needsKey && mayBeDeleted {
			return ErrDuplicateKey
		}
		o.add(writeOrder{highestPut: op.Key})
	case *Delete:
		if op.End != Unbounded {
			return nil
		}
		if op.Key <= o.highestPut {
			return ErrDuplicateKey
		}
		o.add(writeOrder{deletedFrom: op.Key})
	case *Txn:
		// Only one branch runs, so each is checked against the writes before the transaction. Later operations must
		// allow for both.
		before := *o
		for _, branch := range [...][]Op{op.Then, op.Else} {
			inBranch := before
			for _, inner := range branch {
				if err := inBranch.check(inner); err != nil {
					return err
				}
			}
			o.add(inBranch)
		}
	}
	return nil
}

func (o *writeOrder) add(other writeOrder) {
	o.highestPut = max(o.highestPut, other.highestPut)
	if other.deletedFrom == "" {
		return
	}
	if o.deletedFrom == "" || other.deletedFrom < o.deletedFrom {
		o.deletedFrom = other.deletedFrom
	}
}
