package sweep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/sim/mutant"
	"holdfast/sim/mutant/site"
)

// cleanTestTimeout bounds one Go test without a mutant.
const cleanTestTimeout = 5 * time.Minute

// serverPackages matches the packages whose tests can kill a mutant. Much of the code is tested from a higher layer.
var serverPackages = []string{
	"holdfast/kernel/...", "holdfast/wal/...", "holdfast/transport/...", "holdfast/node/...", "holdfast/httpd/...",
}

// TestScore is the result of [MutantTests].
type TestScore struct {
	Killed    int
	Survivors []string // IDs
	// CleanFailed is the number of tests that failed without a mutant, and therefore killed nothing.
	CleanFailed int
}

// testStage holds the state of [MutantTests].
type testStage struct {
	MutantOptions
	patterns []string
	slack    time.Duration // added to the timeout of a test with a mutant
	stdout   io.Writer
	bar      *progress

	build  *mutant.TestBuild
	passed []cleanTest // fastest first
	score  TestScore
}

// cleanTest is the result of a Go test without a mutant.
type cleanTest struct {
	mutant.Test
	elapsed time.Duration
	output  string
	err     error
}

// testTrial is the result of the Go tests for one mutant.
type testTrial struct {
	mutant.Mutant
	runs, candidates int
	elapsed          time.Duration
	killer           string // the test that failed and how; empty if the mutant survived
}

// MutantTests searches for a Go test that fails with each mutant but passes without it.
//
// Every test first runs without a mutant, in its own process. A mutant then runs only the tests that reached it: all in
// its own package, and then the others, fastest first, until its budget is exhausted.
func MutantTests(ctx context.Context, o MutantOptions, stdout, stderr io.Writer) (TestScore, error) {
	s := &testStage{MutantOptions: o, patterns: serverPackages, slack: spinSlack, stdout: stdout, bar: newProgress(stderr)}
	return s.run(ctx)
}

func (s *testStage) run(ctx context.Context) (_ TestScore, err error) {
	if s.build, err = mutant.NewTestBuild(ctx, s.selected(), nil); err != nil {
		return TestScore{}, err
	}
	defer s.build.Close()
	packages, err := mutant.Packages(ctx, s.patterns, s.selected())
	if err != nil {
		return TestScore{}, err
	}
	var tests []mutant.Test
	collect := func(list []mutant.Test) { tests = append(tests, list...) }
	if err := runAll(ctx, s, "test binaries built", packages, s.build.List, collect); err != nil {
		return TestScore{}, err
	}
	if err := runAll(ctx, s, "tests run without a mutant", tests, s.runClean, s.addClean); err != nil {
		return TestScore{}, err
	}
	slices.SortFunc(s.passed, func(a, b cleanTest) int { return cmp.Compare(a.elapsed, b.elapsed) })
	err = runAll(ctx, s, "mutants run against the tests", s.selected(), s.try, s.addTrial)
	return s.score, err
}

// runAll is like each, but displays its progress and stops at the first error.
func runAll[J, R any](
	ctx context.Context, s *testStage, activity string, jobs []J, do func(context.Context, J) (R, error), done func(R),
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer s.bar.clear()
	finished := 0
	each(ctx, s.Jobs, iterate(jobs),
		func(job J) R {
			r, err := do(ctx, job)
			if err != nil {
				cancel(err)
			}
			return r
		},
		func(r R) {
			if ctx.Err() == nil {
				finished++
				done(r)
			}
		},
		func() { s.bar.show(fmt.Sprintf("%d of %d %s", finished, len(jobs), activity)) })
	return context.Cause(ctx)
}

func (s *testStage) runClean(ctx context.Context, test mutant.Test) (cleanTest, error) {
	var output strings.Builder
	elapsed, err := s.build.Run(ctx, test, "", cleanTestTimeout, &output)
	if err != nil && !errors.Is(err, mutant.ErrTestFailed) {
		return cleanTest{}, err
	}
	return cleanTest{Test: test, elapsed: elapsed, output: output.String(), err: err}, nil
}

func (s *testStage) addClean(test cleanTest) {
	if test.err == nil {
		s.passed = append(s.passed, test)
		return
	}
	s.score.CleanFailed++
	s.bar.clear()
	fmt.Fprintf(s.stdout, "without a mutant: %v: %v\n%s\n", test.Test, test.err, indent(test.output))
}

// candidates returns the tests that can kill a mutant, starting with its own package.
func (s *testStage) candidates(m mutant.Mutant) []cleanTest {
	var own, others []cleanTest
	for _, test := range s.passed {
		reached := strings.Contains(test.output, site.Name(m.ID)) || m.Standalone && test.Imports(m)
		switch {
		case reached && test.Contains(m):
			own = append(own, test)
		case reached:
			others = append(others, test)
		}
	}
	return append(own, others...)
}

// try runs tests until one kills the mutant or the budget is exhausted.
func (s *testStage) try(ctx context.Context, m mutant.Mutant) (t testTrial, err error) {
	build := s.build
	if m.Standalone {
		if build, err = mutant.NewTestBuild(ctx, nil, m.Edits); err != nil {
			return t, fmt.Errorf("%s: %w", m.ID, err)
		}
		defer build.Close()
	}
	tests := s.candidates(m)
	t = testTrial{Mutant: m, candidates: len(tests)}
	for _, test := range tests {
		if t.elapsed >= s.Budget && !test.Contains(m) {
			break
		}
		elapsed, err := build.Run(ctx, test.Test, m.ID, spinFactor*test.elapsed+s.slack, nil)
		t.runs++
		t.elapsed += elapsed
		if errors.Is(err, mutant.ErrTestFailed) {
			t.killer = fmt.Sprintf("%v (%v)", test.Test, err)
			break
		}
		if err != nil {
			return t, fmt.Errorf("%s: %w", m.ID, err)
		}
	}
	return t, nil
}

func (s *testStage) addTrial(t testTrial) {
	result := "passed"
	if t.killer == "" {
		s.score.Survivors = append(s.score.Survivors, t.ID)
	} else {
		s.score.Killed++
		result = "killed by " + t.killer
	}
	s.bar.clear()
	fmt.Fprintf(s.stdout, "%s %s tests=%d/%d time=%.1fs\n", t.ID, result, t.runs, t.candidates, t.elapsed.Seconds())
	if s.Verbose {
		fmt.Fprintln(s.stdout, indent(t.Fault))
	}
}
