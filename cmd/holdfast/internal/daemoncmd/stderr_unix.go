//go:build unix

package daemoncmd

import (
	"os/signal"
	"syscall"
)

// allowBackgroundOutput keeps a terminal with "stty tostop" from suspending a background process that writes to it.
func allowBackgroundOutput() { signal.Ignore(syscall.SIGTTOU) }
