package ctl

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"holdfast/node/archive/files"
)

// atomicFile is a new file that replaces an existing one only when it is complete. Until then
// it has a temporary name in the same directory. Only its owner may read it.
type atomicFile struct {
	*os.File
	name      string
	committed bool
	broken    bool // a write has failed
}

// createAtomicFile creates a file that is to be called name. If that is a link, the file is to be what it leads to.
func createAtomicFile(name string) (*atomicFile, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}
	name, err := files.Target(name)
	if err != nil {
		return nil, plainPath(err)
	}
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*.tmp") // mode 0600
	if err != nil {
		return nil, plainPath(err)
	}
	return &atomicFile{File: f, name: name}, nil
}

// Write implements io.Writer.
func (f *atomicFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.broken = f.broken || err != nil
	return n, err
}

func (f *atomicFile) failed() bool { return f.broken }

// commit syncs the file, renames it to its final name and syncs the directory.
func (f *atomicFile) commit() error {
	if err := f.Sync(); err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := files.Replace(f.File.Name(), f.name); err != nil {
		return err
	}
	f.committed = true
	dir, err := os.Open(filepath.Dir(f.name))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// discard removes the file unless it was committed.
func (f *atomicFile) discard() {
	if f.committed {
		return
	}
	// A temporary file that cannot be removed is no failure of the command.
	_ = f.Close()
	_ = os.Remove(f.File.Name())
}

// plainPath removes the path from an error of package os, because the message already has it.
func plainPath(err error) error {
	var path *fs.PathError
	if errors.As(err, &path) {
		return path.Err
	}
	return err
}
