package process

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// LimitFiles sets the size beyond which the process can write no file, as if its disk were full. -1 stands for no
// limit.
func (m *Member) LimitFiles(bytes int64) error {
	limit := unix.Rlimit{Cur: uint64(bytes), Max: unix.RLIM_INFINITY}
	if err := unix.Prlimit(m.PID(), unix.RLIMIT_FSIZE, &limit, nil); err != nil {
		return fmt.Errorf("limit open files of %s: %w", m.Name, err)
	}
	return nil
}
