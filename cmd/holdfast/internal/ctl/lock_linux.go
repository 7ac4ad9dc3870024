package ctl

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// setProcessGroup configures child to run in its own process group and to be killed if this process dies. If this
// process is in the foreground of the terminal on standard input, the child's group becomes the foreground group until
// restore is called.
func setProcessGroup(child *exec.Cmd) (restore func()) {
	child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	signal.Ignore(syscall.SIGTSTP) // suspending only one of the processes would lose the lock or block the terminal
	// These signals stop the whole job if one of its programs uses the terminal from the background.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTTIN, syscall.SIGTTOU)
	terminal := int(os.Stdin.Fd())
	output, err := os.Stdout.Stat()
	piped := err == nil && output.Mode()&os.ModeNamedPipe != 0 // the next program, such as a pager, may need the terminal
	group, err := unix.IoctlGetInt(terminal, unix.TIOCGPGRP)
	inForeground := err == nil && group == unix.Getpgrp()
	if !inForeground || piped {
		return func() {}
	}
	child.SysProcAttr.Foreground = true
	child.SysProcAttr.Ctty = terminal
	return func() {
		signal.Ignore(syscall.SIGTTOU)
		_ = unix.IoctlSetPointerInt(terminal, unix.TIOCSPGRP, unix.Getpgrp()) // fails if the terminal is gone
	}
}

// signalCommand sends a signal to the process group of a command, and reports whether the group still exists.
func signalCommand(child *exec.Cmd, s syscall.Signal) bool {
	return syscall.Kill(-child.Process.Pid, s) == nil
}
