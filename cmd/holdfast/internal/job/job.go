package job

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"
)

// Command describes the first process of a job.
type Command struct {
	Args, Env      []string
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// Exit describes how the first process of a job has exited.
type Exit struct {
	Status syscall.WaitStatus
	// Expired is set if the job was killed at its deadline.
	Expired bool
}

// Job is a command and the processes that it starts. A program must run only one job, and no other commands meanwhile.
type Job struct {
	// Exited receives one value, when the first process has exited.
	Exited <-chan Exit

	processes   processes
	guard       *exec.Cmd
	conn        net.Conn
	toGuard     *gob.Encoder
	hasTerminal bool // the command was put into the foreground
}

// Start starts a job, which is killed at the deadline or when this process exits, unless [Job.Close] is called first.
func Start(command Command, deadline time.Time) (*Job, error) {
	// This process can adopt the job from a killed guard only if it cannot mistake other processes for the job's. The first
	// process of a container also adopts unrelated orphans.
	adopts := os.Getpid() != 1 && len(descendants(os.Getpid())) == 0 && adoptOrphans() == nil
	foreground := shareTerminal()
	guard, conn, err := startGuard(command)
	if err != nil {
		return nil, fmt.Errorf("start the guard process: %w", err)
	}
	exited := make(chan Exit, 1)
	j := &Job{
		Exited:      exited,
		processes:   processes{ancestor: guard.Process.Pid, guard: guard.Process.Pid},
		guard:       guard,
		conn:        conn,
		toGuard:     gob.NewEncoder(conn),
		hasTerminal: foreground,
	}
	if adopts {
		j.processes.ancestor = os.Getpid()
	}

	fromGuard := gob.NewDecoder(conn)
	var response startResponse
	err = j.toGuard.Encode(startRequest{Args: command.Args, Foreground: foreground, Group: syscall.Getpgrp(), Timeout: time.Until(deadline)})
	if err == nil {
		err = fromGuard.Decode(&response)
	}
	if err != nil {
		response.Error = fmt.Sprintf("the guard process has failed: %v", err)
		j.processes.kill()
	}
	if response.Error != "" {
		j.Close()
		return nil, errors.New(response.Error)
	}
	j.processes.group = response.PID

	go func() {
		var report exitReport
		if fromGuard.Decode(&report) != nil { // the guard was killed
			j.processes.kill()
			report.Exit = Exit{Status: syscall.WaitStatus(syscall.SIGKILL)}
		}
		j.hasTerminal = j.hasTerminal || report.TookTerminal
		exited <- report.Exit
	}()
	return j, nil
}

// startGuard starts the guard, and returns it with a connection to it.
func startGuard(command Command) (*exec.Cmd, net.Conn, error) {
	path, err := executable()
	if err != nil {
		return nil, nil, err
	}
	// The guard inherits its socket under the same number. ExtraFiles would replace a descriptor that is meant for the command.
	sockets, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("create a socket: %w", err)
	}
	defer syscall.Close(sockets[1])
	conn, err := connect(sockets[0])
	if err != nil {
		return nil, nil, err
	}
	guard := &exec.Cmd{
		Path: path, Args: []string{guardName, strconv.Itoa(sockets[1])}, Env: command.Env,
		Stdin: command.Stdin, Stdout: command.Stdout, Stderr: command.Stderr,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	if err := guard.Start(); err != nil {
		return nil, nil, errors.Join(err, conn.Close())
	}
	return guard, conn, nil
}

// connect replaces a socket's descriptor with a connection that child processes do not inherit.
func connect(socket int) (net.Conn, error) {
	file := os.NewFile(uintptr(socket), "socket")
	defer file.Close()
	return net.FileConn(file)
}

// SetDeadline changes the time at which the job is killed. It blocks if the guard is suspended for long, and must not be called
// concurrently with itself.
func (j *Job) SetDeadline(deadline time.Time) {
	_ = j.toGuard.Encode(time.Until(deadline)) // if the guard is gone, Exited reports that
}

// Signal sends a signal to the command's process group, as a terminal does.
func (j *Job) Signal(s syscall.Signal) { j.processes.signalGroup(s) }

// TerminateDetached sends SIGTERM to the processes that [Job.Signal] does not reach.
func (j *Job) TerminateDetached() {
	for _, p := range j.processes.list() {
		if p.group != j.processes.group {
			_ = syscall.Kill(p.pid, syscall.SIGTERM) // it may have exited
		}
	}
}

// KillAfter waits for all processes of the job to exit, and kills them when the timeout expires or ctx is done.
func (j *Job) KillAfter(ctx context.Context, timeout time.Duration) {
	end := time.Now().Add(timeout)
	for time.Now().Before(end) && ctx.Err() == nil && j.processes.running() {
		time.Sleep(min(pollInterval, time.Until(end)))
	}
	j.processes.kill()
}

// Close stops guarding the job, whose remaining processes keep running. It must follow the value of Exited.
func (j *Job) Close() {
	// The guard must be gone before its connection closes, or it would kill the job.
	_ = j.guard.Process.Kill() // it may have been killed already
	_ = j.guard.Wait()         // reports the signal
	_ = j.conn.Close()
	if j.hasTerminal {
		reclaimTerminal()
	}
}
