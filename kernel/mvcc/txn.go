package mvcc

import (
	"slices"

	"holdfast/kernel/author"
)

// Op is an operation: a [*Range], [*Put], [*Delete] or [*Txn].
type Op interface{ isOp() }

func (*Range) isOp()  {}
func (*Put) isOp()    {}
func (*Delete) isOp() {}
func (*Txn) isOp()    {}

// Put creates or replaces a key.
type Put struct {
	Key, Value string
	// Lease is the lease to attach the key to. Zero detaches the key from its current lease.
	Lease int64
	// IgnoreValue and IgnoreLease keep the current value and lease. With either one, the key must exist.
	IgnoreValue, IgnoreLease bool
}

// Delete deletes the keys of a span.
type Delete struct{ Span }

// Txn atomically executes Then if all comparisons hold, and Else otherwise. All comparisons, including those of nested
// transactions, see the state before the first write. A Range sees the writes that precede it.
type Txn struct {
	If         []Compare
	Then, Else []Op
}

// Branch returns Then if succeeded is true, and Else otherwise.
func (t *Txn) Branch(succeeded bool) []Op {
	if succeeded {
		return t.Then
	}
	return t.Else
}

// Relation is the operator of a comparison.
type Relation int

// Relation values. The numbers are part of the command encoding and match etcd's API.
const (
	Equal Relation = iota
	Greater
	Less
	NotEqual
)

// Compare tests a field of every key in a span. If the span is empty, a test of FieldValue fails, and the other fields
// count as zero.
type Compare struct {
	Span
	Field    Field
	Relation Relation
	// Value is the right operand for FieldValue, and Number for all other fields.
	Value  string
	Number int64
}

// holds reports whether one version of a key satisfies the comparison. kv is nil if the key does not exist.
func (c *Compare) holds(kv *KeyValue) bool {
	if kv == nil {
		// As in etcd, a missing key has no value to compare, and its other fields count as zero.
		return c.Field != FieldValue && c.holds(new(KeyValue))
	}
	// Field.compare looks at only one field, so the operand can be put in all of them.
	operand := KeyValue{
		Value:   c.Value,
		Create:  c.Number,
		Mod:     c.Number,
		Version: c.Number,
		Lease:   c.Number,
	}
	order := c.Field.compare(kv, &operand)

	outcomes := [...]bool{Equal: order == 0, Greater: order > 0, Less: order < 0, NotEqual: order != 0}
	return outcomes[c.Relation]
}

// Result is the result of an operation. For a Range, call [Result.Page].
type Result struct {
	// Revision is the revision of the store after the operation.
	Revision int64
	// Events lists the changes that the operation made. The caller must not modify them.
	Events []Event
	// Succeeded reports whether a Txn executed Then, and Results has the result of each operation of its branch.
	Succeeded bool
	Results   []Result

	selection selection
}

// Env describes the parts of the state that are outside the store.
type Env interface {
	// HasLease reports whether a lease exists.
	HasLease(id int64) bool
	// HasSpace reports whether the store may grow by this many bytes.
	HasSpace(bytes int64) bool
	// Now returns the time to record for a new revision. It must never decrease.
	Now() int64
	// Stamp returns the stamp for the versions of a new revision.
	Stamp() author.Stamp
}

// Do executes an operation that has passed [Validate], and uses at most one new revision. If the operation is
// [ReadOnly], s may be a view and env may be nil.
//
// On error, the store is unchanged. The error is ErrCompacted or ErrFutureRevision for a Range, and ErrLeaseNotFound,
// ErrKeyNotFound or ErrNoSpace for a Put. Deletions in a Txn do not offset the space that its Puts need. A Txn
// fails with ErrTooManyOps if its comparisons would visit the keys of a large store several times.
func (s *Store) Do(op Op, env Env) (Result, error) {
	r, _, err := s.DoWithin(op, env, s.scanLimit())
	return r, err
}

// DoWithin is like [Store.Do], but fails with ErrUnderestimated rather than exceed a scan cost of maxScan; see
// [Store.EstimateScan]. It returns the scan cost that it has spent, even on error.
func (s *Store) DoWithin(op Op, env Env, maxScan int) (r Result, scanned int, err error) {
	// Check everything first, so that an operation that fails changes nothing.
	p := planner{Store: s, env: env, maxScan: maxScan}
	err = p.plan(op, &r)
	if err == nil && p.growth > 0 && !env.HasSpace(p.growth) {
		err = ErrNoSpace
	}
	if err != nil {
		return Result{}, p.scanned, err
	}

	s.execute(op, s.history.Revision+1, &r)
	if len(r.Events) > 0 {
		s.commit(r.Events, env)
	}
	return r, p.scanned, nil
}

