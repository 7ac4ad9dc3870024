//go:build linux

package hostile

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/jepsen/bench"
	"holdfast/jepsen/process"
)

const (
	// startTimeout limits the time to start and populate a member.
	startTimeout = time.Minute
	// attackerNiceness lowers the attacker's priority, so that it does not delay the member or the bystander by
	// competing for their CPUs.
	attackerNiceness = "5"
	// aftermathTime is how long the bystander continues after the attacker has disconnected.
	aftermathTime = 200 * time.Millisecond
	// memoryInterval is how often the member's peak memory is read. It cannot be read after the member has died.
	memoryInterval = 20 * time.Millisecond
)

// The attacker's identities.
const (
	anonymous = "anonymous"
	user      = "user"
)

// Row is an attack by one identity, in one manner, on a group of methods and routes.
type Row struct {
	identity, manner, group string
	targets                 []target
}

// Name returns a name such as "anonymous/flooding/KV".
func (r Row) Name() string { return r.identity + "/" + r.manner + "/" + r.group }

// Rows returns the rows that attack every method and route of the API with each identity in each manner.
func Rows(api API) ([]Row, error) {
	targets, err := api.targets()
	if err != nil {
		return nil, err
	}
	byGroup := map[string][]target{}
	for _, t := range targets {
		byGroup[t.group()] = append(byGroup[t.group()], t)
	}
	var rows []Row
	for _, identity := range []string{anonymous, user} {
		for _, m := range manners {
			for _, group := range groups {
				rows = append(rows, Row{identity: identity, manner: m.name, group: group, targets: byGroup[group]})
			}
		}
	}
	return rows, nil
}

// TableConfig configures [RunTable].
type TableConfig struct {
	Program process.Program
	// Dir is an existing directory. It receives a subdirectory with the logs of each row.
	Dir  string
	Rows []Row
	// Duration is the length of each attack.
	Duration time.Duration
	// Memory is the limit of the member's cgroup in bytes. If it is zero, no cgroup is used.
	Memory int64
	// StoreBytes is the size to which the store is filled before the attack, if the usual data is smaller.
	StoreBytes int64
	// Progress receives a line for each row.
	Progress io.Writer
}

// RowResult holds the measurements of a row.
type RowResult struct {
	Row

	death    error // why the member exited, if it did
	peak     int64 // the member's peak resident memory in bytes
	p99      map[string]time.Duration
	failures int // the bystander's failed operations
	firstErr error
}

// Err returns the reason why the row failed, or nil if it passed. Latencies below the bystander's timeout do not affect
// the result, because they depend on the CPUs that the attacker shares.
func (r RowResult) Err() error {
	if r.death != nil {
		return r.death
	}
	if r.failures > 0 {
		return fmt.Errorf("%d operations failed, first %w", r.failures, r.firstErr)
	}
	return nil
}

func (r RowResult) verdict() string {
	switch {
	case r.death != nil:
		return "DIED"
	case r.Err() != nil:
		return "FAILED"
	}
	return "ok"
}

// RunTable runs the rows one at a time, each against a new member. It stops with an error if a row cannot be run. For
// the verdicts, see [RowResult.Err].
//
// The attacker is a child process that runs the same executable; see [AttackIfChild].
func RunTable(ctx context.Context, config TableConfig) (results []RowResult, err error) {
	for _, row := range config.Rows {
		r := RowResult{Row: row}
		if err := r.run(ctx, config); err != nil {
			return results, fmt.Errorf("%s: %w", row.Name(), err)
		}
		results = append(results, r)
		line := fmt.Sprintf("%s: %s, %d MiB", row.Name(), r.verdict(), r.peak>>20)
		if err := r.Err(); err != nil {
			line += fmt.Sprintf(": %.200s", err)
		}
		fmt.Fprintln(config.Progress, line)
	}
	return results, nil
}

