package process

import (
	"os/exec"
	"runtime"
	"sync"
	"syscall"
)

// starter returns the work queue of the thread that starts all child processes. Linux sends Pdeathsig when the thread
// that started the child exits, so that thread must live as long as the process.
var starter = sync.OnceValue(func() chan<- func() {
	work := make(chan func())
	go serveStarts(work)
	return work
})

// serveStarts runs each function on a single locked thread. It never returns.
func serveStarts(work <-chan func()) {
	runtime.LockOSThread()
	for f := range work {
		f()
	}
}

// startBound starts cmd so that it is killed when this process exits, even after SIGKILL or a test timeout.
func startBound(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	result := make(chan error)
	starter() <- func() { result <- cmd.Start() }
	return <-result
}
