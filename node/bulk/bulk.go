package bulk

import (
	"errors"
	"fmt"

	"holdfast/kernel/mvcc"
)

// batchBytes is the maximum total size of the keys and values in a transaction with more than one key.
const batchBytes = 1 << 20

// Write is the new state of one key.
type Write struct {
	Key, Value string
	Lease      int64
	// Delete deletes the key. Value and Lease are then ignored.
	Delete bool
	// IfModRevision is the revision of the version that the write replaces, or 0 if the key must not exist.
	IfModRevision int64
}

// Errors with which a [Commit] function reports that a batch had no effect, but that parts of it may succeed.
var (
	ErrConflict = errors.New("a key has changed")
	ErrTooLarge = errors.New("the transaction exceeds the member's limits")
)

// Commit executes a batch in one transaction.
type Commit func(batch []Write) error

// Apply commits writes of distinct keys in order, in batches. It returns the keys that were not written because of
// ErrConflict. It stops at any other error, and the earlier batches then remain committed.
func Apply(writes []Write, commit Commit) (conflicts []string, _ error) {
	for len(writes) > 0 {
		batch := firstBatch(writes)
		writes = writes[len(batch):]
		found, err := commitOrSplit(batch, commit)
		conflicts = append(conflicts, found...)
		if err != nil {
			return conflicts, err
		}
	}
	return conflicts, nil
}

// firstBatch returns as many of the first writes as the default limits of a transaction allow, and at least one.
func firstBatch(writes []Write) []Write {
	size := 0
	for i, w := range writes {
		size += len(w.Key) + len(w.Value)
		if i == mvcc.DefaultTxnOps || (i > 0 && size > batchBytes) {
			return writes[:i]
		}
	}
	return writes
}

// commitOrSplit commits a batch. If that fails because of a conflict or the batch's size, it tries each half.
func commitOrSplit(batch []Write, commit Commit) (conflicts []string, _ error) {
	err := commit(batch)
	isConflict := errors.Is(err, ErrConflict)
	switch {
	case err == nil:
		return nil, nil
	case len(batch) > 1 && (isConflict || errors.Is(err, ErrTooLarge)):
		middle := len(batch) / 2
		first, err := commitOrSplit(batch[:middle], commit)
		if err != nil {
			return first, err
		}
		second, err := commitOrSplit(batch[middle:], commit)
		return append(first, second...), err
	case isConflict:
		return []string{batch[0].Key}, nil
	}
	return nil, fmt.Errorf("v3 keys from %.200q: %w", batch[0].Key, err)
}
