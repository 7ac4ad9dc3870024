package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// CheckDataDir runs the startup checks on a data directory without modifying it. inUse reports whether a running node
// has locked the directory, which is not an error.
func CheckDataDir(dir string) (inUse bool, err error) {
	if err := checkEntries(dir); err != nil {
		return false, err
	}
	if _, _, err := loadIdentity(dir); err != nil {
		return false, err
	}
	existing := filepath.Clean(dir)
	for {
		_, err := os.Stat(existing)
		if !errors.Is(err, fs.ErrNotExist) || existing == filepath.Dir(existing) {
			break
		}
		existing = filepath.Dir(existing)
	}
	if err := checkWritable(existing); err != nil {
		return false, fmt.Errorf("data directory: %s: %w; set --data-dir to a directory that is writable by this user",
			existing, err)
	}
	return isLocked(dir), nil
}
