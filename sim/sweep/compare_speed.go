package sweep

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
)

// againstRounds is the number of rounds per simulator, each with different seeds. Rounds are short, so that a temporary
// slowdown of the machine affects both simulators.
const againstRounds = 12

// simulator holds the paths of a holdfast-sim binary and its guest module.
type simulator struct{ program, module string }

// comparison is a benchmark scenario that two builds run alternately. The cost varies widely by seed, so many seeds are
// needed.
type comparison struct {
	name  string
	seeds int // seeds per round
	args  []string
}

var comparisons = []comparison{
	{name: "loaded: 50 operations per virtual second, faults", seeds: 6, args: []string{"--duration", "20s", "--ops", "50"}},
	{name: "idle", seeds: 2, args: []string{"--duration", "10m", "--workload", "none", "--faults", "none"}},
}

// sweepOf runs seeds with a simulator and returns its speed in virtual seconds per CPU second.
type sweepOf func(ctx context.Context, s simulator, from uint64, c comparison) (float64, error)

// speedLine matches the speed in the output of any version of the sweep command.
var speedLine = regexp.MustCompile(`(?m)^virtual s per CPU s +([0-9.]+)$`)

// callSweep returns a sweepOf that executes the simulator's sweep command and ignores the verdict.
func callSweep(cache string) sweepOf {
	return func(ctx context.Context, s simulator, from uint64, c comparison) (float64, error) {
		args := append([]string{
			"sweep", "--module", s.module, "--nodes", "3", "--from", strconv.FormatUint(from, 10), "--seeds",
			strconv.Itoa(c.seeds),
		}, c.args...)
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

// compareSpeed runs both simulators alternately. It returns exitFailed if the ratio of their mean speeds is below the
// threshold for any comparison.
func compareSpeed(
	ctx context.Context, play sweepOf, own, other simulator, thresholds []float64, stdout io.Writer,
) (int, error) {
	code := 0
	for i, c := range comparisons {
		threshold := thresholds[i]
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
		ratio := sum[0] / sum[1]
		word := "ok"
		if !(ratio >= threshold) {
			word, code = "too slow", exitFailed
		}
		fmt.Fprintf(stdout, "%-48s mean %.1f, baseline %.1f: x%.2f; expected at least x%g: %s\n", c.name,
			sum[0]/againstRounds, sum[1]/againstRounds, ratio, threshold, word)
	}
	return code, nil
}

// BenchAgainst compares this program with the holdfast-sim and guest.wasm in dir. It returns the exit status: 1 if the
// ratio of their speeds is below minLoaded under load, or below minIdle for an idle cluster.
func BenchAgainst(ctx context.Context, s Scenario, dir string, minLoaded, minIdle float64, stdout io.Writer) (int, error) {
	other := simulator{program: filepath.Join(dir, "holdfast-sim"), module: filepath.Join(dir, "guest.wasm")}
	for _, file := range []string{other.program, other.module} {
		if _, err := os.Stat(file); err != nil {
			return 0, Usagef("against: %s: %v; run make guest in the baseline build and specify its bin directory",
				file, errors.Unwrap(err))
		}
	}
	self, err := os.Executable()
	if err != nil {
		return 0, fmt.Errorf("against: locate the current executable: %w", err)
	}
	module, err := s.hashes()
	if err != nil {
		return 0, err
	}
	fmt.Fprintf(stdout,
		"module=%s commit=%s: alternating with baseline %s, 3 members; virtual seconds per CPU second\n",
		module, s.Commit, other.program)
	return compareSpeed(ctx, callSweep(s.CacheDir), simulator{program: self, module: s.Module}, other,
		[]float64{minLoaded, minIdle}, stdout)
}
