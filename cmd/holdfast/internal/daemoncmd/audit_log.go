package daemoncmd

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// auditLog is the file specified by --audit-log. It can be reopened concurrently with writes.
type auditLog struct {
	path string
	mu   sync.Mutex
	file *os.File // nil if audit logging is disabled
}

// openAuditLog opens the file at path. An empty path disables audit logging, and "-" selects standard output.
func openAuditLog(path string) (*auditLog, error) {
	a := &auditLog{path: path}
	if path == "-" {
		a.file = os.Stdout
		return a, nil
	}
	return a, a.reopen()
}

// writer returns the destination for audit records, or nil if audit logging is disabled.
func (a *auditLog) writer() io.Writer {
	if a.path == "" {
		return nil
	}
	return a
}

// Write implements io.Writer.
func (a *auditLog) Write(line []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.file.Write(line)
}

// reopen reopens the file to support log rotation. If it fails, the previous file remains in use.
func (a *auditLog) reopen() error {
	if a.path == "" || a.path == "-" {
		return nil
	}
	file, err := os.OpenFile(a.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("agent: --audit-log: %w; specify a writable file", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	previous := a.file
	a.file = file
	if previous != nil {
		return previous.Close()
	}
	return nil
}
