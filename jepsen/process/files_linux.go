package process

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// LimitFiles limits the size of the files that the process can write, to simulate a full disk. A value of -1 removes
// the limit.
func (m *Node) LimitFiles(bytes int64) error {
	limit := unix.Rlimit{Cur: uint64(bytes), Max: unix.RLIM_INFINITY}
	if err := unix.Prlimit(m.PID(), unix.RLIMIT_FSIZE, &limit, nil); err != nil {
		return fmt.Errorf("limit the file size of %s: %w", m.Name, err)
	}
	return nil
}
