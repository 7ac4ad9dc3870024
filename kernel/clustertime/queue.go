package clustertime

import (
	"cmp"

	"holdfast/kernel/sorted"
)

// Queue orders the keys of things that expire: by deadline, and then by key, so that all members expire them in the
// same order. A Queue is a reference, like a map; use [Queue.Copy] for an independent one.
type Queue[K cmp.Ordered] struct {
	items sorted.Set[item[K]]
}

type item[K cmp.Ordered] struct {
	deadline Time
	key      K
}

// NewQueue returns an empty queue.
func NewQueue[K cmp.Ordered]() Queue[K] {
	less := func(a, b item[K]) bool {
		if a.deadline != b.deadline {
			return a.deadline < b.deadline
		}
		return a.key < b.key
	}
	return Queue[K]{items: sorted.NewSet(less)}
}

// Copy returns an independent copy in O(1). It counts as a modification of q.
func (q Queue[K]) Copy() Queue[K] { return Queue[K]{items: q.items.Copy()} }

// Len returns the number of keys.
func (q Queue[K]) Len() int { return q.items.Len() }

// Add adds a key. To change the deadline of a key, remove it first.
func (q Queue[K]) Add(key K, deadline Time) { q.items.Set(item[K]{deadline: deadline, key: key}) }

// Remove removes a key that was added with this deadline, and reports whether there was one.
func (q Queue[K]) Remove(key K, deadline Time) bool {
	_, ok := q.items.Delete(item[K]{deadline: deadline, key: key})
	return ok
}

// Next returns the key that expires first and its deadline, or false if the queue is empty.
func (q Queue[K]) Next() (key K, deadline Time, ok bool) {
	first, ok := q.items.Min()
	return first.key, first.deadline, ok
}

// Expire calls remove for up to limit keys whose deadline is not after now, earliest first. remove must take its key
// out of the queue, and may take others with it.
func (q Queue[K]) Expire(now Time, limit int, remove func(K)) {
	for range limit {
		key, deadline, ok := q.Next()
		if !ok || deadline > now {
			return
		}
		remove(key)
	}
}
