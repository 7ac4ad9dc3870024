package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// TempSuffix is appended to a path to name its incomplete replacement.
const TempSuffix = ".tmp"

// ErrMounted is returned by Commit and ReplaceFile if the target is a mount point, such as a file mounted into a
// container.
var ErrMounted = errors.New("the file is a mount point and cannot be replaced; mount its parent directory instead")

// Do runs one operation that changes or syncs path. op is its name, such as "write" or "rename". Only tests and builds
// with fault injection replace Do, and only while no operation is running.
var Do = func(op, path string, do func() error) error { return do() }

// ReplaceFile atomically creates or replaces the file at path. After an error or a power failure, the file has either
// its old contents or all of data. A power failure may also leave path+TempSuffix behind.
func ReplaceFile(path string, data []byte) error {
	f, err := Create(path+TempSuffix, os.O_TRUNC)
	if err != nil {
		return err
	}

	_, err = Writer{File: f}.Write(data)
	if err != nil {
		err = errors.Join(err, f.Close())
	} else {
		err = Commit(f, path)
	}
	if err != nil {
		_ = Remove(f.Name()) // best effort: it may already have been renamed
	}
	return err
}

// Commit syncs and closes the temporary file f, renames it to path, and syncs the directory. f must be in the same
// directory as path. It is closed even if Commit fails.
func Commit(f *os.File, path string) error {
	if err := errors.Join(Sync(f), f.Close()); err != nil {
		return err
	}
	err := Rename(f.Name(), path)
	if errors.Is(err, syscall.EBUSY) {
		// rename(2) fails with EBUSY if the target is a mount point.
		return ErrMounted
	}
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteFile creates or truncates a file, writes data and syncs it. It is not atomic, and does not sync the directory.
func WriteFile(path string, data []byte) error {
	f, err := Create(path, os.O_TRUNC)
	if err != nil {
		return err
	}
	_, err = Writer{File: f}.Write(data)
	if err == nil {
		err = Sync(f)
	}
	return errors.Join(err, f.Close())
}

// MkdirAll creates a directory and its missing parents, and syncs the parent of each.
//
// It syncs the parent even if dir exists, because the process that created dir may have been killed before the sync.
// That sync is skipped if the parent is not readable, since another user must then have created dir.
func MkdirAll(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := os.Stat(dir); err == nil {
		err := SyncDir(parent)
		if errors.Is(err, fs.ErrPermission) {
			return nil
		}
		return err
	}

	_, err := os.Stat(parent)
	isRoot := parent == dir
	if !isRoot && errors.Is(err, fs.ErrNotExist) {
		if err := MkdirAll(parent); err != nil {
			return err
		}
	}

	if err := Mkdir(dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return SyncDir(parent)
}

// SyncDir makes the creations, removals and renames in a directory durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err == nil {
		err = errors.Join(Do("syncdir", dir, d.Sync), d.Close())
	}
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	return nil
}

// Create opens a file with os.O_CREATE and flag. It is write-only unless flag includes os.O_RDWR.
func Create(path string, flag int) (f *os.File, err error) {
	if flag&os.O_RDWR == 0 {
		flag |= os.O_WRONLY
	}
	err = Do("create", path, func() (err error) {
		f, err = os.OpenFile(path, os.O_CREATE|flag, 0o600)
		return err
	})
	return f, err
}

// Writer writes to a file through [Do].
type Writer struct{ File *os.File }

// Write implements [io.Writer].
func (w Writer) Write(b []byte) (n int, err error) {
	err = Do("write", w.File.Name(), func() (err error) {
		n, err = w.File.Write(b)
		return err
	})
	return n, err
}

// WriteAt calls [os.File.WriteAt] through [Do].
func WriteAt(f *os.File, b []byte, offset int64) error {
	return Do("write", f.Name(), func() error {
		_, err := f.WriteAt(b, offset)
		return err
	})
}

// Sync calls [os.File.Sync] through [Do].
func Sync(f *os.File) error { return Do("sync", f.Name(), f.Sync) }

// Truncate calls [os.File.Truncate] through [Do].
func Truncate(f *os.File, size int64) error {
	return Do("truncate", f.Name(), func() error { return f.Truncate(size) })
}

// Mkdir calls [os.Mkdir] through [Do], with mode 0700.
func Mkdir(path string) error {
	return Do("mkdir", path, func() error { return os.Mkdir(path, 0o700) })
}

// Rename calls [os.Rename] through [Do].
func Rename(from, to string) error {
	return Do("rename", to, func() error { return os.Rename(from, to) })
}

// Remove calls [os.Remove] through [Do].
func Remove(path string) error { return Do("remove", path, func() error { return os.Remove(path) }) }

// RemoveAll calls [os.RemoveAll] through [Do].
func RemoveAll(path string) error {
	return Do("remove", path, func() error { return os.RemoveAll(path) })
}
