package process

import (
	"errors"
	"fmt"
	"os"
)

// CheckExecutable returns an error unless the node's process is running the file at path.
func (m *Node) CheckExecutable(path string) error {
	running, runningErr := os.Stat(fmt.Sprintf("/proc/%d/exe", m.PID()))
	wanted, wantedErr := os.Stat(path)
	if err := errors.Join(runningErr, wantedErr); err != nil {
		return fmt.Errorf("check the executable of %s: %w", m.Name, err)
	}
	if !os.SameFile(running, wanted) {
		return fmt.Errorf("%s is not running %s", m.Name, path)
	}
	return nil
}
