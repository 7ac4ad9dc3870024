package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/tetratelabs/wazero/experimental"
)

// memories is a pool of linear memories. A run starts dozens of processes, and pages that are used again cost less than new ones.
type memories struct {
	image []byte    // initial content, see splitImage
	idle  []*memory // zero after the image
}

// take returns a memory that has the image and is otherwise zero.
func (ms *memories) take() (*memory, error) {
	m := &memory{from: ms}
	if last := len(ms.idle) - 1; last >= 0 {
		m, ms.idle = ms.idle[last], ms.idle[:last]
	}
	if err := m.resize(len(ms.image)); err != nil {
		return nil, errors.Join(fmt.Errorf("allocate process memory: %w", err), m.release())
	}
	copy(m.bytes, ms.image)
	return m, nil
}

// close gives the idle memories back to the system.
func (ms *memories) close() (err error) {
	for _, m := range ms.idle {
		err = errors.Join(err, m.release())
	}
	ms.idle = nil
	return err
}

// memory is the memory of one process. The event loop and the processes never run at the same time,
// so no lock is needed.
type memory struct {
	from  *memories
	bytes []byte // all that the process can write
}

// within returns a context in which a started process gets this memory.
func (m *memory) within(ctx context.Context) context.Context {
	return experimental.WithMemoryAllocator(ctx, experimental.MemoryAllocatorFunc(func(_, _ uint64) experimental.LinearMemory { return m }))
}

// Reallocate implements experimental.LinearMemory. If the system has no more memory the process learns that, and ends.
func (m *memory) Reallocate(size uint64) []byte {
	if size > uint64(len(m.bytes)) && m.resize(int(size)) != nil {
		return nil
	}
	return m.bytes[:size]
}

// Free implements experimental.LinearMemory.
func (m *memory) Free() {
	clear(m.bytes[len(m.from.image):])
	m.from.idle = append(m.from.idle, m)
}
