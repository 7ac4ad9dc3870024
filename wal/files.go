package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	dirMode   fs.FileMode = 0o700
	fileMode  fs.FileMode = 0o600
	tmpSuffix             = ".tmp"
)

// diskOp runs each operation of this package that changes a file or directory or makes it durable.
// It gets the operation's name and path. Tests and the build with injected faults (faults.go)
// replace it, to record, count, stop and fail operations. Operations of tidwall/wal do not go
// through it.
var diskOp = func(op, path string, do func() error) error { return do() }

// syncDir makes the creations, removals and renames in a directory durable.
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("open directory for sync: %w", err)
	}
	err = diskOp("syncdir", dir, d.Sync)
	if cerr := d.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return fmt.Errorf("sync directory %s: %w", dir, err)
	}
	return nil
}

// mkdirDurable creates dir and its missing parents, and syncs the parent of each. It syncs the
// parent of dir even if dir exists: the process that created dir may have been killed before the
// sync.
func mkdirDurable(dir string) error {
	missing := []string{dir}
	for p := filepath.Dir(dir); ; p = filepath.Dir(p) {
		if _, err := os.Stat(p); err == nil || p == filepath.Dir(p) {
			break
		} else if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("create directory %s: %w", dir, err)
		}
		missing = append(missing, p)
	}
	for i := len(missing) - 1; i >= 0; i-- {
		if err := mkdir(missing[i]); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("create directory: %w", err)
		}
		if err := syncDir(filepath.Dir(missing[i])); err != nil {
			return err
		}
	}
	return nil
}

// replaceFile atomically replaces the content of a file. After a power cut at any point the file
// has either the old content or all of the new one. It writes and syncs a temporary file, renames
// it to path, and syncs the directory.
func replaceFile(path string, data []byte) error {
	tmp := path + tmpSuffix
	if err := writeSynced(tmp, data); err != nil {
		return err
	}
	if err := rename(tmp, path); err != nil {
		return fmt.Errorf("replace file: %w", err)
	}
	return syncDir(filepath.Dir(path))
}

func writeSynced(path string, data []byte) error {
	f, err := create(path, os.O_TRUNC)
	if err != nil {
		return fmt.Errorf("create file: %w", err)
	}
	_, err = diskWriter{f}.Write(data)
	if err == nil {
		err = syncFile(f)
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return fmt.Errorf("write file: %w", err)
	}
	return nil
}

// removeTmp removes a temporary file that an interrupted replaceFile has left, and reports whether
// there was one. The removal need not be durable, because the next start would repeat it.
func removeTmp(path string) (found bool, err error) {
	err = remove(path + tmpSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("remove temporary file: %w", err)
	}
	return err == nil, nil
}

// readBounded reads a whole file, but returns an error if it is larger than limit.
func readBounded(path string, limit int64) ([]byte, error) {
	fi, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if fi.Size() > limit {
		return nil, &Fault{File: path, Cause: fmt.Sprintf("file size %d exceeds the limit of %d bytes", fi.Size(), limit)}
	}
	return os.ReadFile(path)
}

// The functions below call the system through diskOp.

func create(path string, flag int) (f *os.File, err error) {
	err = diskOp("create", path, func() (err error) {
		f, err = os.OpenFile(path, os.O_CREATE|os.O_WRONLY|flag, fileMode)
		return err
	})
	return f, err
}

func mkdir(path string) error {
	return diskOp("mkdir", path, func() error { return os.Mkdir(path, dirMode) })
}

func syncFile(f *os.File) error { return diskOp("sync", f.Name(), f.Sync) }

// diskWriter writes a file sequentially, through diskOp.
type diskWriter struct{ f *os.File }

func (a diskWriter) Write(b []byte) (n int, err error) {
	err = diskOp("write", a.f.Name(), func() (err error) {
		n, err = a.f.Write(b)
		return err
	})
	return n, err
}

func writeAt(f *os.File, b []byte, off int64) error {
	return diskOp("write", f.Name(), func() error {
		_, err := f.WriteAt(b, off)
		return err
	})
}

func truncate(f *os.File, size int64) error {
	return diskOp("truncate", f.Name(), func() error { return f.Truncate(size) })
}

func rename(from, to string) error {
	return diskOp("rename", to, func() error { return os.Rename(from, to) })
}

func remove(path string) error {
	return diskOp("remove", path, func() error { return os.Remove(path) })
}

func removeAll(path string) error {
	return diskOp("remove", path, func() error { return os.RemoveAll(path) })
}