// run starts a member, attacks it, and removes everything but the logs.
func (r *RowResult) run(ctx context.Context, config TableConfig) (err error) {
	dir := filepath.Join(config.Dir, strings.ReplaceAll(r.Name(), "/", "-"))
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	program := config.Program
	if config.Memory > 0 {
		cgroup, createErr := process.NewCgroup(config.Memory)
		if createErr != nil {
			return createErr
		}
		defer func() { err = errors.Join(err, cgroup.Remove()) }()
		program = cgroup.Confine(program)
		if program.V3 { // unlike Holdfast, etcd does not derive a limit for its heap from the cgroup
			program.Env = append(slices.Clone(program.Env), fmt.Sprint("GOMEMLIMIT=", config.Memory*3/4))
		}
	}

	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	member, err := process.StartSingle(starting, program, dir)
	if err != nil {
		return err
	}
	defer func() {
		if killErr := member.Kill(); !errors.Is(killErr, process.ErrNotRunning) {
			err = errors.Join(err, killErr)
		}
		err = errors.Join(err, os.RemoveAll(member.DataDir))
	}()
	tokens, err := populate(starting, hostPort(member.ClientURL), !program.V3, config.StoreBytes)
	if err != nil {
		return err
	}

	p := plan{
		Client:   hostPort(member.ClientURL),
		Ops:      hostPort(cmp.Or(member.OpsURL, member.ClientURL)),
		Manner:   r.manner,
		Targets:  r.targets,
		Duration: config.Duration,
	}
	if r.identity == user {
		p.Token = tokens[attackerUser]
	}
	attacker, err := newAttacker(dir, p)
	if err != nil {
		return err
	}
	return r.measure(ctx, member, attacker, tokens[bystanderUser])
}

// newAttacker returns the process that executes a plan. It is separate from this process, so that its goroutines and
// its garbage do not delay the bystander.
func newAttacker(dir string, p plan) (*process.Node, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	attacker := process.Other(dir, "attacker", "nice", "-n", attackerNiceness, self)
	attacker.Env = []string{planVariable + "=" + string(text), "GOGC=400"}
	return attacker, nil
}

// measure runs the attacker and the bystander until the attack ends or the member dies.
func (r *RowResult) measure(ctx context.Context, member, attacker *process.Node, token string) error {
	b, stopBystander, err := startV3Bystander(ctx, hostPort(member.ClientURL), token)
	if err != nil {
		return err
	}
	stopMeter := background(ctx, func(ctx context.Context) error {
		for more := true; more; more = process.Sleep(ctx, memoryInterval) {
			if usage, err := member.Usage(); err == nil { // fails once the member has died
				r.peak = max(r.peak, usage.Peak)
			}
		}
		return nil
	})
	attackErr := attack(ctx, member, attacker)
	process.Sleep(ctx, aftermathTime)
	err = errors.Join(stopBystander(), stopMeter(), ctx.Err())
	r.p99 = b.p99()
	r.failures = b.failures
	r.firstErr = b.firstErr
	if death := member.Unexpected(); death != nil {
		summary, _, _ := strings.Cut(death.Error(), ";") // omits the log
		r.death = errors.New(summary)
		return err
	}
	return errors.Join(err, attackErr)
}

// attack runs the attacker until it exits. It kills the attacker if the member dies first.
func attack(ctx context.Context, member, attacker *process.Node) error {
	if err := attacker.Start(); err != nil {
		return err
	}
	for attacker.Running() {
		if !member.Running() || !process.Sleep(ctx, memoryInterval) {
			return attacker.Kill()
		}
	}
	code, _, err := attacker.Wait(ctx)
	if err == nil && code != 0 {
		return attacker.Unexpected()
	}
	return err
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

func hostPort(url string) string { return strings.TrimPrefix(url, "http://") }

// WriteRows writes the results as a Markdown table.
func WriteRows(w io.Writer, results []RowResult) error {
	t := bench.Table{Heads: []string{"identity", "manner", "group", "peak MiB"}}
	for _, o := range operations {
		t.Heads = append(t.Heads, o.name+" p99 ms")
	}
	t.Heads = append(t.Heads, "errors", "verdict")
	for _, r := range results {
		cells := []any{r.identity, r.manner, r.group, r.peak >> 20}
		for _, o := range operations {
			cells = append(cells, r.p99[o.name].Milliseconds())
		}
		t.Add(append(cells, r.failures, r.verdict())...)
	}
	return t.WriteMarkdown(w)
}
