//go:build unix

package node

import "golang.org/x/sys/unix"

// freeBytes returns the disk space available to this user on the file system that contains dir.
func freeBytes(dir string) (free int64, known bool) {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return 0, false
	}
	return int64(fs.Bavail) * int64(fs.Bsize), true
}
