package kernel

import "slices"

// lookup returns the element of a sorted list that has the given key, or nil.
func lookup[T, K any](list []T, key K, compare func(T, K) int) *T {
	if i, ok := slices.BinarySearchFunc(list, key, compare); ok {
		return &list[i]
	}
	return nil
}

// upsert returns a copy of a sorted list with element inserted, replacing any element with the same key.
func upsert[T, K any](list []T, element T, key K, compare func(T, K) int) []T {
	list = slices.Clone(list)
	i, exists := slices.BinarySearchFunc(list, key, compare)
	if exists {
		list[i] = element
		return list
	}
	return slices.Insert(list, i, element)
}
