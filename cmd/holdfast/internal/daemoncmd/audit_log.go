package daemoncmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/internal/logs"
)

// auditLog is the file specified by --audit-log. It can be reopened concurrently with writes, even if they are blocked.
type auditLog struct {
	path  string
	file  atomic.Pointer[os.File] // nil if audit logging is disabled
	queue *logs.Queue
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
	for {
		file := a.file.Load()
		n, err := file.Write(line)
		wasReopened := errors.Is(err, os.ErrClosed) && file != a.file.Load()
		if !wasReopened {
			return n, err
		}
	}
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
