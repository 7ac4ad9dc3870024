//go:build wasip1

package syscall

import "runtime"

// Constants of Linux.
const (
	LOCK_SH, LOCK_EX, LOCK_NB, LOCK_UN = 1, 2, 4, 8

	F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW = 36, 37, 38
)

// A machine has one process, but its open files can still compete for a lock. Without Dup, each has one descriptor.
type fileLock struct {
	fd        int
	inode     uint64
	exclusive bool
	next      *fileLock
}

// fileLocks needs no mutex, because there is one thread, and nothing yields between a check and a change.
var fileLocks *fileLock

// lockRetryNanos is the interval at which a blocked Flock checks the lock.
const lockRetryNanos = 1e6

// Flock locks or unlocks an open file.
func Flock(fd, how int) error {
	var st Stat_t
	if err := Fstat(fd, &st); err != nil {
		return err
	}
	mode := how &^ LOCK_NB
	if mode != LOCK_SH && mode != LOCK_EX && mode != LOCK_UN {
		return EINVAL
	}
	lock := &fileLock{fd: fd, inode: st.Ino, exclusive: mode == LOCK_EX}
	unlockFile(fd) // as on Linux, a conversion gives up the old lock even if it fails
	if mode == LOCK_UN {
		return nil
	}
	for lock.conflicts() {
		if how&LOCK_NB != 0 {
			return EWOULDBLOCK
		}
		runtime.Sleep(lockRetryNanos)
	}
	lock.next, fileLocks = fileLocks, lock
	return nil
}

func (l *fileLock) conflicts() bool {
	for other := fileLocks; other != nil; other = other.next {
		if other.inode == l.inode && other.fd != l.fd && (other.exclusive || l.exclusive) {
			return true
		}
	}
	return false
}

// unlockFile is also called by Close.
func unlockFile(fd int) {
	for link := &fileLocks; *link != nil; {
		if (*link).fd == fd {
			*link = (*link).next
		} else {
			link = &(*link).next
		}
	}
}

// Flock_t describes a lock on a range of a file.
type Flock_t struct {
	Type, Whence int16
	Start, Len   int64
	Pid          int32
}

// FcntlFlock implements the locks that belong to a process, and therefore never conflict. Like Linux before 3.15, it
// rejects the F_OFD commands, which makes programs fall back to Flock.
func FcntlFlock(fd uintptr, cmd int, lock *Flock_t) error {
	switch err := Fstat(int(fd), new(Stat_t)); {
	case err != nil:
		return err
	case cmd != F_GETLK && cmd != F_SETLK && cmd != F_SETLKW, lock.Type < F_RDLCK || lock.Type > F_UNLCK:
		return EINVAL
	case cmd == F_GETLK:
		lock.Type = F_UNLCK
	}
	return nil
}
