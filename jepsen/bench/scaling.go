package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// growth limits how a cost may grow with a parameter. The costs are CPU time and memory, so the
// result hardly depends on how busy the machine is.
type growth struct {
	from    int     // the first point at or above this value is the baseline
	max     float64 // the maximum ratio of a later point to the baseline
	perUnit bool    // the cost is first divided by the parameter
}

// A series adds a row for a cost at each value of a parameter.
type series struct {
	runner *runner
	growth
	name, unit, parameter string
	baseline              *Row
	baselineAt            int
}

func (s *series) label(x int) string { return strings.Replace(plural(x, s.parameter), "-", " ", 1) }

func (s *series) add(x int, costs ...float64) {
	row := &Row{Name: s.name + ", " + s.label(x), Unit: s.unit}
	divisor := 1.0
	if s.perUnit {
		row.Unit = s.unit + "/" + s.parameter
		divisor = float64(x)
	}
	for _, cost := range costs {
		row.add(ours, cost/divisor)
	}
	switch {
	case s.baseline != nil:
		row.Against = s.label(s.baselineAt)
		row.MaxRatio = s.max
		row.add(theirs, s.baseline.Samples[ours]...)
	case x >= s.from:
		s.baseline = row
		s.baselineAt = x
	}
	s.runner.addRows(row)
}

// measure applies a load and records its CPU time per operation and its throughput. It returns the peak resident memory
// in bytes.
func (s *series) measure(ctx context.Context, x int, l Load, g *generator) (resident float64, err error) {
	results, err := measure(ctx, l, g)
	if err != nil {
		return 0, fmt.Errorf("%s, %s: %w", s.name, s.label(x), err)
	}
	var costs, rates []float64
	for _, result := range results[ours] {
		costs = append(costs, microseconds(result.cpu)/float64(result.count))
		rates = append(rates, result.rate())
		resident = max(resident, float64(result.resident))
	}
	s.add(x, costs...)
	s.runner.row("  throughput", l.Workload.unit()+"/s", Threshold{}).add(ours, rates...)
	return resident, nil
}

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

func (r *runner) cpuSeries(name, parameter string, g growth) *series {
	return &series{runner: r, growth: g, name: name, unit: "CPU µs", parameter: parameter}
}

func (r *runner) memorySeries(parameter string, g growth) *series {
	return &series{runner: r, growth: g, name: "resident memory", unit: "bytes", parameter: parameter}
}

// scaleLoad measures workloads on one member, calling vary to adjust the load for each point.
func (r *runner) scaleLoad(
	ctx context.Context,
	workloads []Workload,
	parameter string,
	points []int,
	limit growth,
	vary func(*Load, int),
	flags ...string,
) error {
	s, err := r.start(ctx, ours, 1, flags...)
	if err != nil {
		return err
	}
	for _, w := range workloads {
		costs := r.cpuSeries(string(w), parameter, limit)
		for _, x := range points {
			l := r.load()
			g := newGenerator(s.target(s.Members...))
			l.Workload = w
			vary(&l, x)
			if _, err := costs.measure(ctx, x, l, g); err != nil {
				return err
			}
			if err := g.removeKeys(); err != nil {
				return err
			}
		}
	}
	return nil
}

func scaleClients(limit growth) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		return r.scaleLoad(ctx, []Workload{Put, Get}, "client", r.Sizes.Clients, limit,
			func(l *Load, x int) { l.Clients = x })
	}
}

func scaleValues(limit growth) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		// With the default history, the store would still be growing while the largest values are measured.
		return r.scaleLoad(ctx, []Workload{Put, Get}, "byte", r.Sizes.ValueBytes, limit,
			func(l *Load, x int) {
				l.Clients = 8
				l.Keys = 16
				l.ValueBytes = x
			}, "--history-events", "100")
	}
}

func scaleWatchers(limit growth) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		return r.scaleLoad(ctx, []Workload{Watch, WatchStream}, "watcher", r.Sizes.Watchers, limit,
			func(l *Load, x int) { l.Watchers = x })
	}
}

