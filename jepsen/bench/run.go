package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

// Config configures [Run].
type Config struct {
	// Program is the Holdfast build to measure. Against is the store to compare it with. If Against
	// has no Path, only the benchmarks that need no second store run.
	Program, Against process.Program
	// Dir is an existing directory for data and logs.
	Dir string
	// Only selects benchmarks by name. Benchmarks that do not support Against are skipped.
	Only *regexp.Regexp
	// MinRatio, if not 0, replaces the thresholds of the load benchmarks:
	// throughput, per second and per CPU second, must be at least this multiple of the other store's.
	// It is meant for comparing two builds, since the table's ratios apply only to etcd.
	MinRatio float64
	// Slices is the number of time slices per store and load, and Slice is their length.
	Slices int
	Slice  time.Duration
	Sizes  Sizes
	// Progress receives a line for each benchmark.
	Progress io.Writer
}

func protocolOf(p process.Program) Protocol {
	if p.V3 {
		return EtcdV3
	}
	return EtcdV2
}

// isHoldfast reports whether p is Holdfast, the only store with an operations port.
func isHoldfast(p process.Program) bool { return p.Ops }

func (c Config) againstEtcd() bool { return !isHoldfast(c.Against) }

func (c Config) selected() []benchmark {
	return slices.DeleteFunc(slices.Clone(benchmarks), func(b benchmark) bool {
		supported := isHoldfast(c.Against) || b.optional && c.Against.Path == "" ||
			c.Against.Path != "" && slices.Contains(b.against, protocolOf(c.Against))
		return !supported || !c.Only.MatchString(b.name)
	})
}

// Names returns the names of all benchmarks.
func Names() (names []string) {
	for _, b := range benchmarks {
		names = append(names, b.name)
	}
	return names
}

// Validate returns an error if c selects no benchmark.
func (c Config) Validate() error {
	if len(c.selected()) == 0 {
		return fmt.Errorf("no benchmark matches %q and supports the store to compare with", c.Only)
	}
	return nil
}

// Run runs the selected benchmarks, each with new processes, and continues after a failure. The
// error describes the benchmarks that could not be completed. For missed thresholds, see [Report.Err].
func Run(ctx context.Context, c Config) (*Report, error) {
	report := newReport()
	err := c.Validate()
	if err != nil {
		return report, err
	}
	for _, b := range c.selected() {
		fmt.Fprintf(c.Progress, "%6.0fs  %s\n", time.Since(report.Started).Seconds(), b.name)
		r := &runner{Config: c, name: b.name, report: report, programs: []process.Program{c.Program}}
		if c.Against.Path != "" {
			r.programs = append(r.programs, c.Against)
		}
		if failure := errors.Join(b.run(ctx, r), r.stop()); failure != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", b.name, failure))
		}
		if ctx.Err() != nil {
			return report, errors.Join(err, ctx.Err())
		}
	}
	return report, err
}

// A runner runs one benchmark and owns its processes.
type runner struct {
	Config
	name     string
	report   *Report
	programs []process.Program // indexed by side
	v3       bool              // clients use the v3 API, also with stores that have another
	// liveBytes is the expected size of the data. If it is not 0, stores are started with a quota that fits it.
	liveBytes int64

	processes []*process.Node
	relays    []*process.Relay
}

// addRows adds rows to the report. Benchmarks add their rows before measuring, so that a failed measurement also fails
// its threshold.
func (r *runner) addRows(rows ...*Row) {
	for _, row := range rows {
		row.Benchmark = r.name
		if row.Against == "" && len(r.programs) > 1 {
			row.Against = r.Against.Title
		}
	}
	r.report.Rows = append(r.report.Rows, rows...)
}

// row adds a new row to the report and returns it. t.MaxRatio is ignored unless the baseline is etcd.
func (r *runner) row(name, unit string, t Threshold) *Row {
	if len(r.programs) == 1 || !r.againstEtcd() {
		t.MaxRatio = 0
		t.Tolerance = 0
	}
	row := &Row{Name: name, Unit: unit, Threshold: t}
	r.addRows(row)
	return row
}

// load returns the default load with the configured slices.
func (r *runner) load() Load {
	l := DefaultLoad()
	l.Slices = r.Slices
	l.Slice = r.Slice
	l.Warmup = min(r.Slice, l.Warmup)
	l.Timeout = time.Minute
	return l
}

