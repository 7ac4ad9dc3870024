package engine

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func taken(t *testing.T, ms *memoryPool) *memory {
	m, err := ms.take()
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, ms.close()) })
	return m
}

// A reused memory contains only the image and zeros, and keeps its data when it grows.
func TestReusedMemoryIsCleared(t *testing.T) {
	const size = 5 << 20
	ms := memoryPool{image: []byte("image")}
	for range 2 {
		m := taken(t, &ms)
		copy(m.Reallocate(1 << 16)[1:], "nk")
		b := m.Reallocate(size)
		assert.Equal(t, "inkge", string(bytes.TrimRight(b, "\x00")))
		assert.Len(t, b, size)
		b[0] = 1
		b[9] = 2
		b[size-1] = 3
		m.Free()
		require.Len(t, ms.idle, 1)
	}
}

// The next run reuses the memory of exited and killed processes.
func TestRunReleasesMemory(t *testing.T) {
	r, err := sharedRuntime()
	require.NoError(t, err)
	require.NoError(t, r.modules[0].memory.close())
	for range 2 {
		playMixed(t, 11, nil, nil, nil)
		assert.Len(t, r.modules[0].memory.idle, 5, "one for each concurrent process")
	}
}