// scaleKeys grows one store. It limits the cost of requests by perRequest, and the cost of
// snapshots, starts and memory by perKey.
func scaleKeys(perRequest, perKey growth) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		create := r.cpuSeries("create", "key", perRequest)
		put := r.cpuSeries("put", "key", perRequest)
		get := r.cpuSeries("get", "key", perRequest)
		snapshot := r.cpuSeries("snapshot", "key", perKey)
		start := r.cpuSeries("start", "key", perKey)
		memory := r.memorySeries("key", perKey)
		s, err := r.start(ctx, ours, 1)
		if err != nil {
			return err
		}
		m := s.Members[0]
		g := newGenerator(Target{})
		l := r.load()
		l.ValueBytes = 32
		for _, l.Keys = range r.Sizes.Keys {
			g.Target = s.target(m) // each restart changes the process ID
			added := l.Keys - g.filled
			cpu, err := s.cpuDuring(func() error { return g.fill(ctx, l) })
			if err != nil {
				return err
			}
			create.add(l.Keys, microseconds(cpu)/float64(added))
			l.Workload = Put
			resident, err := put.measure(ctx, l.Keys, l, g)
			if err != nil {
				return err
			}
			memory.add(l.Keys, resident)
			l.Workload = Get
			if _, err := get.measure(ctx, l.Keys, l, g); err != nil {
				return err
			}
			if cpu, err = s.snapshotCPU(ctx); err != nil {
				return fmt.Errorf("snapshot: %w", err)
			}
			snapshot.add(l.Keys, microseconds(cpu))
			if err := s.Restart(ctx); err != nil {
				return err
			}
			u, err := m.Usage()
			if err != nil {
				return err
			}
			start.add(l.Keys, microseconds(u.CPU))
		}
		return nil
	}
}

// snapshotCPU restarts a single member with the shortest snapshot interval, triggers a snapshot and returns its CPU
// time. It polls the data directory for completion, because serving metrics would cost more than a small snapshot.
func (s *store) snapshotCPU(ctx context.Context) (time.Duration, error) {
	const interval = 100 // log entries between snapshots
	m := s.Members[0]
	defer func(env []string) { m.Env = env }(m.Env)
	m.Env = append(slices.Clone(m.Env), fmt.Sprint("HOLDFAST_SNAPSHOT_COUNT=", interval))
	if err := s.Restart(ctx); err != nil {
		return 0, err
	}
	// snapshots lists the finished snapshots. busy reports that another is being written.
	snapshots := func() (names []string, busy bool, err error) {
		entries, err := os.ReadDir(filepath.Join(m.DataDir, "raft", "snapshots"))
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".tmp") {
				busy = true
			} else {
				names = append(names, e.Name())
			}
		}
		return names, busy, err
	}
	var old []string
	err := poll(ctx, func() (idle bool, err error) {
		var busy bool
		old, busy, err = snapshots()
		return !busy, err
	})
	if err != nil {
		return 0, err
	}
	return s.cpuDuring(func() error {
		err := s.target(m).call(ctx, 0, recoveryTimeout, func(c session) (err error) {
			for i := 0; i < interval*3/2 && err == nil; i++ {
				err = c.put(readinessKey, []byte("x"), 0)
			}
			return err
		})
		if err != nil {
			return err
		}
		return poll(ctx, func() (bool, error) {
			names, _, err := snapshots()
			return slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(old, name) }), err
		})
	})
}

// scaleIdleWatches measures puts while other keys are watched, on one member and on a cluster.
func scaleIdleWatches(perPut, perWatch growth) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		err := r.measureIdleWatches(ctx, 1, r.Sizes.MemberWatches,
			r.cpuSeries("put on 1 member", "idle watcher", perPut), nil)
		if err := errors.Join(err, r.stop()); err != nil {
			return err
		}
		// Long timeouts keep elections out of the measurement.
		return r.measureIdleWatches(ctx, 4, r.Sizes.ClusterWatches, r.cpuSeries("put on 4 members", "idle watcher", perPut),
			r.memorySeries("idle watcher", perWatch), "--heartbeat-interval", "500", "--election-timeout", "5000")
	}
}

func (r *runner) measureIdleWatches(
	ctx context.Context, members int, points []int, puts, memory *series, flags ...string,
) error {
	s, err := r.start(ctx, ours, members, flags...)
	if err != nil {
		return err
	}
	leader, _, err := s.roles(ctx)
	if err != nil {
		return err
	}
	g := newGenerator(s.target(leader))
	open := 0
	for _, n := range points {
		more := n - open
		for i, m := range s.Members {
			share := (more + i) / members // spread the remainder over the members
			if err := r.startIdleWatches(s.target(m), open, share); err != nil {
				return err
			}
			open += share
		}
		allOpen := func() (bool, error) {
			watches, err := s.clusterMetric(ctx, "holdfast_watchers")
			return int(watches) == n, errors.Join(err, r.unexpectedExits())
		}
		if err := poll(ctx, allOpen); err != nil {
			return fmt.Errorf("open %d watches: %w", n, err)
		}
		resident, err := puts.measure(ctx, n, r.load(), g)
		if err != nil {
			return err
		}
		if ok, err := allOpen(); !ok || err != nil {
			return errors.Join(fmt.Errorf("some of the %d watches ended during the puts", n), err)
		}
		if memory != nil {
			memory.add(n, resident)
		}
	}
	return nil
}
