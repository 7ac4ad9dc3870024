//go:build wasip1

package syscall

import (
	"runtime"
	"unsafe"
)

// Constants of Linux.
const (
	EWOULDBLOCK = EAGAIN
	O_DSYNC     = O_SYNC
	O_NONBLOCK  = 0o4000 // has no effect on a file

	FALLOC_FL_KEEP_SIZE = 1

	FADV_NORMAL, FADV_RANDOM, FADV_SEQUENTIAL, FADV_WILLNEED, FADV_DONTNEED = 0, 1, 2, 3, 4

	SYNC_FILE_RANGE_WAIT_BEFORE, SYNC_FILE_RANGE_WRITE, SYNC_FILE_RANGE_WAIT_AFTER = 1, 2, 4

	SYS_MADVISE, SYS_READAHEAD = 28, 187

	SOL_SOCKET, SO_REUSEADDR, SO_KEEPALIVE, SO_REUSEPORT = 1, 2, 9, 15
)

// simSyscall implements Syscall and its variants.
func simSyscall(trap, a1, a2, a3 uintptr) Errno {
	var err error = ENOSYS
	switch trap {
	case SYS_MADVISE:
		err = Madvise(unsafe.Slice(*(**byte)(unsafe.Pointer(&a1)), a2), int(a3))
	case SYS_READAHEAD:
		err = Fadvise(int(a1), int64(a2), int64(a3), FADV_WILLNEED)
	}
	errno, _ := err.(Errno)
	return errno
}

// simSetsockopt accepts the options that change nothing: a port is free when it is closed, and keep-alives are always on.
func simSetsockopt(level, option int) error {
	if level == SOL_SOCKET && (option == SO_REUSEADDR || option == SO_KEEPALIVE) {
		return nil
	}
	return limitError("socket options other than SO_REUSEADDR and SO_KEEPALIVE")
}

//go:wasmimport sim sync_micros
func syncMicros() int32

// WaitForDisk sleeps for the duration of the next Fsync, which then takes no time. Otherwise Fsync would block the only
// thread, and a server with a slow disk would not respond at all.
func WaitForDisk() {
	for hung := true; hung; {
		micros := int64(syncMicros())
		hung = micros < 0
		runtime.Sleep(max(micros, -micros) * 1000)
	}
}

// Fdatasync is the same as Fsync, because timestamps are always durable.
func Fdatasync(fd int) error {
	WaitForDisk()
	return Fsync(fd)
}

// Fallocate extends a file. The disk has no holes, so nothing else needs space.
func Fallocate(fd int, mode uint32, off, length int64) error {
	var st Stat_t
	switch err := Fstat(fd, &st); {
	case err != nil:
		return err
	case off < 0 || length <= 0:
		return EINVAL
	case mode != 0:
		return EOPNOTSUPP
	case off+length > int64(st.Size):
		return Ftruncate(fd, off+length)
	}
	return nil
}

// Fadvise ignores the advice.
func Fadvise(fd int, _, _ int64, _ int) error { return Fstat(fd, new(Stat_t)) }

// SyncFileRange does nothing. On Linux, it does not make data durable either.
func SyncFileRange(fd int, _, _ int64, _ int) error { return Fstat(fd, new(Stat_t)) }

// Statfs_t describes the disk.
type Statfs_t struct {
	Type, Bsize, Frsize   int64
	Blocks, Bfree, Bavail uint64
}

//go:wasmimport sim disk_bytes
func diskBytes(free int32) int32

// Statfs describes the disk.
func Statfs(path string, buf *Statfs_t) error { return statfs(Stat(path, new(Stat_t)), buf) }

// Fstatfs describes the disk.
func Fstatfs(fd int, buf *Statfs_t) error { return statfs(Fstat(fd, new(Stat_t)), buf) }

func statfs(err error, buf *Statfs_t) error {
	if err == nil {
		free := uint64(diskBytes(1) / pageBytes)
		*buf = Statfs_t{Bsize: pageBytes, Frsize: pageBytes, Blocks: uint64(diskBytes(0) / pageBytes), Bfree: free, Bavail: free}
	}
	return err
}

// Major returns the major number of a device.
func Major(dev uint64) uint32 { return uint32(dev >> 8) }

// Minor returns the minor number of a device.
func Minor(dev uint64) uint32 { return uint32(dev & 0xff) }
