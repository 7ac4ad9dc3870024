//go:build unix

package replica

import "golang.org/x/sys/unix"

// readFileSystem describes the file system that contains dir.
func readFileSystem(dir string) (_ fileSystem, known bool) {
	var stat unix.Stat_t
	var fs unix.Statfs_t
	if unix.Stat(dir, &stat) != nil || unix.Statfs(dir, &fs) != nil || fs.Blocks == 0 {
		return fileSystem{}, false
	}
	return fileSystem{device: uint64(stat.Dev), size: int64(fs.Blocks) * int64(fs.Bsize), free: int64(fs.Bavail) * int64(fs.Bsize)}, true
}
