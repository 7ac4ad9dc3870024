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

// declare implements the "node" verb.
func (s *state) declare(names []string) error {
	if s.subnet == "" {
		// A reserved port is unique among all running tests, so a subnet that is derived from it is unique too.
		url, err := process.FreeURL()
		s.ts.Check(err)
		port := netip.MustParseAddrPort(process.Addr(url)).Port()
		s.subnet = fmt.Sprintf("127.%d.%d", port>>8, port&0xff)
	}
	for _, name := range names {
		if s.nodes[name] != nil {
			continue
		}
		host := fmt.Sprintf("%s.%d", s.subnet, len(s.nodes)+1)
		s.nodes[name] = process.NewAt(process.Program{}, s.ts.MkAbs("."), name, host)
		s.ts.Setenv(name, host)
	}
	return nil
}

// node returns the named node, and aborts the script if it has not been declared.
func (s *state) node(name string) *process.Node {
	n := s.nodes[name]
	if n == nil {
		s.ts.Fatalf("unknown node %q", name)
	}
	return n
}

// eachNode calls f for each named node, and stops at the first error.
func (s *state) eachNode(names []string, f func(context.Context, *process.Node) error) error {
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
	return s.eachNode(names, func(_ context.Context, n *process.Node) error {
		if n.Running() {
			return fmt.Errorf("%s is already running", n.Name)
		}
		if len(args) > 0 {
			n.Formation = nil
			n.Env, n.Extra = cutAt(args, func(arg string) bool { return strings.HasPrefix(arg, "-") })
		}
		n.Program = s.agent()
		return n.Start()
	})
}

// agent returns the program that $AGENT selects.
func (s *state) agent() process.Program {
	return process.Holdfast(s.lookPath(cmp.Or(s.ts.Getenv("AGENT"), "holdfast")))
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
	var c process.Cluster
	for _, name := range names {
		n := s.node(name)
		n.Program = s.agent()
		n.Env = nil
		n.Extra = nil
		c.Members = append(c.Members, n)
	}
	s.ts.Setenv("CLUSTER", c.InitialCluster())
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	return c.Form(ctx)
}

func (s *state) ready(names []string) error {
	return s.eachNode(names, func(ctx context.Context, n *process.Node) error { return n.WaitReady(ctx) })
}

func (s *state) terminate(names []string) error {
	if len(names) == 0 { // the built-in "kill" cannot send SIGTERM
		for _, command := range s.ts.BackgroundCmds() {
			s.ts.Check(command.Process.Signal(syscall.SIGTERM))
		}
	}
	return s.eachNode(names, func(_ context.Context, n *process.Node) error { return n.Stop() })
}

func (s *state) crash(names []string) error {
	return s.eachNode(names, func(_ context.Context, n *process.Node) error { return n.Kill() })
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
	return s.eachNode(args[1:], func(ctx context.Context, n *process.Node) error {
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
