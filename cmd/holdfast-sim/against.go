package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"holdfast/cmd/internal/program"

	"github.com/urfave/cli/v3"
)

// againstRounds is how often each simulator plays, each time other seeds. The turns are short, so that a time in which
// the machine is slow meets both.
const againstRounds = 12

func benchFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "against", Usage: "`DIRECTORY` with the holdfast-sim and guest.wasm of a baseline build; alternate between the builds and print their speed ratio"},
		&cli.Float64Flag{Name: "floor", Usage: "with --against, the minimum speed `RATIO` under load (default: no minimum)"},
		&cli.Float64Flag{Name: "idle-floor", Usage: "with --against, the minimum speed `RATIO` for an idle cluster (default: the value of --floor)"},
	}
}

// simulator is a holdfast-sim of any version, and its guest.
type simulator struct{ program, module string }

// againstFlags reads the two builds to compare; ok is false if there is only one.
func againstFlags(c *cli.Command) (own, other simulator, ok bool, err error) {
	dir := c.String("against")
	for _, name := range []string{"floor", "idle-floor"} {
		switch floor := c.Float64(name); {
		case dir == "" && c.IsSet(name):
			return own, other, false, usagef("%s: %v requires a baseline to compare with; add --against", name, floor)
		case floor < 0:
			return own, other, false, usagef("%s: invalid ratio %v; use a positive number, where 1 means equal speed", name, floor)
		}
	}
	if dir == "" {
		return own, other, false, nil
	}
	if own.program, err = os.Executable(); err != nil {
		return own, other, false, fmt.Errorf("against: locate the current executable: %w", err)
	}
	own.module = c.String("module")
	other = simulator{filepath.Join(dir, "holdfast-sim"), filepath.Join(dir, "guest.wasm")}
	for _, file := range []string{other.program, other.module} {
		if _, err := os.Stat(file); err != nil {
			return own, other, false, usagef("against: %s: %v; run make guest in the baseline build and specify its bin directory", file, errors.Unwrap(err))
		}
	}
	return own, other, true, nil
}

// comparison is a type of run that two builds play in turns. Each seed draws for itself what it costs, so a
// few would not tell.
type comparison struct {
	name  string
	seeds int // in each round
	args  []string
}

var comparisons = []comparison{
	{"loaded: 50 operations per virtual second, faults", 6, []string{"--duration", "20s", "--ops", "50"}},
	{"idle", 2, []string{"--duration", "10m", "--workload", "none", "--faults", "none"}},
}

// sweepOf plays seeds with a simulator, and returns its virtual seconds per CPU second.
type sweepOf func(ctx context.Context, s simulator, from uint64, c comparison) (float64, error)

// speedLine matches the line that sweep prints about its speed, in every version.
var speedLine = regexp.MustCompile(`(?m)^virtual s per CPU s +([0-9.]+)$`)

// callSweep returns a sweepOf for programs of any version. What the seeds find does not matter here.
func callSweep(cache string) sweepOf {
	return func(ctx context.Context, s simulator, from uint64, c comparison) (float64, error) {
		args := append([]string{"sweep", "--module", s.module, "--nodes", "3", "--from", strconv.FormatUint(from, 10), "--seeds", strconv.Itoa(c.seeds)}, c.args...)
		if cache != "" {
			args = append(args, "--cache", cache)
		}
		out, err := exec.CommandContext(ctx, s.program, args...).CombinedOutput()
		line := speedLine.FindSubmatch(out)
		if line == nil {
			return 0, fmt.Errorf("%s %s: %w\n%s", s.program, strings.Join(args, " "), cmp.Or(err, errNoSpeed), out)
		}
		return strconv.ParseFloat(string(line[1]), 64)
	}
}

var errNoSpeed = errors.New("the output does not report a speed")

// compareSpeed makes both simulators play in turns and returns the exit status: program.ExitFailed if a ratio of their
// mean speeds is below its floor. There is one for each comparison.
func compareSpeed(ctx context.Context, play sweepOf, own, other simulator, floors []float64, stdout io.Writer) (int, error) {
	code := 0
	for i, c := range comparisons {
		floor := floors[i]
		var sum [2]float64
		for round := range uint64(againstRounds) {
			for i, s := range []simulator{own, other} {
				speed, err := play(ctx, s, benchFrom+round<<8, c)
				if err != nil {
					return 0, err
				}
				sum[i] += speed
			}
		}
		ratio, word := sum[0]/sum[1], "ok"
		if !(ratio >= floor) {
			word, code = "too slow", program.ExitFailed
		}
		fmt.Fprintf(stdout, "%-48s mean %.1f, baseline %.1f: x%.2f; expected at least x%g: %s\n", c.name,
			sum[0]/againstRounds, sum[1]/againstRounds, ratio, floor, word)
	}
	return code, nil
}
