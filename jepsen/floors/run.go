package floors

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/load"
	"holdfast/jepsen/process"
)

// Limits for a run.
const (
	MinSlices = 1
	MaxSlices = 1000
	MinSlice  = 100 * time.Millisecond
	MaxSlice  = time.Minute
)

// Config describes a run.
type Config struct {
	// Bare is a command that does the same as [load.Bare], with the URL of a store as its last argument.
	Bare []string
	// Ours is compared with Theirs.
	Ours, Theirs process.Program
	// Dir is the directory for data directories and logs.
	Dir string
	// Only runs the rows whose name and members contain it, as in "PUT, 3"; empty:
	// all.
	Only string
	// Least, unless 0, is the floor of every row. Theirs is then an earlier build.
	Least float64
	// TLS makes the clients of both stores use TLS. Users makes those of Ours name a user, with a password.
	TLS, Users bool
	// Slices is the number of slices per store and row, Slice the length of one.
	Slices int
	Slice  time.Duration
	// Progress gets a line for every row.
	Progress io.Writer
}

// Check returns an error if nothing could be measured like this.
func (cfg *Config) Check() error {
	if !(cfg.Least >= 0) {
		return fmt.Errorf("floors: invalid minimum ratio %v; must be greater than 0", cfg.Least)
	}
	if cfg.Theirs.Consul && cfg.TLS {
		return errors.New("floors: TLS is not supported with Consul; disable TLS or compare with another store")
	}
	if len(cfg.rows()) == 0 {
		return fmt.Errorf("floors: no benchmark matches %q; the first benchmark is named %q", cfg.Only, Table[0].title())
	}
	return nil
}

func (r *Row) title() string { return fmt.Sprintf("%s, %d members", r.Name, r.Members) }

// rows returns the selected rows.
func (cfg *Config) rows() (rows []Row) {
	for _, r := range Table {
		if !strings.Contains(r.title(), cfg.Only) {
			continue
		}
		if cfg.Theirs.Consul { // the bounds are for etcd, and the other workloads for its API
			if r.Rate > 0 || r.Workload != load.Put && r.Workload != load.QuorumGet {
				continue
			}
			r.PerSecond, r.PerCPU, r.P99 = 0, 0, 0
		}
		least := cfg.Least
		if cfg.Least > 0 {
			r.Earlier, r.Bare = true, false
		} else if cfg.TLS {
			least, r.PerCPU, r.Bare = 1, 1, false // the bare server has no TLS
		}
		if r.P99 > 0 && least > 0 {
			r.P99, r.PerCPU = 0, least // latencies of two builds are too much alike
		}
		for _, floor := range []*float64{&r.PerSecond, &r.PerCPU} {
			if *floor > 0 && least > 0 {
				*floor = least
			}
		}
		rows = append(rows, r)
	}
	return rows
}

// startTime limits the start of the members and the election of a leader.
const startTime = 2 * time.Minute

// Run measures the selected rows. Rows below their floor are in the report's Err. The error here
// says why it could not measure at all.
func Run(ctx context.Context, cfg Config) (Report, error) {
	if err := cfg.Check(); err != nil {
		return nil, err
	}
	if cfg.TLS {
		if err := cfg.certify(ctx); err != nil {
			return nil, fmt.Errorf("floors: create certificates: %w", err)
		}
	}
	var report Report
	for _, row := range cfg.rows() {
		report = append(report, Result{Row: row})
	}
	for _, members := range []int{1, 3} {
		var some []*Result
		for i := range report {
			if report[i].Members == members {
				some = append(some, &report[i])
			}
		}
		if err := cfg.measure(ctx, members, some); err != nil {
			return report, fmt.Errorf("floors: %d members: %w", members, err)
		}
	}
	return report, nil
}

// measure starts both stores and measures the rows with that number of members.
func (cfg *Config) measure(ctx context.Context, members int, rows []*Result) (err error) {
	if len(rows) == 0 {
		return nil
	}
	var stores [2]*process.Cluster
	var at [2]address
	for i, p := range []process.Program{cfg.Ours, cfg.Theirs} {
		dir := filepath.Join(cfg.Dir, fmt.Sprintf("%d-%s", members, []string{"ours", "theirs"}[i]))
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		starting, cancel := context.WithTimeout(ctx, startTime)
		defer cancel()
		if stores[i], err = process.StartCluster(starting, p, dir, members); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stores[i].KillAll()) }()
		if at[i], err = cfg.secure(starting, stores[i], i == 0); err != nil {
			return err
		}
	}
	for _, r := range rows {
		r.Missing = cfg.row(ctx, r, stores, at)
		fmt.Fprintf(cfg.Progress, "%s, %d connections: throughput %v, per CPU second %v\n", r.title(), r.Connections, r.Throughput, r.CPU)
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// row measures one row.
func (cfg *Config) row(ctx context.Context, r *Result, stores [2]*process.Cluster, at [2]address) error {
	o := load.Defaults()
	o.Workloads, o.Connections, o.Stream, o.Rate = []load.Workload{r.Workload}, []int{r.Connections}, r.Stream, r.Rate
	o.Slices, o.Slice = cfg.Slices, cfg.Slice
	for i, c := range stores {
		if i == 1 && r.Bare {
			continue
		}
		m, err := cfg.through(ctx, c, r.Follower)
		if err != nil {
			return err
		}
		o.Targets = append(o.Targets, at[i](m))
		o.Targets[i].Consul = i == 1 && cfg.Theirs.Consul
		o.Targets[i].Name, o.Targets[i].PIDs = []string{cfg.Ours.Title, cfg.Theirs.Title}[i], c.PIDs()
	}
	if r.Bare {
		bare, err := cfg.bare(ctx, stores[0].Members[0])
		if err != nil {
			return err
		}
		defer bare.stop()
		o.Targets = append(o.Targets, load.Target{Name: "bare", Addresses: []string{bare.address}, PIDs: []int{bare.cmd.Process.Pid}})
	}
	report, err := load.Measure(ctx, o, func(load.Run) {})
	if err != nil || report.Interrupted {
		return errors.Join(err, ctx.Err())
	}
	return r.take(report.Runs[0])
}

// through returns the member that clients use.
func (cfg *Config) through(ctx context.Context, c *process.Cluster, follower bool) (*process.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	leader, err := c.Leader(ctx)
	if err != nil || !follower {
		return leader, err
	}
	for _, m := range c.Members {
		if m != leader {
			return m, nil
		}
	}
	return nil, errors.New("a single-member cluster has no follower")
}

// bareServer is a bare HTTP server in a process of its own.
type bareServer struct {
	cmd     *exec.Cmd
	address string
}

// bare starts a server that gives the same answers as the member.
func (cfg *Config) bare(ctx context.Context, like *process.Member) (*bareServer, error) {
	b := &bareServer{cmd: exec.CommandContext(ctx, cfg.Bare[0], append(slices.Clone(cfg.Bare[1:]), like.ClientURL)...)}
	out, err := b.cmd.StdoutPipe()
	if err == nil {
		err = b.cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("bare server: %w", err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		b.stop()
		return nil, fmt.Errorf("bare server: read listen address: got %q: %w", line, err)
	}
	b.address = strings.TrimSpace(line)
	return b, nil
}

// stop ends the server. Its exit status does not matter.
func (b *bareServer) stop() {
	_ = b.cmd.Process.Kill()
	_ = b.cmd.Wait()
}
