package sizing

import (
	"testing"
	"testing/quick"

	"github.com/stretchr/testify/assert"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const mib = 1 << 20

func TestClientsLendMemoryOnlyAboveBase(t *testing.T) {
	const base = 80 * mib
	for size, want := range map[uint64]uint64{
		0:            100 * mib,
		base:         100 * mib,
		base + 1:     90 * mib,
		base * 3 / 2: 70 * mib,
		2 * base:     40 * mib,
		100 * base:   40 * mib,
	} {
		assert.Equal(t, want, Clients(base, size), size)
	}
}

// Whatever the size of the store, at least five parts of the heap remain for garbage.
func TestStoreAndClientsFitInHeap(t *testing.T) {
	fits := func(memoryKiB uint32, percent uint8) bool {
		heap := Heap(64*mib + uint64(memoryKiB)<<10)
		base, part := Base(heap), Part(heap)
		size := 2 * base * uint64(percent%101) / 100
		data := max(size, base) + 3*part
		return data+Clients(base, size)+fixedParts*part+5*part <= heap+part && data+5*part <= Data(base)
	}
	assert.NoError(t, quick.Check(fits, nil))
}

func TestMemoryFor(t *testing.T) {
	for size, want := range map[uint64]uint64{0: 128 * mib, 216 * mib: 512 * mib, 216*mib + 1: 640 * mib, 440 * mib: 1024 * mib} {
		assert.Equal(t, want, MemoryFor(size), size)
	}
}
