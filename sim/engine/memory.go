package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/tetratelabs/wazero/experimental"
)

// memoryPool is a pool of linear memories. A run starts dozens of processes, and reusing pages is cheaper than allocating
// them.
type memoryPool struct {
	image []byte     // initial content, see wasm.SplitImage
	mu    sync.Mutex // guards idle, because worlds can run concurrently
	idle  []*memory  // zeroed beyond the length of the image
}

// take returns a memory initialized with the image and otherwise zeroed.
func (ms *memoryPool) take() (*memory, error) {
	m := &memory{from: ms}
	ms.mu.Lock()
	if last := len(ms.idle) - 1; last >= 0 {
		m = ms.idle[last]
		ms.idle = ms.idle[:last]
	}
	ms.mu.Unlock()
	if err := m.resize(len(ms.image)); err != nil {
		return nil, errors.Join(fmt.Errorf("allocate process memory: %w", err), m.release())
	}
	copy(m.bytes, ms.image)
	return m, nil
}

// close releases the idle memories to the operating system.
func (ms *memoryPool) close() (err error) {
	for _, m := range ms.idle {
		err = errors.Join(err, m.release())
	}
	ms.idle = nil
	return err
}

// memory is the linear memory of one process. The event loop and the processes never run at the same time, so no lock
// is needed.
type memory struct {
	from  *memoryPool
	bytes []byte // the region that the process can write
}

// within returns a context that makes wazero use m as the memory of a new instance.
func (m *memory) within(ctx context.Context) context.Context {
	return experimental.WithMemoryAllocator(ctx,
		experimental.MemoryAllocatorFunc(func(_, _ uint64) experimental.LinearMemory { return m }))
}

// Reallocate implements experimental.LinearMemory. It returns nil if the host is out of memory, which causes the guest
// to exit.
func (m *memory) Reallocate(size uint64) []byte {
	if size > uint64(len(m.bytes)) && m.resize(int(size)) != nil {
		return nil
	}
	return m.bytes[:size]
}

// Free implements experimental.LinearMemory.
func (m *memory) Free() {
	clear(m.bytes[len(m.from.image):])
	m.from.mu.Lock()
	defer m.from.mu.Unlock()
	m.from.idle = append(m.from.idle, m)
}
