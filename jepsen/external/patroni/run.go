//go:build linux

package patroni

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"holdfast/jepsen/process"
)

const (
	members = 3
	// startTime limits the start of the stores, setUpTime that of three PostgreSQL, two of which
	// copy the first.
	startTime = time.Minute
	setUpTime = 3 * time.Minute
	// lookEvery is the interval at which the state of the nodes is read.
	lookEvery = time.Second
	// after is how long the run continues after the last return: the lifetime of Patroni's lock
	// plus a round.
	after = 40 * time.Second
)

// Config describes a run.
type Config struct {
	Program process.Program
	// Dir is the directory for data, settings and logs. PostgreSQL's account must reach it.
	Dir string
	// Returns is how often a member comes back. Away is how long it was down.
	Returns int
	Away    time.Duration
	// Secured makes the stores ask for certificates and passwords.
	Secured bool
	// Progress gets a line for every step.
	Progress io.Writer
}

// run is the state of one run.
type run struct {
	Config
	begin   time.Time
	stores  *process.Cluster
	nodes   []*node
	primary *node
	report  *Report
}

// Run starts everything and kills members. A change of the primary is in the report's own Err. All
// processes have ended when it returns.
func Run(ctx context.Context, cfg Config) (report *Report, err error) {
	p, err := find()
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(cfg.Dir, 0o755); err != nil { // for PostgreSQL's account
		return nil, fmt.Errorf("patroni: %w", err)
	}
	r := &run{Config: cfg, begin: time.Now()}
	starting, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	if r.stores, err = process.StartCluster(starting, cfg.Program, cfg.Dir, members); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.stores.KillAll()) }()
	defer func() { err = errors.Join(err, r.end()) }()
	urls, keys := r.stores.URLs(), (*credentials)(nil)
	if cfg.Secured {
		if urls, keys, err = r.secure(starting); err != nil {
			return nil, err
		}
	}
	for i := range members {
		n, err := place(p, cfg.Dir, fmt.Sprintf("pg%d", i+1), urls, keys)
		if err != nil {
			return nil, err
		}
		r.nodes = append(r.nodes, n)
		if err := n.Start(); err != nil {
			return nil, err
		}
	}
	if err := r.settle(ctx); err != nil {
		return nil, err
	}
	lengths, err := r.lengths()
	if err != nil {
		return nil, err
	}
	err = r.trouble(ctx)
	for i, n := range r.nodes {
		err = errors.Join(err, r.report.read(n.Name, n.LogFile, lengths[i]))
	}
	return r.report, err
}

// end ends all nodes at once: a primary that stops waits for those that follow it.
func (r *run) end() error {
	errs := make([]error, len(r.nodes))
	var wg sync.WaitGroup
	for i, n := range r.nodes {
		wg.Go(func() { errs[i] = n.end() })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// settle waits until one PostgreSQL is the primary and the others follow it.
func (r *run) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, setUpTime)
	defer cancel()
	for {
		running := 0
		var last error
		for _, n := range r.nodes {
			s, err := n.ask(ctx)
			last = errors.Join(last, err)
			if ended := n.Unexpected(); ended != nil {
				return ended
			}
			if s.State == "running" {
				running++
			}
			if s.primary() {
				r.primary, r.report = n, &Report{Primary: n.Name, now: s}
			}
		}
		if r.primary != nil && running == len(r.nodes) {
			r.progress("%s is the primary, the others follow", r.primary.Name)
			return nil
		}
		if err := pause(ctx, lookEvery); err != nil {
			return fmt.Errorf("wait for %d PostgreSQL: %d run: %w; the last output of %s:\n%s", members, running, errors.Join(err, last), r.nodes[0].Name, r.nodes[0].LogTail())
		}
	}
}

// lengths returns the length of each log, to skip what is about the start.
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

// trouble kills a member and waits. Then it starts it at the moment at which it kills another one:
// a follower, and every other time the leader. At the same moment the primary's Patroni reads the
// store.
func (r *run) trouble(ctx context.Context) error {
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
			r.progress("%v", err) // its round then comes later
		}
		gone = next
	}
	return r.watch(ctx, after)
}

// pick returns a running member that is the leader, or one that is not.
func (r *run) pick(ctx context.Context, leader bool) (*process.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	if leader {
		return r.stores.Leader(ctx)
	}
	return r.stores.Follower(ctx)
}

// watch reads the state of the primary for some time and records changes.
func (r *run) watch(ctx context.Context, long time.Duration) error {
	for end := time.Now().Add(long); time.Now().Before(end); {
		if s, err := r.primary.ask(ctx); err == nil {
			if wrong := r.report.look(s); wrong != "" {
				r.progress("%s", wrong)
			}
		}
		if err := pause(ctx, lookEvery); err != nil {
			return err
		}
	}
	return nil
}

// pause waits, unless ctx ends.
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
