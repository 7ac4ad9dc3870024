package engine

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A process cannot write beyond its memory, even if the previous user of that memory had grown it.
func TestGuardPagesStopWritesBeyondMemory(t *testing.T) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	var ms memoryPool
	m := taken(t, &ms)
	m.Reallocate(3 * largePageBytes)[largePageBytes] = 1
	m.Free()
	m = taken(t, &ms)
	defer m.Free()
	all := m.Reallocate(largePageBytes)[:reachBytes]
	for _, at := range []int{largePageBytes, reachBytes / 2, reachBytes - 1} {
		assert.Panics(t, func() { all[at] = 1 }, at)
	}
}
