package sizing

import "sort"

const (
	// programBytes is the memory for the program's code and static data.
	programBytes = 16 << 20
	// step is the unit of the results of [MemoryFor] and [Smallest].
	step = 128 << 20
	// maxSteps bounds their search, far above any machine.
	maxSteps = 1 << 20

	heapParts      = 32
	baseParts      = 8
	fixedParts     = 4
	maxClientParts = 10
	minClientParts = 4
)

// Heap returns how much of a process's memory Go may use. An eighth is for what Go does not count, such as socket buffers and
// pages that await a sync.
func Heap(memory uint64) uint64 { return memory - memory/8 - min(programBytes, memory/4) }

// Part returns the size of one part of a heap.
func Part(heap uint64) uint64 { return heap / heapParts }

// Base returns the base size of the store for a heap.
func Base(heap uint64) uint64 { return baseParts * Part(heap) }

// Clients returns the memory that a store of the given size leaves for clients. It falls by whole parts, so that it rarely
// changes.
func Clients(base, size uint64) uint64 {
	const lendable = maxClientParts - minClientParts
	excess := min(size-min(size, base), base)
	lent := (excess*lendable + base - 1) / max(base, 1)
	return (maxClientParts - lent) * (base / baseParts)
}

// Data returns the memory for the store, its histories and all copies of them.
func Data(base uint64) uint64 { return (heapParts - fixedParts - minClientParts) * (base / baseParts) }

// MemoryFor returns the memory with which a member can hold a store of the given size, as a multiple of 128 MiB.
func MemoryFor(size uint64) uint64 {
	return Smallest(func(memory uint64) bool { return 2*Base(Heap(memory)) >= size })
}

// Smallest returns the smallest multiple of 128 MiB that is enough. All larger amounts must be enough too.
func Smallest(isEnough func(bytes uint64) bool) uint64 {
	return uint64(1+sort.Search(maxSteps, func(i int) bool { return isEnough(uint64(i+1) * step) })) * step
}
