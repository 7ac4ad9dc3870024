//go:build !linux

package ctl

import (
	"os/exec"
	"syscall"
)

// setProcessGroup is a no-op on this platform, so signals do not reach the command's child processes.
func setProcessGroup(*exec.Cmd) (restore func()) { return func() {} }

// signalCommand sends a signal to a command, and reports whether it is still running.
func signalCommand(child *exec.Cmd, s syscall.Signal) bool { return child.Process.Signal(s) == nil }
