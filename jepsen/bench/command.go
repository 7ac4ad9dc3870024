package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

// A commandCase is a command line that prints all keys with a prefix. holdfast and etcdctl print the same number of lines.
type commandCase struct {
	name        string
	args        []string
	linesPerKey int  // 0 if the command prints JSON, which has one line
	isWatch     bool // the command runs until it is killed
	limit       Threshold
}

// commandLists compares the holdfast command with etcdctl, each with its own store. The CPU time includes the member's.
func commandLists(cases []commandCase) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		var wall, cpu []*Row
		for _, c := range cases {
			wall = append(wall, r.row(c.name, "ms", c.limit))
			cpu = append(cpu, r.row(c.name, "CPU ms", c.limit))
		}
		stores, err := r.startAll(ctx, 1)
		if err != nil {
			return err
		}
		l := r.load()
		l.Keys = r.Sizes.CommandKeys
		dir := randomDir()
		err = alternate(stores, 1, func(s *store, _ int) error {
			return (&generator{Target: s.target(s.Members...), dir: dir}).fill(ctx, l)
		})
		if err != nil {
			return err
		}
		for i, c := range cases {
			err := alternate(stores, r.Sizes.Repeats, func(s *store, _ int) error {
				var commandCPU time.Duration
				start := time.Now()
				memberCPU, err := s.cpuDuring(func() (err error) {
					commandCPU, err = c.run(ctx, s, dir, l.Keys)
					return err
				})
				if err == nil {
					wall[i].add(s.side, milliseconds(time.Since(start)))
					cpu[i].add(s.side, milliseconds(commandCPU+memberCPU))
				}
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
		}
		return nil
	}
}

// commandOf returns the command-line client of a store. For bin/etcd37, that is bin/etcdctl37.
func commandOf(p process.Program) string {
	if isHoldfast(p) {
		return p.Path
	}
	dir, name := filepath.Split(p.Path)
	return dir + strings.Replace(name, "etcd", "etcdctl", 1)
}

// run runs the command for a prefix with the given number of keys, checks that it prints them, and returns its CPU time.
func (c commandCase) run(ctx context.Context, s *store, prefix string, keys int) (time.Duration, error) {
	args := slices.Concat(c.args, []string{"--prefix", prefix, "--endpoints", s.Members[0].ClientURL, "--command-timeout", "1m"})
	switch {
	case c.linesPerKey > 0:
	case isHoldfast(s.Program):
		args = append(args, "--json")
	default:
		args = append(args, "--write-out", "json")
	}
	ctx, kill := context.WithTimeout(ctx, recoveryTimeout)
	defer kill()
	out := &lineCounter{missing: max(c.linesPerKey*keys, 1), done: func() {}}
	if c.isWatch {
		out.done = kill
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, commandOf(s.Program), args...)
	cmd.Stdout = out
	cmd.Stderr = &stderr
	if err := cmd.Run(); out.missing != 0 || (err != nil && !c.isWatch) {
		return 0, errors.Join(fmt.Errorf("%s failed with %d lines missing: %s", cmd.Path, out.missing, &stderr), err)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// A lineCounter discards output, and calls done once no line is missing.
type lineCounter struct {
	missing int
	done    func()
}

// Write implements io.Writer.
func (c *lineCounter) Write(text []byte) (int, error) {
	if c.missing -= bytes.Count(text, []byte("\n")); c.missing <= 0 {
		c.done()
	}
	return len(text), nil
}
