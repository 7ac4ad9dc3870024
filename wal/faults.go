//go:build faults && unix

package wal

import (
	"os"

	tidwall "github.com/tidwall/wal"

	"holdfast/wal/durable"
	"holdfast/wal/faults"
)

// init installs the disk fault injector if the environment contains a plan.
func init() {
	inject := faults.FromEnvironment()
	if inject == nil {
		return
	}
	durable.Do = inject.Do
	open := openAppender
	openAppender = func(dir string, o *tidwall.Options) (appender, error) {
		a, err := open(dir, o)
		return &injectedAppender{appender: a, dir: dir, inject: inject}, err
	}
}

// injectedAppender passes tidwall/wal's writes to the injector.
type injectedAppender struct {
	appender
	dir    string
	inject *faults.Injector
}

// lastSegmentPath returns the path of the last segment file.
func (a *injectedAppender) lastSegmentPath() (string, error) {
	firsts, err := listSegments(a.dir)
	if err != nil || len(firsts) == 0 {
		return a.dir, err
	}
	return segmentPath(a.dir, firsts[len(firsts)-1]), nil
}

// WriteBatch writes a batch through the injector. If the batch fills the last segment, tidwall/wal creates the next
// one, so the injector also gets the means to detect and undo that.
func (a *injectedAppender) WriteBatch(b *tidwall.Batch) error {
	pathBefore, err := a.lastSegmentPath()
	if err != nil {
		return err
	}
	pathAfter := pathBefore
	write := func() error { return a.appender.WriteBatch(b) }
	filled := func() (_ bool, err error) {
		pathAfter, err = a.lastSegmentPath()
		return pathAfter != pathBefore, err
	}
	undo := func() error { return os.Remove(pathAfter) }
	return a.inject.Append(pathBefore, write, filled, undo)
}
