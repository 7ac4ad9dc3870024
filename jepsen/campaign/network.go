//go:build linux

package campaign

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"

	"holdfast/jepsen/process"
)

// namespace is an anonymous network namespace. The kernel removes it when this file is closed and its last process has
// exited. The nil namespace is the runner's own.
type namespace struct{ file *os.File }

// onOwnThread calls f on a thread that is discarded afterward, so that f may change the thread's namespace.
func onOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

func newNamespace() (*namespace, error) {
	ns := &namespace{}
	return ns, onOwnThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("create a network namespace: %w", err)
		}
		ns.file, err = os.Open("/proc/thread-self/ns/net")
		return err
	})
}

func (ns *namespace) path() string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), ns.file.Fd()) }

// command returns a command line that runs args in the namespace. nsenter does not fork, so signals reach the program.
func (ns *namespace) command(args ...string) []string {
	if ns == nil {
		return args
	}
	return append([]string{"nsenter", "--net=" + ns.path()}, args...)
}

// run runs a program in the namespace with the given standard input.
func (ns *namespace) run(ctx context.Context, input string, args ...string) error {
	args = ns.command(args...)
	return process.Command(ctx, args[0], "", input, args[1:]...)
}

// dial connects from the namespace. For a literal IP address, the socket is created on the calling thread.
func (ns *namespace) dial(ctx context.Context, addr string) (conn net.Conn, err error) {
	err = onOwnThread(func() (err error) {
		if ns != nil {
			if err := unix.Setns(int(ns.file.Fd()), unix.CLONE_NEWNET); err != nil {
				return fmt.Errorf("enter the network namespace: %w", err)
			}
		}
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
		return err
	})
	return conn, err
}

// network connects the nodes through a bridge in the hub namespace, from which clients also connect.
type network struct {
	hub        *namespace // nil on loopback
	namespaces []*namespace
}

// isolate creates the hub. If it fails, nodes use loopback ports.
func (w *network) isolate(ctx context.Context) error {
	hub, err := newNamespace()
	if err != nil {
		return err
	}
	w.namespaces = append(w.namespaces, hub)
	if err := hub.run(ctx, "link add br0 type bridge\naddr add 10.0.0.254/24 dev br0\nlink set br0 up", "ip", "-batch", "-"); err != nil {
		return err
	}
	if err := hub.run(ctx, "add table ip probe", "nft", "-f", "-"); err != nil {
		return err
	}
	w.hub = hub
	return nil
}

// attach assigns a node its namespace and addresses.
func (w *network) attach(ctx context.Context, n *node) (err error) {
	if w.hub == nil {
		n.host = "127.0.0.1"
		for _, addr := range []*string{&n.clientAddr, &n.peerAddr, &n.opsAddr} {
			url, err := process.FreeURL()
			if err != nil {
				return err
			}
			*addr = strings.TrimPrefix(url, "http://")
		}
		return nil
	}
	n.host = fmt.Sprint("10.0.0.", len(w.namespaces))
	n.clientAddr, n.peerAddr, n.opsAddr = n.host+":2379", n.host+":2380", n.host+":4200"
	if n.namespace, err = newNamespace(); err != nil {
		return err
	}
	w.namespaces = append(w.namespaces, n.namespace)
	link := fmt.Sprintf("link add name %[1]s type veth peer name eth0 netns %[2]s\nlink set dev %[1]s master br0 up", "to-"+n.name, n.namespace.path())
	if err := w.hub.run(ctx, link, "ip", "-batch", "-"); err != nil {
		return err
	}
	return n.namespace.run(ctx, "addr add "+n.host+"/24 dev eth0\nlink set eth0 up\nlink set lo up", "ip", "-batch", "-")
}

func (w *network) close() (err error) {
	for _, ns := range w.namespaces {
		err = errors.Join(err, ns.file.Close())
	}
	return err
}
