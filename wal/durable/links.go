package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// maxLinks is the maximum number of symbolic links to follow, as in Linux.
const maxLinks = 40

// ResolveLinks is like [filepath.EvalSymlinks], but the final file need not exist. Use it before replacing a file that
// a user has specified, so that the target of a symbolic link is replaced and not the link.
func ResolveLinks(name string) (string, error) {
	for range maxLinks {
		target, err := filepath.EvalSymlinks(name)
		if !errors.Is(err, fs.ErrNotExist) {
			return target, err
		}
		// name is either missing or a link to something missing. Follow such a link by one step.
		next, err := os.Readlink(name)
		if err != nil {
			return name, nil // not a link, and the file does not exist yet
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
