package job

import (
	"slices"
	"syscall"
	"time"
)

// pollInterval is the time between checks for processes that are about to exit.
const pollInterval = 100 * time.Millisecond

// process is an entry of the system's process table.
type process struct {
	pid, group int
	exited     bool // it only waits to be reaped
}

// processes selects the processes of a job: a group, and the descendants of ancestor except for guard.
type processes struct{ group, ancestor, guard int }

// list returns the job's processes, or nothing if the system does not list them.
func (ps processes) list() []process {
	return slices.DeleteFunc(descendants(ps.ancestor), func(p process) bool { return p.pid == ps.guard })
}

// signalGroup sends a signal to the process group, and reports whether it exists.
func (ps processes) signalGroup(s syscall.Signal) bool {
	return ps.group != 0 && syscall.Kill(-ps.group, s) == nil
}

// running reports whether any process is left.
func (ps processes) running() bool {
	if list := ps.list(); len(list) > 0 {
		return slices.ContainsFunc(list, func(p process) bool { return !p.exited })
	}
	return ps.signalGroup(0) // signal 0 only checks for existence
}

// kill kills all processes that this user may signal. It repeats until none is left, because they may fork meanwhile.
func (ps processes) kill() {
	ps.signalGroup(syscall.SIGKILL)
	for {
		found := false
		for _, p := range ps.list() {
			// A process whose main thread has exited may have other threads.
			signaled := syscall.Kill(p.pid, syscall.SIGKILL) == nil
			found = found || (signaled && !p.exited)
		}
		if !found {
			return
		}
		time.Sleep(pollInterval)
	}
}
