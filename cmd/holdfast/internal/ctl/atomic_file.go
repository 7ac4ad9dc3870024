package ctl

import (
	"errors"
	"os"
	"path/filepath"

	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/wal/durable"
)

// atomicFile is written under a temporary name in the target directory, and replaces the target only on commit. It is
// readable only by its owner.
type atomicFile struct {
	*os.File
	name   string
	broken bool // a write has failed
}

// createAtomicFile creates a file that replaces name on commit. If name is a symbolic link, the link's target is
// replaced.
func createAtomicFile(name string) (*atomicFile, error) {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}
	name, err := durable.ResolveLinks(name)
	if err != nil {
		return nil, snapshotfile.StripPath(err)
	}
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*.tmp") // mode 0600
	if err != nil {
		return nil, snapshotfile.StripPath(err)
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

// discard removes the temporary file. It is a no-op after commit.
func (f *atomicFile) discard() {
	// Cleanup is best effort and does not fail the command.
	_ = f.Close()
	_ = os.Remove(f.File.Name())
}
