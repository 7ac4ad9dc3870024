//go:build unix

package process

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// reserve locks a port until this process exits, so that the user's other processes, such as concurrent tests, do not
// take it while its member is down.
func reserve(port int) (ours bool, err error) {
	// The directory outlives the process, and only the user who created it can write to it.
	dir := filepath.Join(os.TempDir(), "holdfast-ports-"+strconv.Itoa(os.Geteuid()))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return false, err
	}
	f, err := os.OpenFile(filepath.Join(dir, strconv.Itoa(port)), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return false, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close() // another process holds the lock
		return false, nil
	}
	reserved = append(reserved, f)
	return true, nil
}

// reserved keeps the lock files open, because closing them would release the reservations.
var reserved []*os.File
