package daemoncmd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/internal/logs"
	"holdfast/node"
)

// auditSpareFactor is the disk space beyond the log's reserve that denied requests leave free, as a multiple of the
// audit log's size. Unauthenticated clients can add such lines, and must not take the space that the other lines, backups and
// a growing store need.
const auditSpareFactor = 3

// auditLog is the file specified by --audit-log. It can be reopened concurrently with writes, even if they are blocked.
type auditLog struct {
	path  string
	file  atomic.Pointer[os.File] // nil if audit logging is disabled
	queue *logs.Queue
	node  atomic.Pointer[node.Node] // nil until the node has been created
}

// openAuditLog opens the file at path. An empty path disables audit logging, and "-" selects standard output.
func openAuditLog(path string) (*auditLog, error) {
	a := &auditLog{path: path}
	a.queue = logs.NewQueue(a, func(dropped int) []byte {
		return fmt.Appendf(nil, "{\"time\":%q,\"missing\":%d}\n", time.Now().Format(time.RFC3339Nano), dropped)
	})
	if path == "-" {
		a.file.Store(os.Stdout)
		return a, nil
	}
	return a, a.reopen()
}

// writer returns the destination for audit records, or nil if audit logging is disabled.
func (a *auditLog) writer() io.Writer {
	if a.path == "" {
		return nil
	}
	return a.queue
}

// Write implements io.Writer for the queue.
func (a *auditLog) Write(line []byte) (int, error) {
	if err := a.checkDiskSpace(line); err != nil {
		return 0, err
	}
	for {
		file := a.file.Load()
		n, err := file.Write(line)
		wasReopened := errors.Is(err, os.ErrClosed) && file != a.file.Load()
		if !wasReopened {
			return n, err
		}
	}
}

// checkDiskSpace returns an error if the file must not grow by this line, because it shares a file system with the
// member's log.
func (a *auditLog) checkDiskSpace(line []byte) error {
	n := a.node.Load()
	if n == nil || n.Member() == nil || a.path == "-" {
		return nil
	}
	info, err := a.file.Load().Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil
	}
	needed := int64(len(line))
	if !bytes.Contains(line, []byte(`"allowed":true`)) { // JSON escapes the quotes in a client's text
		needed += auditSpareFactor * info.Size()
	}
	if err := n.Member().Disk().Check(filepath.Dir(a.path), needed); err != nil {
		return fmt.Errorf("dropping lines until the file is rotated, because it has used its share of the disk: %w", err)
	}
	return nil
}

// reopen reopens the file to support log rotation. If it fails, the previous file remains in use.
func (a *auditLog) reopen() error {
	if a.path == "" || a.path == "-" {
		return nil
	}
	flags := os.O_APPEND | os.O_CREATE | os.O_WRONLY
	if a.file.Load() != nil {
		flags |= syscall.O_NONBLOCK // a running node must not wait for the reader of a named pipe
	}
	file, err := os.OpenFile(a.path, flags, 0o600)
	if err != nil {
		return fmt.Errorf("agent: --audit-log: %w; specify a writable file", err)
	}
	if previous := a.file.Swap(file); previous != nil {
		return previous.Close()
	}
	return nil
}
