package disk

import (
	"bytes"
	"io/fs"
	"slices"

	"github.com/tetratelabs/wazero/sys"
)

// SectorBytes is the unit in which unsynced bytes persist or are lost.
const SectorBytes = 512

var zeroSector [SectorBytes]byte

// inode is a file, a directory or a symbolic link. It exists as long as a directory entry or an open file refers to it.
type inode struct {
	ino   uint64
	mode  fs.FileMode
	nlink uint64
	mtime int64 // nanoseconds since 1970
	atime int64

	file   file
	dir    dir
	target string // absolute path; set only for a symbolic link
}

func (n *inode) isDir() bool { return n.mode.IsDir() }

func (n *inode) stat() sys.Stat_t {
	return sys.Stat_t{
		Dev: 1, Ino: n.ino, Mode: n.mode, Nlink: n.nlink, Size: int64(len(n.file.data)),
		Atim: n.atime, Mtim: n.mtime, Ctim: n.mtime,
	}
}

// file holds the volatile and durable contents of a file.
type file struct {
	data []byte // volatile contents
	// durableSize is the length at the last sync.
	durableSize int
	// lowest is the smallest length since the last sync.
	lowest int
	// before holds the durable content of each sector below durableSize that has changed since the last sync. Results
	// must not depend on its iteration order.
	before map[int][]byte
	// skipped holds the sectors that a failed sync marked clean without saving them.
	skipped map[int]struct{}
}

// remember saves the durable content of the sectors overlapping data[from:to] before they are modified.
func (f *file) remember(from, to int) {
	to = min(to, f.durableSize)
	for s := from / SectorBytes; s*SectorBytes < to; s++ {
		if _, ok := f.before[s]; ok {
			continue
		}
		if f.before == nil {
			f.before = map[int][]byte{}
		}
		// Stop at the end of data; later bytes were saved when the file was truncated.
		start := min(s*SectorBytes, len(f.data))
		end := min((s+1)*SectorBytes, f.durableSize, len(f.data))
		f.before[s] = slices.Clone(f.data[start:max(start, end)])
	}
}

func (f *file) writeAt(p []byte, off int) {
	if len(p) == 0 {
		return
	}
	end := off + len(p)
	f.remember(min(off, len(f.data)), end)
	if end > len(f.data) {
		f.grow(end)
	}
	copy(f.data[off:], p)
	if len(f.skipped) == 0 {
		return
	}
	for s := off / SectorBytes; s*SectorBytes < end; s++ {
		delete(f.skipped, s)
	}
}

func (f *file) grow(size int) {
	if size > cap(f.data) {
		grown := make([]byte, size, max(size, len(f.data)+len(f.data)/4))
		copy(grown, f.data)
		f.data = grown
		return
	}
	old := len(f.data)
	f.data = f.data[:size]
	clear(f.data[old:])
}

func (f *file) truncate(size int) {
	if size >= len(f.data) {
		f.grow(size)
		return
	}
	// Zeros need no copy, because they return if the file grows again. Logs cut and extend many megabytes of them.
	end := len(f.data)
	for end-SectorBytes >= size && bytes.Equal(f.data[end-SectorBytes:end], zeroSector[:]) {
		end -= SectorBytes
	}
	f.remember(size, end)
	f.data = f.data[:size]
	f.lowest = min(f.lowest, size)
	for s := range f.skipped { // iteration order does not matter
		if s*SectorBytes >= size {
			delete(f.skipped, s)
		}
	}
}

// sync makes the file's contents durable, except for sectors that an earlier failed sync marked clean.
func (f *file) sync() {
	if len(f.skipped) == 0 {
		f.durableSize = len(f.data)
		f.lowest = len(f.data)
		clear(f.before)
		return
	}
	// The length is always synced, so truncated bytes are discarded.
	old := f.durable()[:min(f.durableSize, f.lowest)]
	saved := slices.Clone(f.data)
	for s := range f.skipped { // iteration order does not matter
		part := saved[s*SectorBytes : min((s+1)*SectorBytes, len(saved))]
		clear(part)
		copy(part, old[min(s*SectorBytes, len(old)):])
	}
	f.setDurable(saved)
}

// syncFailing simulates a failed sync. A random part of the data becomes durable, and the rest may be marked clean.
func (f *file) syncFailing(by *randomSource) {
	f.setDurable(f.surviving(KeptSome, by.below(5), by))
	if by.coin() {
		return
	}
	f.skipped = map[int]struct{}{}
	for s := 0; s*SectorBytes < len(f.data); s++ {
		if _, changed := f.before[s]; changed || s*SectorBytes+len(sector(f.data, s)) > f.durableSize {
			f.skipped[s] = struct{}{}
		}
	}
}

// setDurable replaces the durable contents with b.
func (f *file) setDurable(b []byte) {
	f.durableSize = len(b)
	f.lowest = min(len(b), len(f.data))
	f.before = nil
	for s := 0; s*SectorBytes < len(b); s++ {
		old := sector(b, s)
		if now := sector(f.data, s); len(now) < len(old) || !bytes.Equal(now[:len(old)], old) {
			if f.before == nil {
				f.before = map[int][]byte{}
			}
			f.before[s] = slices.Clone(old)
		}
	}
}

// sector returns the part of b that lies in sector s.
func sector(b []byte, s int) []byte {
	return b[min(s*SectorBytes, len(b)):min((s+1)*SectorBytes, len(b))]
}

// clean reports whether the file has no unsynced changes.
func (f *file) clean() bool {
	return len(f.before) == 0 && len(f.data) == f.durableSize && f.lowest == f.durableSize
}

// unsynced counts the sectors that a power cut may lose or damage.
func (f *file) unsynced() int {
	grown := (len(f.data)+SectorBytes-1)/SectorBytes - (f.durableSize+SectorBytes-1)/SectorBytes
	return len(f.before) + max(grown, 0)
}

// durable returns the bytes as of the last sync.
func (f *file) durable() []byte {
	out := make([]byte, f.durableSize)
	copy(out, f.data)
	for s, old := range f.before { // iteration order does not matter
		at := s * SectorBytes
		end := min(at+SectorBytes, len(out))
		clear(out[at:end])
		copy(out[at:end], old)
	}
	return out
}
