package script

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"holdfast/jepsen/process"
)

// node is an agent with its own loopback address.
type node struct {
	*process.Node
	host string
	args []string // arguments of the last start
}

// declare implements the "node" verb.
func (s *state) declare(names []string) error {
	if s.subnet == "" {
		// A reserved port is unique among all running tests, so a subnet that is derived from it is unique too.
		url, err := process.FreeURL()
		s.ts.Check(err)
		port := netip.MustParseAddrPort(strings.TrimPrefix(url, "http://")).Port()
		s.subnet = fmt.Sprintf("127.%d.%d", port>>8, port&0xff)
	}
	for _, name := range names {
		if s.nodes[name] != nil {
			continue
		}
		host := fmt.Sprintf("%s.%d", s.subnet, len(s.nodes)+1)
		s.nodes[name] = &node{host: host, Node: &process.Node{
			Name: name, DataDir: s.ts.MkAbs(name + ".data"), LogFile: s.ts.MkAbs(name + ".log"),
			ClientURL: "http://" + host + ":2379", PeerURL: "http://" + host + ":2380", OpsURL: "http://" + host + ":4200",
		}}
		s.ts.Setenv(name, host)
	}
	return nil
}

// node returns the named node, and aborts the script if it has not been declared.
func (s *state) node(name string) *node {
	n := s.nodes[name]
	if n == nil {
		s.ts.Fatalf("unknown node %q", name)
	}
	return n
}

// eachNode calls f for each named node, and stops at the first error.
func (s *state) eachNode(names []string, f func(context.Context, *node) error) error {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	for _, name := range names {
		if err := f(ctx, s.node(name)); err != nil {
			return err
		}
	}
	return nil
}

func (s *state) start(args []string) error {
	names, args := cutAt(args, func(arg string) bool { return strings.ContainsAny(arg, "-=") })
	s.ts.Check(s.declare(names))
	program := process.Holdfast(s.lookPath(cmp.Or(s.ts.Getenv("AGENT"), "holdfast")))
	return s.eachNode(names, func(_ context.Context, n *node) error {
		if n.Running() {
			return fmt.Errorf("%s is already running", n.Name)
		}
		if len(args) > 0 {
			n.args = args
		}
		n.Node = n.With(program)
		n.Env, n.Extra = cutAt(n.args, func(arg string) bool { return strings.HasPrefix(arg, "-") })
		return n.Start()
	})
}

// cutAt splits args before the first argument that satisfies f.
func cutAt(args []string, f func(string) bool) (before, after []string) {
	if i := slices.IndexFunc(args, f); i >= 0 {
		return args[:i:i], args[i:]
	}
	return args, nil
}

// lookPath finds a program in the script's PATH, unless its name is absolute.
func (s *state) lookPath(name string) string {
	for _, dir := range filepath.SplitList(s.ts.Getenv("PATH")) {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil && !filepath.IsAbs(name) {
			return filepath.Join(dir, name)
		}
	}
	return name
}

func (s *state) cluster(names []string) error {
	s.ts.Check(s.declare(names))
	var members []string
	for _, name := range names {
		members = append(members, name+"="+s.node(name).PeerURL)
	}
	list := strings.Join(members, ",")
	s.ts.Setenv("CLUSTER", list)
	if err := s.start(slices.Concat(names, []string{"--initial-cluster", list})); err != nil {
		return err
	}
	return s.ready(names)
}

func (s *state) ready(names []string) error {
	return s.eachNode(names, func(ctx context.Context, n *node) error { return n.WaitReady(ctx) })
}

func (s *state) terminate(names []string) error {
	if len(names) == 0 { // the built-in "kill" cannot send SIGTERM
		for _, command := range s.ts.BackgroundCmds() {
			s.ts.Check(command.Process.Signal(syscall.SIGTERM))
		}
	}
	return s.eachNode(names, func(_ context.Context, n *node) error { return n.Stop() })
}

func (s *state) crash(names []string) error {
	return s.eachNode(names, func(_ context.Context, n *node) error { return n.Kill() })
}

func (s *state) interrupt(args []string) error {
	pid := s.node(args[0]).PID()
	if pid == 0 {
		s.ts.Fatalf("%s is not running", args[0])
	}
	p, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	return p.Signal(os.Interrupt)
}

func (s *state) exited(args []string) error {
	want := s.number(args[0])
	return s.eachNode(args[1:], func(ctx context.Context, n *node) error {
		code, signal, err := n.Wait(ctx)
		if err == nil && code != want {
			err = fmt.Errorf("%s exited with code %d (signal %d), want %d; its last output:\n%s",
				n.Name, code, signal, want, n.LogTail())
		}
		return err
	})
}

func (s *state) on(args []string) error {
	return s.call(append([]string{"holdfast", "--endpoints", s.node(args[0]).ClientURL}, args[1:]...))
}
