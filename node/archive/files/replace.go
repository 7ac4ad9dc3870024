package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// ErrMounted says that a file cannot be replaced, because it is mounted itself.
var ErrMounted = errors.New("the file is a mount point and cannot be replaced; mount its parent directory instead")

// maxLinks is how many links Target follows.
const maxLinks = 40

// Target returns the file that a name leads to through links. The file need not exist.
func Target(name string) (string, error) {
	for range maxLinks {
		target, err := filepath.EvalSymlinks(name)
		if !errors.Is(err, fs.ErrNotExist) {
			return target, err
		}
		next, err := os.Readlink(name)
		if err != nil {
			return name, nil // no link, and no file yet
		}
		if !filepath.IsAbs(next) {
			dir, err := filepath.EvalSymlinks(filepath.Dir(name))
			if err != nil {
				return "", err
			}
			next = filepath.Join(dir, next)
		}
		name = next
	}
	return "", syscall.ELOOP
}

// Replace renames a file to target, which Target has returned.
func Replace(temporary, target string) error { return explain(os.Rename(temporary, target)) }

func explain(err error) error {
	if errors.Is(err, syscall.EBUSY) {
		return ErrMounted
	}
	return err
}
