//go:build unix

package node

import "golang.org/x/sys/unix"

// freeBytes returns how much this user may still write to the disk of a directory.
func freeBytes(dir string) (free int64, known bool) {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return 0, false
	}
	return int64(fs.Bavail) * int64(fs.Bsize), true
}
