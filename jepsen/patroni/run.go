//go:build linux

package patroni

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"holdfast/jepsen/process"
)

const (
	members = 3
	// startTimeout bounds the startup of the store. setupTimeout bounds the startup of PostgreSQL, including cloning
	// the two replicas.
	startTimeout = time.Minute
	setupTimeout = 3 * time.Minute
	pollInterval = time.Second
	// finalWait is how long the run continues after the last restart: the TTL of Patroni's lock plus loop_wait.
	finalWait = 40 * time.Second
)

// Config describes a run.
type Config struct {
	Program process.Program
	// Dir is the directory for data, configuration and logs. The postgres user must be able to access it.
	Dir string
	// Returns is the number of member restarts, and Away is the downtime before each.
	Returns int
	Away    time.Duration
	// Secured enables TLS and password authentication.
	Secured bool
	// V3 makes Patroni use the v3 API, through the JSON gateway.
	V3 bool
	// Progress receives a line for each step.
	Progress io.Writer
}

type run struct {
	Config
	begin     time.Time
	stores    *process.Cluster
	namespace *process.Namespace // in which the nodes run
	nodes     []*node
	primary   *node
	report    *Report
}

// Run starts the store and PostgreSQL, repeatedly kills and restarts members, and finally replaces the primary twice.
// It stops all processes before returning. Use [Report.Err] to check whether the primary changed because of the
// members.
func Run(ctx context.Context, cfg Config) (report *Report, err error) {
	if err := os.Chmod(cfg.Dir, 0o755); err != nil { // let the postgres user access it
		return nil, fmt.Errorf("patroni: %w", err)
	}
	r := &run{Config: cfg, begin: time.Now()}
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if r.stores, err = process.StartCluster(starting, cfg.Program, cfg.Dir, members); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.stores.KillAll()) }()
	defer func() { err = errors.Join(err, r.end()) }()
	urls := r.stores.URLs()
	keys := (*credentials)(nil)
	if cfg.Secured {
		if urls, keys, err = r.secure(starting); err != nil {
			return nil, err
		}
	}
	if err := r.start(ctx, urls, keys); err != nil {
		return nil, err
	}
	err = r.observe(func() error { return r.injectFaults(ctx) })
	report = r.report
	if err != nil || report.Err() != nil {
		return report, err
	}
	return report, r.changePrimary(ctx)
}

// start starts the nodes and waits for a primary. The caller must call end even if start fails.
func (r *run) start(ctx context.Context, stores []string, keys *credentials) error {
	p, err := find()
	if err != nil {
		return err
	}
	for i := range members {
		n, err := r.newNode(p, fmt.Sprintf("pg%d", i+1), stores, keys)
		if err != nil {
			return err
		}
		r.nodes = append(r.nodes, n)
		if err := n.Start(); err != nil {
			return err
		}
	}
	return r.settle(ctx)
}

// observe calls during, and adds what the nodes have logged in the meantime to the report.
func (r *run) observe(during func() error) error {
	lengths, err := r.lengths()
	if err != nil {
		return err
	}
	err = during()
	for i, n := range r.nodes {
		err = errors.Join(err, r.report.read(n.Name, n.LogFile, lengths[i]))
	}
	return err
}

// changePrimary requests a switchover, and then causes a failover by killing the new primary's Patroni and PostgreSQL.
func (r *run) changePrimary(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	old := r.primary
	if err := process.Command(ctx, "patronictl", old.dir, "", "-c", "patroni.yml", "switchover", "--force"); err != nil {
		return err
	}
	if err := r.settle(ctx); err != nil {
		return err
	} else if r.primary == old {
		return fmt.Errorf("%s is still the primary after a switchover", old.Name)
	}
	old = r.primary
	if err := errors.Join(old.Kill(), old.end()); err != nil {
		return err
	}
	r.progress("%s is killed", old.Name)
	r.nodes = slices.DeleteFunc(r.nodes, func(n *node) bool { return n == old })
	if err := r.settle(ctx); err != nil {
		return err
	}
	// Patroni reports the new role early, and delays its exit while it polls for the end of the promotion.
	return pause(ctx, loopWait)
}

// end stops all nodes concurrently, because a primary waits for its replicas when it shuts down.
func (r *run) end() error {
	errs := make([]error, len(r.nodes))
	var wg sync.WaitGroup
	for i, n := range r.nodes {
		wg.Go(func() { errs[i] = n.end() })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// settle waits until one node is the primary and the others are running as replicas.
func (r *run) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	for {
		running := 0
		r.primary = nil
		var last error
		for _, n := range r.nodes {
			s, err := n.status(ctx)
			last = errors.Join(last, err)
			if ended := n.Unexpected(); ended != nil {
				return ended
			}
			if s.State == "running" {
				running++
			}
			if s.primary() {
				r.primary = n
				r.report = &Report{Primary: n.Name, now: s}
			}
		}
		if r.primary != nil && running == len(r.nodes) {
			r.progress("%s is the primary, the others follow", r.primary.Name)
			return nil
		}
		if err := pause(ctx, pollInterval); err != nil {
			return fmt.Errorf("wait for %d PostgreSQL: %d run: %w; the last output of %s:\n%s",
				members, running, errors.Join(err, last), r.nodes[0].Name, r.nodes[0].LogTail())
		}
	}
}

// lengths returns the current size of each log, so that startup messages can be skipped.
func (r *run) lengths() (all []int64, err error) {
	for _, n := range r.nodes {
		info, err := os.Stat(n.LogFile)
		if err != nil {
			return nil, err
		}
		all = append(all, info.Size())
	}
	return all, nil
}

// injectFaults kills a member and, after the downtime, restarts it while killing another, alternating between a
// follower and the leader. After each restart, it makes the primary's Patroni query the store immediately.
func (r *run) injectFaults(ctx context.Context) error {
	gone, err := r.pick(ctx, false)
	if err != nil {
		return err
	}
	if err := gone.Kill(); err != nil {
		return err
	}
	r.progress("%s is killed", gone.Name)
	for n := range r.Returns {
		if err := r.watch(ctx, r.Away); err != nil {
			return err
		}
		if err := r.stores.AfterRetry(ctx); err != nil {
			return err
		}
		next, err := r.pick(ctx, n%2 == 1)
		if err != nil {
			return err
		}
		if err := errors.Join(next.Kill(), gone.Start()); err != nil {
			return err
		}
		r.progress("%s is back, %s is killed; was leader: %v", gone.Name, next.Name, n%2 == 1)
		if err := r.primary.wake(ctx); err != nil {
			r.progress("%v", err) // not fatal; Patroni runs its loop on schedule
		}
		gone = next
	}
	return r.watch(ctx, finalWait)
}

// pick returns the leader if leader is true, and a running follower otherwise.
func (r *run) pick(ctx context.Context, leader bool) (*process.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if leader {
		return r.stores.Leader(ctx)
	}
	return r.stores.Follower(ctx)
}

// watch polls the primary's status for the given duration and records any changes.
func (r *run) watch(ctx context.Context, long time.Duration) error {
	for end := time.Now().Add(long); time.Now().Before(end); {
		if s, err := r.primary.status(ctx); err == nil {
			if wrong := r.report.look(s); wrong != "" {
				r.progress("%s", wrong)
			}
		}
		if err := pause(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *run) progress(format string, args ...any) {
	fmt.Fprintf(r.Progress, "%7.1fs  %s\n", time.Since(r.begin).Seconds(), fmt.Sprintf(format, args...))
}
