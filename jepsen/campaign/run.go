//go:build linux

package campaign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/process"
	"holdfast/jepsen/suite"

	"golang.org/x/sync/errgroup"
)

// HistoryFile is the name of the history in Config.Dir, in the format of jepsen.ReadHistory.
const HistoryFile = "history.jsonl"

// ClientsPerWorkload is the number of concurrent clients of each workload.
const ClientsPerWorkload = 3

// Result is the outcome of a run.
type Result struct {
	// Nodes lists the names of the members and client agents.
	Nodes []string
	// Run is the input of the checkers.
	Run jepsen.Run
	// Faults is ordered by start time. Omitted lists the nemeses that were unavailable, each as "name: reason".
	Faults  []Fault
	Omitted []string
	// Checks contains one result for each checker that ran.
	Checks []jepsen.Result

	acknowledgments map[string]acknowledgments // by client, in a production run
}

// Failed returns the first check that found a violation, otherwise the first undecided one, or nil if the run passed.
func (r *Result) Failed() *jepsen.Result {
	for _, verdict := range []jepsen.Verdict{jepsen.Illegal, jepsen.Timeout} {
		if i := slices.IndexFunc(r.Checks, func(c jepsen.Result) bool { return c.Verdict == verdict }); i >= 0 {
			return &r.Checks[i]
		}
	}
	return nil
}

type runner struct {
	cluster
	began        time.Time
	recorder     *jepsen.Recorder
	cancel       context.CancelFunc // aborts the run
	noNamespaces error              // why the nodes use loopback ports; nil if they do not
	clockHook    process.ClockHook
	dataset      dataset
	serial       atomic.Int64 // counter for generating unique values
	sessions     sync.Map     // process numbers in use
	stalls       []jepsen.Stall

	mu     sync.Mutex     // guards the fields below, and cfg.Progress
	owned  map[*node]bool // nodes claimed by a fault
	result Result
}

// Run runs a campaign, and stops all processes before it returns. An error means that the run could not be completed or
// that ctx was canceled. Violations are reported by [Result.Failed].
func Run(ctx context.Context, cfg Config) (result *Result, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Dir, err = filepath.Abs(cfg.Dir); err != nil {
		return nil, err
	}
	history, err := os.Create(filepath.Join(cfg.Dir, HistoryFile))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, history.Close()) }()
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	r := &runner{
		cluster:  cluster{cfg: &cfg},
		began:    time.Now(),
		recorder: jepsen.NewRecorder(history),
		cancel:   cancel,
		owned:    map[*node]bool{},
		result:   Result{acknowledgments: map[string]acknowledgments{}},
	}
	if cfg.Production {
		cfg.Gossip = cfg.holdfast()
		r.network.delay = zoneDelay
	}
	err = r.run(running, history)
	if err := errors.Join(cmp.Or(ctx.Err(), err), r.close()); err != nil {
		return nil, err
	}
	if !cfg.Production {
		if err := r.checkHistory(); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(r.result.Faults, func(a, b Fault) int { return cmp.Compare(a.Start, b.Start) })
	return &r.result, nil
}

// now returns the time since the start of the run, in nanoseconds.
func (r *runner) now() int64 { return int64(time.Since(r.began)) }

func (r *runner) logf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.cfg.Progress, "%7.2fs  %s\n", time.Since(r.began).Seconds(), fmt.Sprintf(format, args...))
}

// anomalies holds the anomaly that each of the runner's own checks detects.
var anomalies = map[string]anomaly.Kind{
	"hashes":       anomaly.Divergence,
	"ledger":       anomaly.LostWrite,
	"backup":       anomaly.LostWrite,
	"growth":       anomaly.ResourceLeak,
	"exits":        anomaly.Crash,
	"recovery":     anomaly.Unavailability,
	"availability": anomaly.Unavailability,
	"progress":     anomaly.Unavailability,
}

