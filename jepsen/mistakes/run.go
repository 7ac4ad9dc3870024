package mistakes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"holdfast/jepsen/process"
)

// runTime bounds one run of a scenario.
const runTime = 2 * time.Minute

// Config describes a run.
type Config struct {
	Program process.Program
	// Dir is the directory for data and logs, a directory for each run.
	Dir       string
	Scenarios []Scenario
	// Runs is how often each scenario runs. Beside is the number of runs at the same time. Both are
	// at least 1.
	Runs, Beside int
	// Progress gets a line for every run.
	Progress io.Writer
}

// Result is the result of all runs of a scenario.
type Result struct {
	Scenario
	Runs int
	// Acknowledged and Lost count keys.
	Acknowledged, Lost int
	// Said has the lines in which members reported the mistake.
	Said []string
	// Wrong is what was not as expected, one line per run.
	Wrong []string
}

// Run runs all scenarios. An error means that a run could not start or end. Unexpected results are
// in the results.
func Run(ctx context.Context, cfg Config) ([]Result, error) {
	if cfg.Runs < 1 || cfg.Beside < 1 {
		return nil, fmt.Errorf("mistakes: invalid configuration: %d runs, %d in parallel; both must be at least 1", cfg.Runs, cfg.Beside)
	}
	results := make([]Result, len(cfg.Scenarios))
	var (
		mu   sync.Mutex // guards results and errs
		errs error
		wg   sync.WaitGroup
	)
	places := make(chan struct{}, cfg.Beside)
	for n := range cfg.Runs {
		for i, sc := range cfg.Scenarios {
			places <- struct{}{}
			wg.Go(func() {
				defer func() { <-places }()
				s, err := play(ctx, &cfg, sc, fmt.Sprintf("%d-%d", i+1, n+1))
				mu.Lock()
				defer mu.Unlock()
				results[i].Scenario = sc
				results[i].add(s)
				errs = errors.Join(errs, err)
				fmt.Fprintf(cfg.Progress, "%s, run %d: %s\n", sc.Name, n+1, map[bool]string{true: "holds", false: "WRONG"}[s.err == nil])
			})
		}
	}
	wg.Wait()
	return results, errs
}

// play runs a scenario once, in a directory of its own.
func play(ctx context.Context, cfg *Config, sc Scenario, name string) (*stage, error) {
	ctx, cancel := context.WithTimeout(ctx, runTime)
	defer cancel()
	s := &stage{ctx: ctx, program: cfg.Program, dir: filepath.Join(cfg.Dir, name)}
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return s, fmt.Errorf("mistakes: %s: %w", sc.Name, err)
	}
	sc.play(s)
	if err := s.clear(); err != nil {
		return s, fmt.Errorf("mistakes: %s: end the members: %w", sc.Name, err)
	}
	return s, nil
}

func (r *Result) add(s *stage) {
	r.Runs++
	r.Acknowledged += s.acked
	r.Lost += len(s.lost)
	if len(r.Said) < len(s.said) {
		r.Said = slices.Clone(s.said)
	}
	if s.err != nil {
		r.Wrong = append(r.Wrong, filepath.Base(s.dir)+": "+s.err.Error())
	}
}
