package agent

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// auditLog is the file of --audit-log. It can be opened again while lines are written.
type auditLog struct {
	path string
	mu   sync.Mutex
	file *os.File // nil without an audit log
}

// openAuditLog opens the file at path. It may be "" for none, and "-" for the standard output.
func openAuditLog(path string) (*auditLog, error) {
	a := &auditLog{path: path}
	if path == "-" {
		a.file = os.Stdout
		return a, nil
	}
	return a, a.reopen()
}

// writer returns what the server writes to, nil without an audit log.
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

// reopen opens the file at the path anew, so that the one before can be renamed. If that fails, further lines go to the one
// before.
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
	before := a.file
	if a.file = file; before != nil {
		return before.Close()
	}
	return nil
}
