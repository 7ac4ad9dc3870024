package disk

import "github.com/tetratelabs/wazero/experimental/sys"

// Op identifies the file system operation that is reported to Hooks.
type Op uint8

// File system operations.
const (
	OpOpen Op = iota + 1
	OpStat
	OpMkdir
	OpRename
	OpRemove
	OpChmod
	OpUtimens
	OpRead
	OpWrite
	OpSeek
	OpReaddir
	OpTruncate
	OpSync
	OpReadlink
	OpSymlink
)

// Hooks connects a disk to the simulator.
type Hooks interface {
	// Before is called at the start of an operation, before the disk is modified. For a rename, path is the old and new
	// paths separated by a NUL byte. Before may sleep in virtual time, call Disk.PowerCut, or never return if the
	// process is killed. It returns the fault to inject, if any.
	Before(op Op, path string) Fault
	// After is called with the arguments and results of an operation. data holds the bytes read or written or, for a
	// listing or a stat, an encoding of the result.
	After(op Op, path string, a, b int64, data []byte, errno sys.Errno)
	// Now returns the time to use for file timestamps, in Unix nanoseconds.
	Now() int64
}

// Fault describes how an operation fails. The zero value lets it succeed.
type Fault struct {
	// Errno is the error returned to the process, usually EIO. Zero means success.
	Errno sys.Errno
	// Chance determines how much of a failing operation takes effect: a prefix of a write's sectors, or a subset of a
	// sync's sectors or directory entries. If Chance is nil, the operation has no effect.
	Chance Chance
	// Misread, if not nil, selects a bit that is flipped in the result of a successful read. The file does not change.
	Misread Chance
}

// Chance is the random source for one fault. It returns the nth uniformly distributed value, starting at 0, and must be
// a pure function of n.
type Chance func(n uint64) uint64

// randomSource draws successive values from a Chance.
type randomSource struct {
	chance Chance
	n      uint64
}

func (d *randomSource) draw() uint64 {
	d.n++
	return d.chance(d.n - 1)
}

// below returns a number in [0, n).
func (d *randomSource) below(n int) int { return int(d.draw() % uint64(n)) }

func (d *randomSource) coin() bool { return d.draw()&1 == 1 }

// quarters returns true with probability q/4.
func (d *randomSource) quarters(q int) bool { return d.below(4) < q }

type quiet struct{}

func (quiet) Before(Op, string) Fault                           { return Fault{} }
func (quiet) After(Op, string, int64, int64, []byte, sys.Errno) {}
func (quiet) Now() int64                                        { return 0 }

var opNames = map[Op]string{
	OpOpen:     "open",
	OpStat:     "stat",
	OpMkdir:    "mkdir",
	OpRename:   "rename",
	OpRemove:   "remove",
	OpChmod:    "chmod",
	OpUtimens:  "utimens",
	OpRead:     "read",
	OpWrite:    "write",
	OpSeek:     "seek",
	OpReaddir:  "readdir",
	OpTruncate: "truncate",
	OpSync:     "sync",
	OpReadlink: "readlink",
	OpSymlink:  "symlink",
}

// String returns the name of the operation, such as "write".
func (op Op) String() string { return opNames[op] }