// newDir creates a directory for one cluster.
func (r *runner) newDir(title string) (string, error) {
	return os.MkdirTemp(r.Dir, strings.NewReplacer("/", "-", " ", "-").Replace(r.name+"-"+title+"-"))
}

// own registers processes to be killed by stop.
func (r *runner) own(members ...*process.Node) {
	r.processes = append(r.processes, members...)
}

// unexpectedExits returns an error for each process that has exited on its own.
func (r *runner) unexpectedExits() (err error) {
	for _, m := range r.processes {
		err = errors.Join(err, m.Unexpected())
	}
	return err
}

// stop kills all processes, closes their relays and removes their data. It keeps the logs.
func (r *runner) stop() error {
	err := errors.Join(r.unexpectedExits(), (&process.Cluster{Members: r.processes}).KillAll())
	for _, m := range r.processes {
		err = errors.Join(err, os.RemoveAll(m.DataDir))
	}
	for _, relay := range r.relays {
		relay.Close()
	}
	r.processes = nil
	r.relays = nil
	return err
}

// A store is the running cluster for one side of a comparison.
type store struct {
	*process.Cluster
	process.Program
	side int
	dir  string
	v3   bool // see runner.v3
}

func (r *runner) start(ctx context.Context, side, members int, flags ...string) (s *store, err error) {
	s = &store{Program: r.programs[side], side: side, v3: r.v3}
	if s.dir, err = r.newDir(s.Title); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	flags = append(r.quotaFlags(s.Program), flags...)
	if s.Cluster, err = process.StartCluster(ctx, s.Program, s.dir, members, flags...); err != nil {
		return nil, err
	}
	r.own(s.Members...)
	return s, nil
}

// quotaFlags returns the flags that make room for r.liveBytes and its history.
func (r *runner) quotaFlags(p process.Program) []string {
	if r.liveBytes == 0 {
		return nil
	}
	quota := max(2<<30, r.liveBytes*5/2) // Kubernetes' history can exceed the live data
	if !isHoldfast(p) {
		quota *= 4 // etcd's quota also covers the free pages of its database file
	}
	return []string{"--quota-backend-bytes", strconv.FormatInt(quota, 10)}
}

// startAll starts a cluster for each side.
func (r *runner) startAll(ctx context.Context, members int) (stores []*store, err error) {
	for side := range r.programs {
		s, err := r.start(ctx, side, members)
		if err != nil {
			return nil, err
		}
		stores = append(stores, s)
	}
	return stores, nil
}

// runEach starts a cluster for one side at a time and calls f with it. It suits stores that are too large to run
// together, or whose background work would disturb the other side.
func (r *runner) runEach(ctx context.Context, members int, f func(*store) error) error {
	for side := range r.programs {
		s, err := r.start(ctx, side, members)
		if err != nil {
			return err
		}
		if err := errors.Join(f(s), r.stop()); err != nil {
			return fmt.Errorf("%s: %w", s.Title, err)
		}
	}
	return nil
}

// alternate calls f for each store in each round. The stores take turns going first.
func alternate(stores []*store, rounds int, f func(s *store, round int) error) error {
	for round := range rounds {
		for i := range stores {
			s := stores[(i+round)%len(stores)]
			if err := f(s, round); err != nil {
				return fmt.Errorf("%s: round %d: %w", s.Title, round+1, err)
			}
		}
	}
	return nil
}

// target returns a target that connects to the given members and measures the whole cluster.
func (s *store) target(members ...*process.Node) Target {
	t := Target{Name: s.Title, Protocol: protocolOf(s.Program), PIDs: s.PIDs()}
	if s.v3 {
		t.Protocol = EtcdV3
	}
	for _, m := range members {
		t.Addresses = append(t.Addresses, strings.TrimPrefix(m.ClientURL, "http://"))
	}
	return t
}

// roles waits for a leader, and returns it with the running followers.
func (s *store) roles(ctx context.Context) (leader *process.Node, followers []*process.Node, err error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if leader, err = s.Leader(ctx); err != nil {
		return nil, nil, err
	}
	followers = slices.DeleteFunc(slices.Clone(s.Members), func(m *process.Node) bool {
		return m == leader || !m.Running()
	})
	if len(s.Members) > 1 && len(followers) == 0 {
		return nil, nil, errors.New("no follower is running")
	}
	return leader, followers, nil
}
