package process

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Namespace is an anonymous network namespace. The kernel removes it once it is closed, or this process exits, and no
// process is running in it. A nil *Namespace refers to the current namespace.
type Namespace struct{ file *os.File }

// onOwnThread calls f on a thread that is discarded afterward, so that f may change the thread's namespace.
func onOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

// NewNamespace creates an empty network namespace. It requires root privileges.
func NewNamespace() (*Namespace, error) {
	ns := &Namespace{}
	return ns, onOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("create a network namespace: %w", err)
		}
		ns.file, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
}

// Close releases the namespace.
func (ns *Namespace) Close() error { return ns.file.Close() }

// Path returns a path by which other programs can refer to the namespace.
func (ns *Namespace) Path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.file.Fd()) }

// Command returns a command line that runs args in the namespace. nsenter does not fork, so signals reach the program.
func (ns *Namespace) Command(args ...string) []string {
	if ns == nil {
		return args
	}
	return append([]string{"nsenter", "--net=" + ns.Path()}, args...)
}

// Run runs a program in the namespace with the given standard input.
func (ns *Namespace) Run(ctx context.Context, input string, args ...string) error {
	args = ns.Command(args...)
	return Command(ctx, args[0], "", input, args[1:]...)
}

// Dial opens a TCP connection from within the namespace. addr must contain a literal IP address, so that the socket is
// created on the thread that entered the namespace.
func (ns *Namespace) Dial(ctx context.Context, addr string) (conn net.Conn, err error) {
	err = ns.enter(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
		return err
	})
	return conn, err
}

// HTTPTransport returns a transport that connects with [Namespace.Dial].
func (ns *Namespace) HTTPTransport() *http.Transport {
	return &http.Transport{
		DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return ns.Dial(ctx, addr) },
		ForceAttemptHTTP2: true,
	}
}

// ListenUDP opens a UDP socket in the namespace. addr must contain a literal IP address.
func (ns *Namespace) ListenUDP(addr string) (conn net.PacketConn, err error) {
	err = ns.enter(func() (err error) {
		conn, err = net.ListenPacket("udp", addr)
		return err
	})
	return conn, err
}

// enter calls f on a thread in the namespace.
func (ns *Namespace) enter(f func() error) error {
	return onOwnThread(func() error {
		if ns != nil {
			if err := unix.Setns(int(ns.file.Fd()), unix.CLONE_NEWNET); err != nil {
				return fmt.Errorf("enter the network namespace: %w", err)
			}
		}
		return f()
	})
}
