package sorted

import "slices"

// Lookup returns the element of a sorted list that has the given key, or nil.
func Lookup[T, K any](list []T, key K, compare func(T, K) int) *T {
	if i, ok := slices.BinarySearchFunc(list, key, compare); ok {
		return &list[i]
	}
	return nil
}

// Upsert returns a copy of a sorted list with element inserted, replacing any element with the same key.
func Upsert[T, K any](list []T, element T, key K, compare func(T, K) int) []T {
	list = slices.Clone(list)
	i, exists := slices.BinarySearchFunc(list, key, compare)
	if exists {
		list[i] = element
		return list
	}
	return slices.Insert(list, i, element)
}
