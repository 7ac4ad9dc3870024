//go:build linux

package powercut

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"holdfast/jepsen/process"
	"holdfast/wal/faults"
)

// ErrUnsound is wrapped by the error about a broken promise.
var ErrUnsound = errors.New("durability violated")

// Config describes a run.
type Config struct {
	// Program is a daemon built with the tag "faults".
	Program process.Program
	// Dir is the directory for data, records and logs. A round that fails is left there.
	Dir string
	// Rounds is the number of power cuts, at least 1.
	Rounds int
	// Seed decides all random choices.
	Seed uint64
	// Progress gets a line for every round.
	Progress io.Writer
}

// Limits of patience, and when a directory has seen enough.
const (
	startTime  = 30 * time.Second // for the daemon to be ready
	cutTime    = 10 * time.Second // for the daemon to reach the place of the power cut
	endTime    = 30 * time.Second // for a killed process to end
	lifeRounds = 25               // power cuts of one data directory
)

// Report is the result of a run.
type Report struct {
	Rounds int
	// Tails counts the rounds with unsynced bytes in the log when the power was cut.
	Tails int
	// Starts counts the starts after which the keys were compared. In the other rounds the power
	// was cut during the start.
	Starts int
	// Acknowledged counts confirmed writes, Compared the keys that were compared after a power cut.
	Acknowledged, Compared int
	// Cuts counts rounds by the place of the power cut, Damage what happened to unsynced files and
	// directory entries.
	Cuts, Damage map[string]int
	Took         time.Duration
	// Wrong is the first broken promise; empty: none. Lost counts the missing or wrong keys, if it
	// is about keys.
	Wrong string
	Lost  int
}

// Err returns nil if no promise was broken, and an error that wraps [ErrUnsound] otherwise.
func (r *Report) Err() error {
	switch {
	case r.Wrong != "":
		return fmt.Errorf("%w: %s", ErrUnsound, r.Wrong)
	case 4*r.Tails < 3*r.Rounds:
		return fmt.Errorf("only %d of %d rounds cut the power with an unsynced log tail, too few for a meaningful test", r.Tails, r.Rounds)
	}
	return nil
}

// run is the state of one run.
type run struct {
	Config
	planted []faults.Rule // applied after those of the round
	member  *process.Member
	ledger  *ledger
	life    int // counts data directories
	term    uint64
	report  *Report
	start   time.Time
}

// Run runs all rounds, or those until the first broken promise. An error means that this was not
// possible. Broken promises are in the report.
func Run(ctx context.Context, cfg Config) (*Report, error) { return cfg.run(ctx, nil) }

func (cfg Config) run(ctx context.Context, planted []faults.Rule) (*Report, error) {
	if cfg.Rounds < 1 {
		return nil, errors.New("powercut: invalid configuration: at least 1 round is required")
	}
	r := &run{Config: cfg, planted: planted, start: time.Now(), report: &Report{Cuts: map[string]int{}, Damage: map[string]int{}}}
	for round := range cfg.Rounds {
		if round%lifeRounds == 0 {
			if err := r.renew(ctx); err != nil {
				return nil, fmt.Errorf("powercut: round %d: %w", round, err)
			}
		}
		if r.report.Wrong == "" {
			if err := r.round(ctx, round); err != nil {
				return nil, errors.Join(fmt.Errorf("powercut: round %d: %w", round, err), r.end())
			}
		}
		if r.report.Wrong != "" {
			break
		}
	}
	if r.report.Wrong == "" {
		if err := r.lastStart(ctx); err != nil {
			return nil, fmt.Errorf("powercut: after the last round: %w", err)
		}
	}
	r.report.Took = time.Since(r.start)
	return r.report, nil
}

// renew checks the old data directory once more and starts with an empty one.
func (r *run) renew(ctx context.Context) error {
	if r.member != nil {
		if err := r.lastStart(ctx); err != nil || r.report.Wrong != "" {
			return err
		}
	}
	r.life++
	dir := filepath.Join(r.Dir, fmt.Sprintf("life-%d", r.life))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	m, err := process.Place(r.Program, dir, "--heartbeat-interval", "10", "--election-timeout", "50")
	if err != nil {
		return err
	}
	r.member, r.ledger, r.term = m, newLedger(), 0
	return os.Mkdir(m.DataDir, 0o700)
}

// lastStart starts the daemon without a power cut, to check what the last one has left.
func (r *run) lastStart(ctx context.Context) error {
	if err := r.begin(ctx, nil); err != nil || r.report.Wrong != "" {
		return errors.Join(err, r.end())
	}
	return r.end()
}

// round starts the daemon with what the last power cut left, lets clients write, and cuts the
// power.
func (r *run) round(ctx context.Context, round int) error {
	rng := rand.New(rand.NewPCG(r.Seed, uint64(round)<<1))
	rule, name := drawCut(rng)
	rules := []faults.Rule{rule}
	if round > 0 { // a planted fault should lose writes first
		rules = append(rules, r.planted...)
	}
	if err := r.begin(ctx, rules); err != nil || r.report.Wrong != "" {
		return errors.Join(err, r.end())
	}
	acked := r.ledger.total
	working, cancel := context.WithTimeout(ctx, cutTime)
	write(working, r.member.ClientURL, r.ledger, round, rng)
	cancel()
	r.report.Acknowledged += r.ledger.total - acked
	if !r.cutOver() {
		name = "outside the selected points" // it was not reached in time
	}
	if err := r.end(); err != nil {
		return err
	}
	return r.damage(ctx, round, name)
}

