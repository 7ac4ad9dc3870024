package disk

import "github.com/tetratelabs/wazero/experimental/sys"

// Op is the type of an operation in Hooks.
type Op uint8

// The types of operations.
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
)

// Hooks connects a disk to the simulator.
type Hooks interface {
	// Before is called when the process starts an operation on a path (for a rename: the old path,
	// a zero byte, the new path). It may take some virtual time (a slow disk), cut the power
	// (Disk.PowerCut), or not return at all (a killed process). The operation changes the disk only
	// after it has returned. Its result can make the operation fail.
	Before(op Op, path string) Fault
	// After is called with the arguments and results of the operation: the path and the numbers of
	// the call, the bytes read or written, and the error. For a listing or a stat the bytes are the
	// path or the names, and everything else that the process gets.
	After(op Op, path string, a, b int64, data []byte, errno sys.Errno)
	// Now returns the wall time for the times of files, in nanoseconds since 1970.
	Now() int64
}

// Fault describes how an operation fails. The zero value lets it succeed.
type Fault struct {
	// Errno is the error for the process, usually EIO; 0: none.
	Errno sys.Errno
	// Chance decides, if there is an Errno, which part of the operation is done although it fails:
	// some of the first sectors of a write, or some of the sectors or names of a sync. Other
	// operations do nothing, and so do all if it is nil.
	Chance Chance
}

// Chance is the source of random numbers for one fault: 64 evenly distributed bits for each n,
// counted from 0. It must depend on n only.
type Chance func(n uint64) uint64

// dice returns the numbers of a Chance one after the other.
type dice struct {
	chance Chance
	n      uint64
}

func (d *dice) draw() uint64 {
	d.n++
	return d.chance(d.n - 1)
}

// below returns a number in [0, n).
func (d *dice) below(n int) int { return int(d.draw() % uint64(n)) }

func (d *dice) coin() bool { return d.draw()&1 == 1 }

// quarters returns true in q of four cases.
func (d *dice) quarters(q int) bool { return d.below(4) < q }

type quiet struct{}

func (quiet) Before(Op, string) Fault                           { return Fault{} }
func (quiet) After(Op, string, int64, int64, []byte, sys.Errno) {}
func (quiet) Now() int64                                        { return 0 }

var opNames = map[Op]string{
	OpOpen: "open", OpStat: "stat", OpMkdir: "mkdir", OpRename: "rename", OpRemove: "remove", OpChmod: "chmod", OpUtimens: "utimens",
	OpRead: "read", OpWrite: "write", OpSeek: "seek", OpReaddir: "readdir", OpTruncate: "truncate", OpSync: "sync", OpReadlink: "readlink",
}

// String returns the name of the operation, such as "write".
func (op Op) String() string { return opNames[op] }
