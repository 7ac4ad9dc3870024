//go:build linux

package hostile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/jepsen/process"
)

const (
	// settleTime is the time allowed for the daemon to release resources after an attack.
	settleTime = 5 * time.Second
	// warmupTime lets the well-behaved client fill pools and caches before the first sample.
	warmupTime   = time.Second
	startTimeout = time.Minute
	// largeCaseFiles is an open file limit that slightly exceeds the number of connections in the largest case.
	largeCaseFiles = 18_000
)

// Config configures [Run].
type Config struct {
	Program process.Program
	// Dir is an existing directory for data and logs.
	Dir   string
	Cases []Case
	// Parallel is the number of cases that may run concurrently. It must be at least 1.
	Parallel int
	// Progress receives a line for each case.
	Progress io.Writer
}

// Run runs the cases and returns a result for each. The returned error joins the errors of all results.
func Run(ctx context.Context, config Config) (results []Result, err error) {
	if slices.ContainsFunc(config.Cases, func(c Case) bool { return c.count >= 1000 }) {
		if err := raiseFileLimit(largeCaseFiles); err != nil {
			return nil, err
		}
	}
	results = make([]Result, len(config.Cases))
	var mu sync.Mutex
	for _, exclusive := range []bool{true, false} {
		var group errgroup.Group
		group.SetLimit(config.Parallel)
		if exclusive {
			group.SetLimit(1)
		}
		for i, c := range config.Cases {
			results[i].Case = c
			if c.exclusive != exclusive || ctx.Err() != nil {
				continue
			}
			group.Go(func() error {
				r := &results[i]
				verdict := "ok"
				r.Err = r.run(ctx, config)
				mu.Lock()
				defer mu.Unlock()
				if r.Err != nil {
					err = errors.Join(err, fmt.Errorf("%s: %w", c.Name, r.Err))
					verdict = "FAILED"
				}
				fmt.Fprintf(config.Progress, "%s: %s\n", c.Name, verdict)
				return nil
			})
		}
		_ = group.Wait() // errors are collected in err
	}
	return results, errors.Join(err, ctx.Err())
}

// raiseFileLimit raises the open file limit for this process and its children.
func raiseFileLimit(files uint64) error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil || limit.Cur >= files {
		return err
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{
		Cur: files,
		Max: max(limit.Max, files),
	}); err != nil {
		return fmt.Errorf("raise the limit on open files to %d: %w; check ulimit -Hn", files, err)
	}
	return nil
}

func (r *Result) run(ctx context.Context, config Config) error {
	return r.withDaemon(ctx, config, func(s *harness) error { return r.measure(ctx, s, settleTime) })
}

// withDaemon starts the cluster of a case, calls f, and checks that the cluster stops cleanly.
func (c Case) withDaemon(ctx context.Context, config Config, f func(*harness) error) error {
	dir, err := os.MkdirTemp(config.Dir, strings.ReplaceAll(c.Name, " ", "-")+"-")
	if err != nil {
		return err
	}
	program := config.Program
	if c.openFiles > 0 {
		program.Lead = slices.Concat([]string{
			"-c",
			fmt.Sprintf(`ulimit -n %d && exec "$0" "$@"`, c.openFiles),
			program.Path,
		}, program.Lead)
		program.Path = "/bin/sh"
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	cluster, err := process.StartCluster(ctx, program, dir, 1+c.followers, c.flags...)
	if err != nil {
		return err
	}
	m := cluster.Members[0]
	s := &harness{
		count:   c.count,
		pid:     m.PID(),
		logFile: m.LogFile,
		client:  hostPort(m.ClientURL),
		peer:    hostPort(m.PeerURL),
		ops:     hostPort(m.OpsURL),
	}
	for _, url := range cluster.URLs() {
		s.members = append(s.members, hostPort(url))
	}
	err = f(s)
	s.closeAll()
	err = errors.Join(err, cluster.StopAll())
	for _, m := range cluster.Members {
		log, readErr := os.ReadFile(m.LogFile)
		if strings.Contains(string(log), "panic") {
			err = errors.Join(err, fmt.Errorf("%s panicked: %s", m.Name, m.LogTail()))
		}
		err = errors.Join(err, readErr, m.Unexpected(), os.RemoveAll(m.DataDir))
	}
	return err
}

// measure attacks a running daemon and checks the result.
func (r *Result) measure(ctx context.Context, s *harness, settle time.Duration) error {
	if r.prepare != nil {
		if err := r.prepare(ctx, s); err != nil {
			return fmt.Errorf("prepare: %w", err)
		}
		s.closeAll()
		process.Sleep(ctx, settle)
	}
	ops, err := dial(nil, s.ops)
	if err != nil {
		return err
	}
	defer ops.Close()
	m := meter{conn: ops, pid: s.pid}
	stopBystander := background(ctx, func(ctx context.Context) error { r.bystander.run(ctx, s.client); return nil })
	defer stopBystander()
	process.Sleep(ctx, warmupTime)
	if r.before, err = m.sample(); err != nil {
		return err
	}
	logBytes := s.logBytes()
	stopMeter := background(ctx, func(ctx context.Context) (err error) { r.peak, err = m.peak(ctx); return err })
	if err := errors.Join(r.attack(ctx, s), stopMeter()); err != nil {
		return err
	}
	s.closeAll()
	process.Sleep(ctx, settle)
	r.responses = s.responses
	r.logBytes = s.logBytes() - logBytes
	r.after, err = m.sample()
	if err := errors.Join(err, stopBystander()); err != nil {
		return err
	}
	return r.check()
}

// background runs f in a goroutine. stop cancels f's context and waits for its result.
func background(ctx context.Context, f func(context.Context) error) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var group errgroup.Group
	group.Go(func() error { return f(ctx) })
	return func() error {
		cancel()
		return group.Wait()
	}
}
