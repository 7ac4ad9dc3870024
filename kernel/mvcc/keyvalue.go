package mvcc

import (
	"errors"

	"holdfast/kernel/author"
)

// KeyValue is one version of a key. It is immutable once it is stored.
type KeyValue struct {
	Key, Value string
	// Create and Mod are the revisions that created the key and this version.
	Create, Mod int64
	// Version counts the writes since the key was created, from 1. It is 0 in the event of a deletion.
	Version int64
	// Lease is the ID of the lease that the key is attached to, or 0.
	Lease int64
	// Stamp is the time and the author of the revision Mod.
	Stamp author.Stamp
}

// WithoutStamp returns the part of the version that etcd's API shows. Use it to compare versions, because equal stamps
// need not point to the same author.
func (kv *KeyValue) WithoutStamp() KeyValue {
	visible := *kv
	visible.Stamp = author.Stamp{}
	return visible
}

// OverheadBytes is the size charged for each version in addition to its key and value. It covers the KeyValue and its
// slots in the store's trees.
const OverheadBytes = 160

// Size estimates the memory that the version occupies, in bytes. A nil version has size 0.
func (kv *KeyValue) Size() int64 {
	if kv == nil {
		return 0
	}
	return int64(OverheadBytes + len(kv.Key) + len(kv.Value))
}

// Span selects the keys from Key up to, but not including, End. If End is empty, it selects only Key. If End is
// [Unbounded], it selects all keys from Key on.
type Span struct{ Key, End string }

// Unbounded is the End of a span without an upper bound.
const Unbounded = "\x00"

// Single reports whether the span selects only its Key.
func (s Span) Single() bool { return s.End == "" }

// Contains reports whether the span selects key.
func (s Span) Contains(key string) bool {
	if s.Single() {
		return key == s.Key
	}
	return key >= s.Key && (key < s.End || s.End == Unbounded)
}

// Errors that depend on the contents of the store. The request had no effect.
var (
	ErrCompacted      = errors.New("the revision has been compacted")
	ErrFutureRevision = errors.New("the revision does not exist yet")
	ErrKeyNotFound    = errors.New("key not found")
	ErrLeaseNotFound  = errors.New("lease not found")
	ErrNoSpace        = errors.New("storage quota exceeded")
)
