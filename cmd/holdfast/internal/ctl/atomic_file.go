package ctl

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"holdfast/wal/durable"
)

// atomicFile is a new file that replaces an existing one only when it is complete. Until then
// it has a temporary name in the same directory. Only its owner may read it.
type atomicFile struct {
	*os.File
	name   string
	broken bool // a write has failed
}

// createAtomicFile creates a file that is to be called name. If that is a link, the file is to be what it leads to.
func createAtomicFile(name string) (*atomicFile, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}
	name, err := durable.ResolveLinks(name)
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

func (f *atomicFile) commit() error { return durable.Commit(f.File, f.name) }

// discard removes the temporary file. After a commit it has no effect.
func (f *atomicFile) discard() {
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