// report records the result of one of the runner's own checks, which covered count items.
func (r *runner) report(checker string, count int, err error) {
	check := jepsen.Result{Checker: checker, Verdict: jepsen.Legal, Operations: count}
	if err != nil {
		check.Verdict = jepsen.Illegal
		check.Findings = []anomaly.Finding{{Kind: cmp.Or(anomalies[checker], anomaly.Inconclusive), At: r.now(), Detail: err.Error()}}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.result.Checks = append(r.result.Checks, check)
}

// abort reports a violation and cancels the run.
func (r *runner) abort(checker string, err error) {
	r.report(checker, 1, err)
	r.cancel()
}

// run starts the cluster, runs the workloads and nemeses, and checks recovery. ctx is also canceled when the run is
// aborted.
func (r *runner) run(ctx context.Context, history io.Writer) error {
	enabled, err := r.setUp(ctx)
	if err != nil {
		return fmt.Errorf("start the cluster: %w", err)
	}
	r.logf("started %v", r.result.Nodes)
	if r.cfg.Production {
		return r.runProduction(ctx, enabled)
	}
	env := r.env()
	if r.cfg.Soak {
		env.Timeout = requestTimeout
		env.Recorder = jepsen.NewRecorder(&snapshotThinner{w: history})
	}
	var workloads []func(context.Context) error
	for _, name := range r.cfg.Workloads {
		own := env
		workloads = append(workloads, func(ctx context.Context) error { return suite.RunWorkload(ctx, name, own) })
		env.Process += env.Clients
	}
	if err := r.work(ctx, enabled, workloads...); err != nil || ctx.Err() != nil {
		return err
	}
	r.logf("all faults are healed")
	return r.checkCluster(ctx, env)
}

// work runs the workloads and the nemeses for the configured time, and monitors the nodes.
func (r *runner) work(ctx context.Context, enabled []nemesis, workloads ...func(context.Context) error) error {
	end := time.Now().Add(r.cfg.Time)
	working, stopWorking := context.WithCancel(ctx)
	var background errgroup.Group
	background.Go(func() error { r.monitor(working); return nil })
	if r.cfg.Soak {
		background.Go(func() error { r.checkGrowth(working); return nil })
	}
	for _, workload := range workloads {
		background.Go(func() error {
			defer stopWorking() // a workload returns early only on failure
			return workload(working)
		})
	}
	r.injectFaults(ctx, enabled, end)
	process.Sleep(working, time.Until(end))
	if r.cfg.Production {
		process.Sleep(working, min(aftermath, r.cfg.Interval))
	}
	r.result.Run.QuietAt = r.now()
	stopWorking()
	return background.Wait()
}

// setUp starts the cluster and returns the nemeses that can be used.
func (r *runner) setUp(ctx context.Context) (enabled []nemesis, err error) {
	r.noNamespaces = errors.New("network namespaces are disabled")
	if !r.cfg.Loopback {
		r.noNamespaces = r.network.isolate(ctx)
		if r.noNamespaces != nil {
			r.noNamespaces = fmt.Errorf("it requires root privileges, nsenter, ip and nft (%w)", r.noNamespaces)
		}
	}
	if r.cfg.Production && r.noNamespaces != nil {
		return nil, r.noNamespaces
	}
	for _, n := range nemeses {
		if !slices.Contains(r.cfg.Nemeses, n.name) {
			continue
		}
		var missing error
		for _, need := range n.needs {
			missing = cmp.Or(missing, need(r))
		}
		if missing == nil && n.usesFaults {
			if _, err := exec.LookPath(r.cfg.FaultsPath); err != nil {
				return nil, fmt.Errorf("nemesis %s: %w; build it with: make faults", n.name, err)
			}
		}
		if missing == nil {
			enabled = append(enabled, n)
			continue
		}
		r.result.Omitted = append(r.result.Omitted, fmt.Sprintf("%s: %v", n.name, missing))
		r.logf("omitting nemesis %s: %v", n.name, missing)
	}
	if len(enabled) == 0 && len(r.cfg.Nemeses) > 0 {
		return nil, fmt.Errorf("none of the nemeses is available: %s", strings.Join(r.result.Omitted, "; "))
	}
	r.useDNS = slices.ContainsFunc(enabled, func(n nemesis) bool { return n.name == "dns" })
	if err := r.form(ctx); err != nil {
		return nil, err
	}
	r.result.Nodes = names(r.nodes)
	if r.cfg.Auth {
		if err := r.enableAuth(ctx); err != nil {
			return nil, fmt.Errorf("enable authentication: %w", err)
		}
	}
	if slices.ContainsFunc(enabled, func(n nemesis) bool { return n.name == "restore" || n.name == "backup" }) {
		err = (&injection{runner: r, rng: rand.New(rand.NewPCG(r.cfg.Seed, 0))}).createDataset(ctx)
	}
	return enabled, err
}

// enableAuth creates the users, and waits until every node denies anonymous writes.
func (r *runner) enableAuth(ctx context.Context) error {
	creating, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if r.cfg.Production {
		return r.enableV3Auth(creating)
	}
	env := r.env()
	env.Timeout = requestTimeout
	if err := etcdv2.CreateUsers(creating, env); err != nil {
		return err
	}
	return each(r.nodes, func(n *node) error {
		s := r.session(n)
		defer s.close()
		s.client.User = ""
		return retry(ctx, func(ctx context.Context) error {
			if o := s.do(ctx, r.write("/anonymous")); !o.Denied() {
				return fmt.Errorf("%s did not deny an anonymous write: %s %s", n.Name, o.Outcome, o.Error)
			}
			return nil
		})
	})
}

// env returns the settings shared by all workloads. Process numbers start at 0.
func (r *runner) env() jepsen.Env {
	env := jepsen.Env{
		Clients:  ClientsPerWorkload,
		Dial:     r.dial,
		Now:      r.now,
		Recorder: r.recorder,
		Seed:     r.cfg.Seed,
		Ring:     historyEvents,
		Users:    r.cfg.Auth,
		Bulk:     1000, // pad values so that log records span disk sectors
		Pause:    jepsen.PauseFor(ClientsPerWorkload*len(r.cfg.Workloads), float64(r.cfg.Rate)),
	}
	if !r.cfg.holdfast() {
		// Without access to the log, writes with an unknown outcome make the linearizability search expensive.
		env.Keys = 12
		env.Timeout = 3 * time.Second
	}
	for _, n := range r.nodes {
		env.Endpoints = append(env.Endpoints, n.endpoint())
	}
	return env
}

// monitor aborts the run if a node exits on its own. It also records the periods in which the runner was not scheduled.
func (r *runner) monitor(ctx context.Context) {
	for last := r.now(); process.Sleep(ctx, pollInterval); {
		now := r.now()
		if time.Duration(now-last) > 500*time.Millisecond {
			r.stalls = append(r.stalls, jepsen.Stall{From: last, To: now})
		}
		last = now
		if err := r.unexpectedExits(); err != nil && ctx.Err() == nil {
			r.abort("exits", err)
		}
	}
}

func (r *runner) unexpectedExits() (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.nodes {
		if !r.owned[n] {
			err = errors.Join(err, n.Unexpected())
		}
	}
	return err
}
