package sorted

import (
	"cmp"

	"github.com/tidwall/btree"
)

// Map is a map that is ordered by key. Lookups and changes take O(log n) time. Methods that return a bool report
// whether the entry exists or, for changes, existed. The map must not be modified during an iteration.
type Map[K cmp.Ordered, V any] interface {
	Len() int
	Get(key K) (V, bool)
	// GetAt returns the entry at the given position, counted from 0.
	GetAt(index int) (K, V, bool)
	// Max returns the last entry.
	Max() (K, V, bool)
	// Set adds or replaces an entry, and returns the previous value.
	Set(key K, value V) (V, bool)
	// Load is like Set, but is faster and uses less memory if the keys are added in ascending order.
	Load(key K, value V) (V, bool)
	// Delete removes an entry, and returns its value.
	Delete(key K) (V, bool)
	Clear()
	// Scan calls yield for each entry in order, until yield returns false.
	Scan(yield func(K, V) bool)
	// Ascend is like Scan, but starts at the first key that is not less than from.
	Ascend(from K, yield func(K, V) bool)
	// Values returns all values in the order of their keys.
	Values() []V
	// Cursor returns a cursor that is not yet at any entry.
	Cursor() Cursor[K, V]
	// Copy returns an independent copy in O(1) time. It counts as a modification of the original.
	Copy() Map[K, V]
	// Repack reallocates the map's pages in O(n) time. Call it after loading many entries.
	//
	// When a page splits, both halves share its array. After the right half has moved to another array, the left half
	// keeps that half's old entries in memory, until it is reallocated too. Adding keys in order does this to every entry.
	Repack()
}

// Cursor is a position in a [Map]. Seek and Next return false if there is no such entry.
type Cursor[K cmp.Ordered, V any] interface {
	// Seek moves to the first key that is not less than from.
	Seek(from K) bool
	Next() bool
	Key() K
	Value() V
}

// NewMap returns an empty map.
func NewMap[K cmp.Ordered, V any]() Map[K, V] { return treeMap[K, V]{Map: new(btree.Map[K, V])} }

type treeMap[K cmp.Ordered, V any] struct{ *btree.Map[K, V] }

func (m treeMap[K, V]) Copy() Map[K, V] { return treeMap[K, V]{Map: m.Map.Copy()} }

func (m treeMap[K, V]) Repack() {
	m.Map.Copy() // marks all pages as shared, so that ScanMut copies them
	m.ScanMut(func(K, V) bool { return true })
}

func (m treeMap[K, V]) Cursor() Cursor[K, V] { return new(m.Iter()) }

// Set is a set with a custom order. Two items are equal if neither is less than the other. The methods work like those
// of [Map].
type Set[T any] interface {
	Len() int
	Get(item T) (T, bool)
	// Min returns the first item.
	Min() (T, bool)
	Set(item T) (T, bool)
	Delete(item T) (T, bool)
	Ascend(from T, yield func(T) bool)
	Copy() Set[T]
	Repack()
}

// NewSet returns an empty set that is ordered by less.
func NewSet[T any](less func(a, b T) bool) Set[T] {
	return treeSet[T]{BTreeG: btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

type treeSet[T any] struct{ *btree.BTreeG[T] }

func (s treeSet[T]) Copy() Set[T] { return treeSet[T]{BTreeG: s.BTreeG.Copy()} }

func (s treeSet[T]) Repack() {
	s.BTreeG.Copy() // marks all pages as shared, so that ScanMut copies them
	s.ScanMut(func(T) bool { return true })
}
