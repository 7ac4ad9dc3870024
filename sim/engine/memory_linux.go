package engine

import (
	"fmt"
	"math"

	"golang.org/x/sys/unix"
)

const (
	largePageBytes = 2 << 20
	// reachBytes is beyond what any instruction can reach: it adds an offset of 32 bits to an address of 32 bits.
	reachBytes = min(2<<32+largePageBytes, math.MaxInt)
)

// resize makes at least size bytes usable. All addresses that a process can reach behind them are guard pages, on which the
// build by sim/hostbuild depends. They take no memory.
func (m *memory) resize(size int) (err error) {
	if m.bytes == nil {
		all, err := unix.Mmap(-1, 0, reachBytes, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_NORESERVE)
		if err != nil {
			return fmt.Errorf("reserve 8 GiB of address space: %w; remove the ulimit -v limit", err)
		}
		_ = unix.Madvise(all, unix.MADV_HUGEPAGE) // a system without large pages is only slower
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
