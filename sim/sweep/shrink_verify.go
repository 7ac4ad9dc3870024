package sweep

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/sim"
)

// Target size of a mutant's shrunk log.
const (
	shrunkFaults  = 6
	shrunkClients = 3
)

// verification is the result of verifying one shrunk log.
type verification struct {
	failures []string // descriptions of the failed checks
}

// VerifyShrinking shrinks the logs that [Mutants] saved in dir and checks the results. o must specify the module
// without mutants. It returns exit status 1 if fewer than minimum logs reach the target size.
func VerifyShrinking(ctx context.Context, o ShrinkOptions, dir string, minimum int, stdout, stderr io.Writer) (int, error) {
	logs, err := filepath.Glob(filepath.Join(dir, "M*.log"))
	if err != nil || len(logs) == 0 {
		return 0, Usagef("directory: %s contains no mutant logs; create them with mutants --keep", dir)
	}
	held := 0
	for _, o.Log = range logs {
		var output bytes.Buffer
		var p verification
		err := shrinkFile(ctx, o, o.Log+ShrunkSuffix, &output, stderr, func(sh *shrinking, small *runResult) error {
			return sh.prove(ctx, small, &p)
		})
		if err != nil {
			return 0, fmt.Errorf("%s: %w", o.Log, err)
		}
		word := "ok"
		if len(p.failures) > 0 {
			word = "failed: " + strings.Join(p.failures, "; ")
		} else {
			held++
		}
		fmt.Fprintf(stdout, "%s %s\n  %s\n",
			strings.TrimSuffix(filepath.Base(o.Log), ".log"), strings.TrimSpace(indent(output.String())), word)
	}
	verdict, code := "ok", 0
	if held < minimum {
		verdict, code = "failed", exitFailed
	}
	fmt.Fprintf(stdout, "shrunk logs=%d hold=%d expect=%d verdict=%s\n", len(logs), held, minimum, verdict)
	return code, nil
}

// prove verifies a shrunk log. The caller has already checked that it fails in the same checker.
func (sh *shrinking) prove(ctx context.Context, small *runResult, p *verification) error {
	d, err := sim.ReadDecisions(bytes.NewReader(small.log))
	if err != nil {
		return err
	}
	lacks := func(format string, args ...any) { p.failures = append(p.failures, fmt.Sprintf(format, args...)) }
	if n := len(d.Faults); n > shrunkFaults {
		lacks("%d faults; expected at most %d", n, shrunkFaults)
	}
	if n := countClients(d); n > shrunkClients {
		lacks("%d clients; expected at most %d", n, shrunkClients)
	}
	again, err := sh.try(ctx, sh.Scenario.Module, d)
	if err != nil {
		return err
	}
	if !sh.sameFailure(&again) || again.report.Hash != small.report.Hash {
		lacks("the replay has verdict %s in %s with hash %s", again.verdict(), again.fired(), again.report.Hash)
	}
	clean, err := sh.control(ctx, d)
	if err != nil {
		return err
	}
	if clean.verdict() != sim.VerdictOK {
		lacks("the clean build has verdict %s in %s", clean.verdict(), clean.fired())
	}
	for i := range d.Faults {
		without := *d
		without.Faults = slices.Delete(slices.Clone(d.Faults), i, i+1)
		o, err := sh.try(ctx, sh.Scenario.Module, &without)
		if err != nil {
			return err
		}
		if o.verdict() != sim.VerdictOK {
			lacks("without fault %d (%s), the verdict is %s in %s",
				d.Faults[i].ID, d.Faults[i].Action, o.verdict(), o.fired())
		}
	}
	return nil
}

func countClients(d *sim.Decisions) int {
	n := 0
	for _, w := range d.Plan.Workloads {
		n += w.Clients
	}
	return n
}
