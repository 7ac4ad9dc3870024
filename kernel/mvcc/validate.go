package mvcc

import (
	"errors"
	"slices"
)

const (
	// MaxRequestBytes limits the size of a request, and therefore that of a key and its value. It is etcd's default.
	MaxRequestBytes = 1536 << 10
	// MaxTxnOps limits the length of each list in a Txn. As in etcd, the limit for a nested Txn is reduced by the length of
	// its parent's longest list.
	MaxTxnOps = 128
	// maxSpans limits the comparisons and operations of a request that may visit many keys. Only nested transactions can
	// reach it. They could otherwise block all writes for minutes.
	maxSpans = 3 * MaxTxnOps
)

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

// Validate checks the constraints of an operation that do not depend on the store. It returns one of the errors above.
func Validate(op Op) error {
	var v validator
	if err := v.check(op, MaxTxnOps); err != nil {
		return err
	}
	if t, ok := op.(*Txn); ok {
		if _, err := writesOfTxn(t); err != nil {
			return err
		}
	}
	return nil
}

type validator struct{ spans int }

func (v *validator) check(op Op, maxOps int) error {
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
		return op.validate()
	case *Delete:
		return v.span(op.Span, false)
	case *Txn:
		return v.txn(op, maxOps)
	}
	return ErrInvalidOp
}

func (p *Put) validate() error {
	switch {
	case p.Key == "":
		return ErrEmptyKey
	case p.IgnoreValue && p.Value != "":
		return ErrValueProvided
	case p.IgnoreLease && p.Lease != 0:
		return ErrLeaseProvided
	case len(p.Key)+len(p.Value) > MaxRequestBytes:
		return ErrTooLarge
	}
	return nil
}

// span checks a span. readsHistory is true for a read at an old revision, which is expensive even for a single key.
func (v *validator) span(s Span, readsHistory bool) error {
	if s.Key == "" {
		return ErrEmptyKey
	}
	if !s.Single() || readsHistory {
		if v.spans++; v.spans > maxSpans {
			return ErrTooManyOps
		}
	}
	return nil
}

func (v *validator) txn(t *Txn, maxOps int) error {
	if maxOps -= max(len(t.If), len(t.Then), len(t.Else)); maxOps < 0 {
		return ErrTooManyOps
	}
	for i := range t.If {
		c := &t.If[i]
		if err := v.span(c.Span, false); err != nil {
			return err
		}
		if c.Field < FieldVersion || c.Field > FieldLease || c.Relation < Equal || c.Relation > NotEqual {
			return ErrInvalidOp
		}
	}
	for _, branch := range [...][]Op{t.Then, t.Else} {
		for _, op := range branch {
			if err := v.check(op, maxOps); err != nil {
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
func writesOfTxn(t *Txn) (all writes, _ error) {
	for _, branch := range [...][]Op{t.Then, t.Else} {
		w, err := writesOfBranch(branch)
		if err != nil {
			return all, err
		}
		all.puts, all.deletes = append(all.puts, w.puts...), append(all.deletes, w.deletes...)
	}
	slices.Sort(all.puts)
	all.puts = slices.Compact(all.puts)
	return all, nil
}

// writesOfBranch returns the writes of ops, or ErrDuplicateKey if one operation may put a key that another may put or
// delete. This ensures that a key changes at most once per revision.
func writesOfBranch(ops []Op) (all writes, err error) {
	for _, op := range ops {
		var w writes
		switch op := op.(type) {
		case *Put:
			w.puts = []string{op.Key}
		case *Delete:
			w.deletes = []Span{op.Span}
		case *Txn:
			if w, err = writesOfTxn(op); err != nil {
				return all, err
			}
		}
		if slices.ContainsFunc(w.deletes, all.hasPutIn) || slices.ContainsFunc(all.deletes, w.hasPutIn) ||
			slices.ContainsFunc(w.puts, func(key string) bool { return all.hasPutIn(Span{Key: key}) }) {
			return all, ErrDuplicateKey
		}
		all.puts, all.deletes = append(all.puts, w.puts...), append(all.deletes, w.deletes...)
		slices.Sort(all.puts)
	}
	return all, nil
}

func (w *writes) hasPutIn(s Span) bool {
	i, _ := slices.BinarySearch(w.puts, s.Key)
	return i < len(w.puts) && s.Contains(w.puts[i])
}
