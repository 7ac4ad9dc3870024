package wal

import (
	"testing"

	tidwall "github.com/tidwall/wal"

	"holdfast/wal/durable"
)

// SetDisk replaces the disk for the duration of a test. disk executes every operation of all logs
// and stores that changes files: those of durable.Do, and "append" for an append to the last segment of
// a log. It may be called concurrently. Tests that run whole members on faulty disks use it.
func SetDisk(t testing.TB, disk func(op, path string, do func() error) error) {
	oldOp, oldOpen := durable.Do, openAppender
	durable.Do = disk
	openAppender = func(dir string, o *tidwall.Options) (appender, error) {
		a, err := oldOpen(dir, o)
		return &diskAppender{appender: a, dir: dir, disk: disk}, err
	}
	t.Cleanup(func() {
		durable.Do = oldOp
		openAppender = oldOpen
	})
}

type diskAppender struct {
	appender
	dir  string
	disk func(op, path string, do func() error) error
}

func (a *diskAppender) WriteBatch(b *tidwall.Batch) error {
	path, err := LastSegment(a.dir)
	if err != nil {
		return err
	}
	return a.disk("append", path, func() error { return a.appender.WriteBatch(b) })
}

// LastSegment returns the path of the last segment file of the log in dir.
func LastSegment(dir string) (string, error) {
	firsts, err := listSegments(dir)
	if err != nil {
		return "", err
	}
	return segmentPath(dir, firsts[len(firsts)-1]), nil
}
