package mvcc

import "errors"

// Costs measure the CPU time of an operation, identically on every member. The unit is the time that a comparison takes
// to test one cached key of a range, about 20 ns. The cost has two parts: the [FixedCost] of the request itself, and the scan
// cost of its comparisons over ranges, which depends on the keys.
//
// Nothing else is both repeatable and dependent on the keys. A Range reads its keys after the operation has finished,
// and a Delete takes about as long as the Puts that created its keys.
const (
	// OpCost is the fixed cost of an operation or a comparison.
	OpCost = 128
	// viewCost is the additional cost of a Range that needs a view, which makes the next write copy tree nodes.
	viewCost = 3 * OpCost
	// nestingCost is the additional cost of an operation per enclosing transaction, each of which checks it for conflicts.
	nestingCost = OpCost / 8
	// BytesPerCost is the number of bytes that can be compared at a cost of 1.
	BytesPerCost = 256
	// baseScanLimit is the limit on the scan cost of an operation in an empty store; see [Store.scanLimit].
	baseScanLimit = 1 << 20
	// spareKeys is the number of keys that an estimate allows for in an empty range.
	spareKeys = 64
)

// ErrUnderestimated is returned by [Store.DoWithin]. The operation had no effect.
var ErrUnderestimated = errors.New("the comparisons test more keys than estimated")

// FixedCost returns the part of an operation's cost that does not depend on the store. It counts both branches of a Txn.
func FixedCost(op Op) int { return fixedCost(op, 0) }

// fixedCost returns the FixedCost of an operation that is nested in depth transactions.
func fixedCost(op Op, depth int) int {
	cost := OpCost + depth*nestingCost
	switch op := op.(type) {
	case *Range:
		if op.needsView() {
			cost += viewCost
		}
	case *Txn:
		cost += len(op.If) * OpCost
		for _, branch := range [...][]Op{op.Then, op.Else} {
			for _, inner := range branch {
				cost += fixedCost(inner, depth+1)
			}
		}
	}
	return cost
}

// scanCost returns the cost of testing one key. The test of a single key is part of the fixed cost.
func (c *Compare) scanCost() int {
	if c.Single() {
		return 0
	}
	return 1 + (len(c.Key)+len(c.End)+len(c.Value))/BytesPerCost
}

// walkScans calls f for each comparison over a range, in both branches of a Txn.
func walkScans(op Op, f func(*Compare)) {
	Walk(op, func(op Op) {
		txn, ok := op.(*Txn)
		if !ok {
			return
		}
		for i := range txn.If {
			if !txn.If[i].Single() {
				f(&txn.If[i])
			}
		}
	})
}

// Scans reports whether an operation contains a comparison over a range. Otherwise its scan cost is 0.
func Scans(op Op) bool {
	found := false
	walkScans(op, func(*Compare) { found = true })
	return found
}

// EstimateScan returns an upper bound of an operation's scan cost, which still holds after each range has doubled. It
// takes O(log² n) per comparison, and visits no keys.
func (s *Store) EstimateScan(op Op) int {
	var cost int64
	walkScans(op, func(c *Compare) {
		cost += (2*s.count(c.Span) + spareKeys) * int64(c.scanCost())
	})
	return int(min(cost, 2*int64(s.scanLimit())))
}

// scanLimit returns the highest scan cost that an operation may have. It allows for two comparisons of all keys.
func (s *Store) scanLimit() int { return baseScanLimit + 2*s.Len() }