// begin starts the daemon with rules and compares its keys with the ledger, unless the rules end it
// before.
func (r *run) begin(ctx context.Context, rules []faults.Rule) error {
	plan, err := json.Marshal(faults.Plan{
		Root: r.member.DataDir, Record: r.recordDir(), Rules: rules,
		SegmentBytes: 4 << 10, SnapshotEntries: 60, SnapshotCheckMillis: 20, TrailingBytes: 6 << 10,
	})
	if err != nil {
		return err
	}
	if err := os.Truncate(r.member.LogFile, 0); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	r.member.Env = []string{faults.Environment + "=" + string(plan)}
	if err := r.member.Start(); err != nil {
		return err
	}
	ready, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	if notReady := r.member.WaitReady(ready); notReady != nil {
		return r.notStarted(ctx, rules, notReady)
	}
	held, err := readAll(ready, r.member.ClientURL)
	if err != nil {
		return r.notStarted(ctx, rules, err)
	}
	r.report.Starts++
	r.report.Compared += len(r.ledger.acked)
	if wrong := r.ledger.settle(held); len(wrong) > 0 {
		r.report.Lost = len(wrong)
		r.wrong("%d keys have incorrect values; first: %s", len(wrong), wrong[0])
	}
	return nil
}

func (r *run) recordDir() string { return filepath.Join(filepath.Dir(r.member.DataDir), "record") }

// notStarted distinguishes a start that ended by a power cut from one that failed.
func (r *run) notStarted(ctx context.Context, rules []faults.Rule, cause error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if len(rules) == 0 || !r.cutOver() {
		r.wrong("the member does not start: %v", cause)
	}
	return nil
}

// cutOver reports whether the power was cut at the chosen place: the rule took effect, and its
// signal ended the process.
func (r *run) cutOver() bool {
	record, err := faults.ReadRecord(r.recordDir())
	if err != nil || !slices.ContainsFunc(record.Acts, func(a string) bool { return strings.HasPrefix(a, string(faults.Kill)) }) {
		return false
	}
	// This does not use the context of the run, because the process ends soon.
	ctx, cancel := context.WithTimeout(context.Background(), endTime)
	defer cancel()
	_, signal, err := r.member.Wait(ctx)
	return err == nil && signal == syscall.SIGKILL
}

// end kills the daemon, if it still runs.
func (r *run) end() error {
	if err := r.member.Kill(); err != nil && !errors.Is(err, process.ErrNotRunning) {
		return err
	}
	return nil
}

func (r *run) wrong(format string, args ...any) {
	r.report.Wrong = fmt.Sprintf("round %d, seed %d: %s; see %s", r.report.Rounds, r.Seed,
		fmt.Sprintf(format, args...), filepath.Dir(r.member.DataDir))
}

// damage replaces the data directory by what the power cut left, and verifies it. The original
// stays beside it until the next power cut, together with a copy of the directory with which the
// daemon will start.
func (r *run) damage(ctx context.Context, round int, name string) error {
	dir := filepath.Dir(r.member.DataDir)
	before, record, after := filepath.Join(dir, "before-the-cut"), filepath.Join(dir, "record-of-the-cut"), filepath.Join(dir, "after-the-cut")
	if err := errors.Join(os.RemoveAll(before), os.RemoveAll(record), os.RemoveAll(after)); err != nil {
		return err
	}
	if err := os.Rename(r.recordDir(), record); err != nil {
		return fmt.Errorf("record disk operations: %w; build the daemon with: go build -tags faults", err)
	}
	if err := os.Rename(r.member.DataDir, before); err != nil {
		return err
	}
	left, err := newRemains(before, record, rand.New(rand.NewPCG(r.Seed, uint64(round)<<1|1)))
	if err != nil {
		return err
	}
	tail, err := left.tail()
	if err != nil {
		return err
	}
	if err := left.build(after); err != nil {
		return fmt.Errorf("reconstruct the disk after the cut: %w", err)
	}
	if err := os.CopyFS(r.member.DataDir, os.DirFS(after)); err != nil {
		return err
	}
	r.report.Rounds++
	r.report.Cuts[name]++
	if tail > 0 {
		r.report.Tails++
	}
	for what, n := range left.done {
		r.report.Damage[what] += n
	}
	fmt.Fprintf(r.Progress, "%7.1fs  round %d: cut %s, %d bytes of the log unsynced, %v\n", time.Since(r.start).Seconds(), round, name, tail, left.done)
	return r.verify(ctx)
}

// verify runs "holdfast wal verify" on the directory.
func (r *run) verify(ctx context.Context) error {
	if _, err := os.Stat(filepath.Join(r.member.DataDir, "raft", "log")); errors.Is(err, os.ErrNotExist) {
		return nil // there never was a log for certain
	}
	out, err := exec.CommandContext(ctx, r.Program.Path, "--output", "json", "wal", "verify", r.member.DataDir).CombinedOutput()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		if r.ledger.total > 0 {
			r.wrong("wal verify: %v: %s", err, out)
		}
		return nil
	}
	var found struct{ Term uint64 }
	if err := json.Unmarshal(out, &found); err != nil {
		return fmt.Errorf("wal verify: %w: %.200s", err, out)
	}
	if found.Term < r.term {
		r.wrong("the term decreased from %d to %d", r.term, found.Term)
	}
	r.term = found.Term
	return nil
}
