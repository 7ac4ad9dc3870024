package job

import (
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// shareTerminal prepares this process to run a command in another process group. It reports whether that group should start in the
// foreground of the terminal on standard input.
func shareTerminal() (foreground bool) {
	signal.Ignore(syscall.SIGTSTP) // suspending only one of the processes would miss the deadline or block the terminal
	// These signals stop the shell's whole job if one of its programs uses the terminal from the background.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGTTIN, syscall.SIGTTOU)
	output, err := os.Stdout.Stat()
	piped := err == nil && output.Mode()&os.ModeNamedPipe != 0 // the next program, such as a pager, may need the terminal
	return !piped && isForeground(unix.Stdin, unix.Getpgrp())
}

func isForeground(terminal, group int) bool {
	current, err := unix.IoctlGetInt(terminal, unix.TIOCGPGRP)
	return err == nil && current == group
}

// lendTerminal moves the controlling terminal from one process group to another, if the first is in the foreground.
func lendTerminal(from, to int) (moved bool) {
	return withTerminal(func(terminal int) bool {
		return isForeground(terminal, from) && unix.IoctlSetPointerInt(terminal, unix.TIOCSPGRP, to) == nil
	})
}

// reclaimTerminal puts this process back into the foreground, unless the terminal is gone.
func reclaimTerminal() {
	withTerminal(func(terminal int) bool {
		return unix.IoctlSetPointerInt(terminal, unix.TIOCSPGRP, unix.Getpgrp()) == nil
	})
}

// withTerminal calls change with the controlling terminal, or else with standard input, and returns its result.
func withTerminal(change func(terminal int) bool) bool {
	signal.Ignore(syscall.SIGTTOU) // this process is in the background
	terminal, err := os.Open("/dev/tty")
	if err != nil {
		return change(unix.Stdin)
	}
	defer terminal.Close()
	return change(int(terminal.Fd()))
}
