//go:build !linux

package ctl

import (
	"os/exec"
	"syscall"
)

// isolate does nothing, so signals do not reach the programs that the command starts.
func isolate(*exec.Cmd) (restore func()) { return func() {} }

// signalCommand sends a signal to a command, and reports whether it is still running.
func signalCommand(child *exec.Cmd, s syscall.Signal) bool { return child.Process.Signal(s) == nil }
