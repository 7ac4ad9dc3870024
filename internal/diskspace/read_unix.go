//go:build unix

package diskspace

import (
	"io/fs"

	"golang.org/x/sys/unix"
)

// Read describes the file system that contains path.
func Read(path string) (Space, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(path, &stat); err != nil {
		return Space{}, &fs.PathError{Op: "statfs", Path: path, Err: err}
	}
	return spaceOf(&stat), nil
}

func spaceOf(stat *unix.Statfs_t) Space {
	return Space{Size: uint64(stat.Blocks) * blockBytes(stat), Free: uint64(stat.Bavail) * blockBytes(stat)}
}
