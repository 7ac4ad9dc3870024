//go:build unix

package replica

import (
	"holdfast/internal/diskspace"

	"golang.org/x/sys/unix"
)

// readFileSystem describes the file system that contains dir.
func readFileSystem(dir string) (_ fileSystem, known bool) {
	var stat unix.Stat_t
	space, err := diskspace.Read(dir)
	if err != nil || space.Size == 0 || unix.Stat(dir, &stat) != nil {
		return fileSystem{}, false
	}
	return fileSystem{device: uint64(stat.Dev), size: int64(space.Size), free: int64(space.Free)}, true
}
