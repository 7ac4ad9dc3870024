package kernel

import (
	"errors"
	"strings"

	"holdfast/kernel/mvcc"
)

// All members apply commands one at a time, so a slow command delays every client. The work is bounded in three places:
//
//   - A proposer declares how much a command may scan, and the command fails if it needs more. Its [Cost] is therefore
//     known before it is proposed, however the keys change in between, and the proposer can make expensive clients wait.
//   - Once an entry has spent maxEntryScan, it defers its remaining commands that scan.
//   - [EntryResult.Cost] lets a member take a snapshot before its log becomes slow to replay.
//
// Deletions are not limited, because they must be atomic. That includes the expiry of a directory or a lease. Each key
// can be deleted only once, at about the cost of writing it. Commands that require the root role are not limited either.
// A [Revert] declares its cost, and its proposer limits it for other users.

// maxEntryScan is the scan cost after which an entry starts no further scan.
const maxEntryScan = 1 << 20

// uncachedScanFactor weights the scan cost in [EntryResult.Cost], because the keys of a large range are not in the CPU's
// cache.
const uncachedScanFactor = 4

// ErrDeferred is the V3Result.Err of a command that was not executed, because it exceeded its V3Write.MaxScan or its
// entry had already scanned too much. It may be proposed again.
var ErrDeferred = errors.New("the transaction's comparisons exceed the work that was reserved for them")

// Cost returns an upper bound of the work of applying a command, in the unit of [mvcc.OpCost]. It excludes the keys that
// the command deletes, and the time to copy its bytes.
func Cost(c Command) int {
	if write, ok := c.(*V3Write); ok {
		return fixedCost(c) + write.MaxScan
	}
	return fixedCost(c)
}

// fixedCost returns the part of a command's cost that does not depend on the state.
func fixedCost(c Command) int {
	switch c := c.(type) {
	case *KeyCommand:
		return c.cost()
	case *V3Write:
		return mvcc.FixedCost(c.Op)
	case *Revert:
		return c.cost()
	case *RenewLeases:
		return len(c.IDs) * mvcc.OpCost
	}
	return mvcc.OpCost
}

// cost returns the cost of the command, which may have to look up or create each ancestor of its path.
func (k *KeyCommand) cost() int {
	const (
		ancestorCost         = mvcc.OpCost / 2
		comparisonsPerLookup = 16
	)
	ancestors := max(strings.Count(k.Path, "/")-1, 0)
	return mvcc.OpCost + ancestors*(ancestorCost+comparisonsPerLookup*len(k.Path)/mvcc.BytesPerCost)
}

// fixedCost is like the function fixedCost, but does not move a KeyCommand to the heap.
func (d *decodedCommand) fixedCost() int {
	if d.other == nil {
		return d.key.cost()
	}
	return fixedCost(d.other)
}
