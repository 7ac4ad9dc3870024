package engine

import (
	"fmt"
	"math"

	"golang.org/x/sys/unix"
)

const (
	largePageBytes = 2 << 20
	// reachBytes exceeds the largest effective address, which is a 32-bit address plus a 32-bit offset.
	reachBytes = min(2<<32+largePageBytes, math.MaxInt)
)

// resize makes at least size bytes accessible. The rest of the addressable range consists of guard pages, which use no
// memory. Binaries built by sim/hostbuild rely on them in place of bounds checks.
func (m *memory) resize(size int) (err error) {
	if m.bytes == nil {
		all, err := unix.Mmap(-1, 0, reachBytes, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_NORESERVE)
		if err != nil {
			return fmt.Errorf("reserve 8 GiB of address space: %w; remove the ulimit -v limit", err)
		}
		_ = unix.Madvise(all, unix.MADV_HUGEPAGE) // best effort; huge pages only improve speed
		m.bytes = all[:0]
	}
	size = (size + largePageBytes - 1) &^ (largePageBytes - 1)
	switch have := len(m.bytes); {
	case size > have:
		err = unix.Mprotect(m.bytes[have:size], unix.PROT_READ|unix.PROT_WRITE)
	case size < have:
		err = unix.Mprotect(m.bytes[size:], unix.PROT_NONE)
	}
	if err != nil {
		return fmt.Errorf("resize to %d bytes: %w", size, err)
	}
	m.bytes = m.bytes[:size]
	return nil
}

func (m *memory) release() error {
	if m.bytes == nil {
		return nil
	}
	return unix.Munmap(m.bytes[:cap(m.bytes)])
}
