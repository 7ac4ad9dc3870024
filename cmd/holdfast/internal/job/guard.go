package job

import (
	"encoding/gob"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"
)

// guardName is the guard's first argument. Its command line mentions neither the program nor the command, so that a pkill of
// either spares the guard.
const guardName = "lock-guard"

// startRequest is the first message to the guard. Each later message is a time.Duration, which replaces Timeout.
type startRequest struct {
	Args       []string
	Foreground bool // the command takes over the terminal on standard input
	Group      int  // the sender's process group
	Timeout    time.Duration
}

// startResponse is the guard's first message. If it has no error, an exitReport follows.
type startResponse struct {
	PID   int
	Error string
}

// exitReport is the guard's last message.
type exitReport struct {
	Exit         Exit
	TookTerminal bool // the command was put into the foreground after its start
}

// Any executable that can start a job must also be able to guard it, including a test. Initialization runs on the main thread,
// which Linux requires for the signal that a child receives when its parent dies.
func init() {
	if len(os.Args) != 2 || os.Args[0] != guardName {
		return
	}
	if err := guard(os.Args[1]); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", guardName, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// guard runs a job for the process at the other end of a socket, and kills the job before it returns.
func guard(descriptor string) error {
	socket, err := strconv.Atoi(descriptor)
	if err != nil {
		return fmt.Errorf("parse the descriptor: %w", err)
	}
	conn, err := connect(socket)
	if err != nil {
		return err
	}
	requests, responses := gob.NewDecoder(conn), gob.NewEncoder(conn)
	var request startRequest
	if err := requests.Decode(&request); err != nil {
		return fmt.Errorf("read the command: %w", err)
	}
	forwardSignals(os.Getppid())
	pid, err := startCommand(request)
	if err != nil {
		return responses.Encode(startResponse{Error: err.Error()})
	}

	job := processes{group: pid, ancestor: os.Getpid()}
	defer job.kill()
	_ = responses.Encode(startResponse{PID: pid}) // if the connection is closed, the next read fails too
	var expired atomic.Bool
	var report exitReport
	go reap(func(child int, status syscall.WaitStatus) {
		switch {
		case child != pid:
		case !status.Stopped():
			report.Exit = Exit{Status: status, Expired: expired.Load()}
			_ = responses.Encode(report) // likewise
		case status.StopSignal() == syscall.SIGTTIN || status.StopSignal() == syscall.SIGTTOU:
			// The command needs the terminal after all, for example to prompt for a password in a pipeline.
			if lendTerminal(request.Group, pid) {
				report.TookTerminal = true
				job.signalGroup(syscall.SIGCONT)
			}
		}
	})
	if awaitExpiry(conn, requests, request.Timeout) {
		expired.Store(true)
		job.kill()
		_ = conn.SetReadDeadline(time.Time{})
		for requests.Decode(new(time.Duration)) == nil { // keep running, so that the exit is reported
		}
	}
	return nil
}

// startCommand starts the first process of the job in its own group, and returns its ID.
func startCommand(request startRequest) (pid int, _ error) {
	if request.Timeout <= 0 {
		return 0, errors.New("the deadline for the command has passed")
	}
	_ = adoptOrphans() // if the system does not support this, the job is still its process group
	command := exec.Command(request.Args[0], request.Args[1:]...)
	command.Stdin, command.Stdout, command.Stderr = os.Stdin, os.Stdout, os.Stderr
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Foreground: request.Foreground, Ctty: syscall.Stdin}
	killWithParent(command.SysProcAttr)
	if err := command.Start(); err != nil {
		return 0, err
	}
	return command.Process.Pid, nil
}

// awaitExpiry returns true when a timeout expires before the next one arrives, and false when the connection closes.
func awaitExpiry(conn net.Conn, requests *gob.Decoder, timeout time.Duration) bool {
	for {
		err := conn.SetReadDeadline(time.Now().Add(timeout))
		if err == nil {
			err = requests.Decode(&timeout)
		}
		if err != nil {
			return errors.Is(err, os.ErrDeadlineExceeded)
		}
	}
}

// reap calls changed for each child that exits or is stopped, including adopted ones, until there are none left.
func reap(changed func(pid int, status syscall.WaitStatus)) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, syscall.WUNTRACED, nil)
		if err == nil {
			changed(pid, status)
		} else if !errors.Is(err, syscall.EINTR) {
			return
		}
	}
}

// forwardSignals forwards termination signals to the parent, so that a command can still signal it through $PPID.
func forwardSignals(parent int) {
	signals := NotifyTermination()
	go func() {
		for s := range signals {
			if os.Getppid() == parent {
				_ = syscall.Kill(parent, s.(syscall.Signal)) // it may have just exited
			}
		}
	}()
}

// NotifyTermination returns a channel that receives the signals that ask the process to exit.
func NotifyTermination() chan os.Signal {
	signals := make(chan os.Signal, 1)
	for _, s := range []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		if !signal.Ignored(s) { // keep ignoring signals that are already ignored, as under nohup
			signal.Notify(signals, s)
		}
	}
	return signals
}
