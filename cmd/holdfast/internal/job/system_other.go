//go:build !linux

package job

import (
	"errors"
	"os"
	"syscall"
)

// On these systems, a job is only its process group.

func executable() (string, error)         { return os.Executable() }
func adoptOrphans() error                 { return errors.ErrUnsupported }
func killWithParent(*syscall.SysProcAttr) {}
func descendants(int) []process           { return nil }
