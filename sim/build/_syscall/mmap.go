//go:build wasip1

package syscall

import (
	"runtime"
	"unsafe"
)

// Constants of Linux.
const (
	PROT_NONE, PROT_READ, PROT_WRITE, PROT_EXEC = 0, 1, 2, 4

	MAP_FILE, MAP_SHARED, MAP_PRIVATE, MAP_ANON, MAP_ANONYMOUS, MAP_NORESERVE, MAP_POPULATE = 0, 1, 2, 0x20, 0x20, 0x4000, 0x8000

	MADV_NORMAL, MADV_RANDOM, MADV_SEQUENTIAL, MADV_WILLNEED, MADV_DONTNEED = 0, 1, 2, 3, 4

	MS_ASYNC, MS_INVALIDATE, MS_SYNC = 1, 2, 4
)

const (
	pageBytes = 4096
	// growthBytes limits a mapping that is much longer than its file. Databases map many gigabytes, which WebAssembly
	// cannot address, so only twice the file's size and this margin get memory.
	growthBytes = 64 << 20
)

// A mapping is a copy of a part of a file. Each write and truncation updates it before another goroutine can run.
type mapping struct {
	inode       uint64
	offset, end int64  // in the file
	memory      []byte // outside the heap, so that it does not delay garbage collection; zero after its length
	discardable bool   // the memory is private and anonymous
	next        *mapping
}

// Unmapped memory is kept for reuse, because WebAssembly cannot release it.
var mappings, unmapped *mapping

// Mmap maps a file for reading, or allocates anonymous memory.
func Mmap(fd int, offset int64, length, prot, flags int) ([]byte, error) {
	if length <= 0 || offset < 0 || offset%pageBytes != 0 || flags&(MAP_SHARED|MAP_PRIVATE) == 0 {
		return nil, EINVAL
	}
	pages := (length + pageBytes - 1) &^ (pageBytes - 1)
	if flags&MAP_ANON != 0 {
		m, err := newMapping(pages)
		if err != nil {
			return nil, err
		}
		m.memory = m.memory[:pages]
		m.discardable = flags&MAP_SHARED == 0
		m.next, mappings = mappings, m
		return m.memory[:length:length], nil
	}
	var st Stat_t
	switch err := Fstat(fd, &st); {
	case err != nil:
		return nil, err
	case st.Filetype != FILETYPE_REGULAR_FILE:
		return nil, ENODEV
	case prot != PROT_READ:
		return nil, limitError("mmap of a file with any protection but PROT_READ")
	}
	m, err := newMapping(min(pages, 2*int(st.Size)+growthBytes))
	if err != nil {
		return nil, err
	}
	m.inode, m.offset, m.end = st.Ino, offset, offset+int64(pages)
	n, err := Pread(fd, m.memory[:min(pages, cap(m.memory))], offset)
	if err != nil {
		m.next, unmapped = unmapped, m
		if err == EBADF { // the file is not open for reading
			err = EACCES
		}
		return nil, err
	}
	m.memory = m.memory[:n]
	m.next, mappings = mappings, m
	return unsafe.Slice(unsafe.SliceData(m.memory), length), nil
}

// newMapping returns a mapping that is in no list, with zeroed memory of at least the given capacity.
func newMapping(capacity int) (*mapping, error) {
	m := new(mapping)
	for link := &unmapped; *link != nil; link = &(*link).next {
		if old := *link; cap(old.memory) >= capacity && cap(old.memory) <= 2*capacity {
			*link = old.next
			m.memory = old.memory
			return m, nil
		}
	}
	if m.memory = runtime.AllocateOutsideHeap(capacity); m.memory == nil {
		return nil, limitError("mappings that need more than the 1 GiB of memory of a process")
	}
	m.memory = m.memory[:0]
	return m, nil
}

// Munmap removes a whole mapping.
func Munmap(b []byte) error {
	for link := &mappings; *link != nil && len(b) > 0 && len(b) == cap(b); link = &(*link).next {
		if m := *link; unsafe.SliceData(m.memory) == unsafe.SliceData(b) {
			*link = m.next
			m.resize(0)
			m.next, unmapped = unmapped, m
			return nil
		}
	}
	return EINVAL
}

// resize sets the number of bytes that are in use.
func (m *mapping) resize(n int64) {
	if n > int64(cap(m.memory)) {
		runtime.Fatal("not supported by the simulator: a file that grows by more than its size plus 64 MiB while it is mapped")
	}
	clear(m.memory[min(int(n), len(m.memory)):])
	m.memory = m.memory[:n]
}

// fileChanged updates the mappings of a file that was truncated, or to which b was written. A negative offset means that the
// write ended at the file's position.
func fileChanged(fd int, b []byte, offset int64) {
	var st Stat_t
	if mappings == nil || fd <= Stderr || Fstat(fd, &st) != nil { // only an invalid descriptor fails, which changes nothing
		return
	}
	for m := mappings; m != nil; m = m.next {
		if m.inode != st.Ino {
			continue
		}
		if offset < 0 {
			end, err := Seek(fd, 0, 1)
			if err != nil {
				runtime.Fatal("update a mapped file: " + err.Error())
			}
			offset = end - int64(len(b))
		}
		m.resize(max(0, min(int64(st.Size), m.end)-m.offset))
		if from, to := max(offset, m.offset), min(offset+int64(len(b)), m.end); from < to {
			copy(m.memory[from-m.offset:], b[from-offset:to-offset])
		}
	}
}

// Madvise ignores advice, except that MADV_DONTNEED zeroes private anonymous memory.
func Madvise(b []byte, advice int) error {
	start := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	if advice < MADV_NORMAL || advice > MADV_DONTNEED || start%pageBytes != 0 {
		return EINVAL
	}
	for m := mappings; m != nil && advice == MADV_DONTNEED; m = m.next {
		if from := start - uintptr(unsafe.Pointer(unsafe.SliceData(m.memory))); m.discardable && from < uintptr(len(m.memory)) {
			clear(m.memory[from:min((int(from)+len(b)+pageBytes-1)&^(pageBytes-1), len(m.memory))])
		}
	}
	return nil
}

// Msync fails for MS_SYNC, because a mapping cannot sync its file. The other flags have no effect on Linux either.
func Msync(_ []byte, flags int) error {
	if flags&MS_SYNC != 0 {
		return limitError("msync with MS_SYNC")
	}
	return nil
}

// Mlock does nothing, because there is no swap.
func Mlock([]byte) error { return nil }

// Munlock does nothing.
func Munlock([]byte) error { return nil }