// planner checks an operation before the store changes.
type planner struct {
	*Store
	env    Env
	growth int64 // the bytes by which the Puts so far grow the store
	// scanned is the scan cost of the comparisons so far, and maxScan is its limit.
	scanned, maxScan int
}

// plan chooses the branches of op, records them in r, and checks that they can be executed. A Delete cannot fail.
func (p *planner) plan(op Op, r *Result) error {
	switch op := op.(type) {
	case *Range:
		if op.Revision > p.history.Revision {
			return ErrFutureRevision
		}
		if op.Revision > 0 && op.Revision < p.history.Compacted {
			return ErrCompacted
		}
	case *Put:
		return p.planPut(op)
	case *Txn:
		return p.planTxn(op, r)
	}
	return nil
}

// planPut checks that the lease and the key that a Put needs exist, and adds the space that it takes to p.growth.
func (p *planner) planPut(put *Put) error {
	prev := p.Get(put.Key)
	if put.Lease != 0 && !p.env.HasLease(put.Lease) {
		return ErrLeaseNotFound
	}
	if prev == nil && (put.IgnoreValue || put.IgnoreLease) {
		return ErrKeyNotFound
	}
	if prev != nil {
		put.Key = prev.Key // the tree would otherwise keep a second copy of the key
	}

	if !put.IgnoreValue {
		next := KeyValue{Key: put.Key, Value: put.Value}
		p.growth += next.Size() - prev.Size()
	}
	return nil
}

// planTxn evaluates the comparisons of a transaction, records the outcome in r, and plans the chosen branch.
func (p *planner) planTxn(txn *Txn, r *Result) error {
	r.Succeeded = true
	for i := 0; i < len(txn.If) && r.Succeeded; i++ {
		holds, err := p.test(&txn.If[i])
		if err != nil {
			return err
		}
		r.Succeeded = holds
	}

	branch := txn.Branch(r.Succeeded)
	r.Results = make([]Result, len(branch))
	for i, op := range branch {
		if err := p.plan(op, &r.Results[i]); err != nil {
			return err
		}
	}
	return nil
}

// test reports whether a comparison holds for every key in its span. It adds its scan cost to p.scanned.
func (p *planner) test(c *Compare) (bool, error) {
	if c.Single() {
		return c.holds(p.Get(c.Key)), nil
	}
	holds, cost, complete := p.testRange(c, min(p.maxScan, p.scanLimit())-p.scanned)
	p.scanned += cost
	if !complete {
		return false, p.scanError()
	}
	return holds, nil
}

// testRange is like [planner.test], but returns the scan cost, and gives up rather than exceed maxCost. Its loop is a closure,
// which would move every planner to the heap if it referred to one.
func (s *Store) testRange(c *Compare, maxCost int) (holds bool, cost int, complete bool) {
	keyCost := c.scanCost()
	for kv := range s.Current(c.Span) {
		if cost+keyCost > maxCost {
			return false, cost, false
		}
		cost += keyCost
		if !c.holds(kv) {
			return false, cost, true
		}
	}
	isEmpty := cost == 0
	return !isEmpty || c.holds(nil), cost, true
}

// scanError returns the error for comparisons that have reached their limit.
func (p *planner) scanError() error {
	if p.maxScan < p.scanLimit() {
		return ErrUnderestimated
	}
	return ErrTooManyOps
}

// execute performs the operations that plan has chosen. Their changes get the given revision.
func (s *Store) execute(op Op, revision int64, r *Result) {
	start := len(s.history.open.events)
	switch op := op.(type) {
	case *Range:
		r.selection = s.selectKeys(op)
	case *Put:
		s.put(op, revision)
	case *Delete:
		s.deleteAll(slices.Collect(s.Current(op.Span)), revision)
	case *Txn:
		for i, inner := range op.Branch(r.Succeeded) {
			s.execute(inner, revision, &r.Results[i])
		}
	}
	r.Revision = s.history.Revision
	r.Events = s.eventsFrom(start)
}

// ReadOnly reports whether no branch of op contains a Put or a Delete.
func ReadOnly(op Op) bool {
	writes := func(op Op) bool { return !ReadOnly(op) }
	switch op := op.(type) {
	case *Range:
		return true
	case *Txn:
		return !slices.ContainsFunc(op.Then, writes) && !slices.ContainsFunc(op.Else, writes)
	}
	return false
}
