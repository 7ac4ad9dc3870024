package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cmd/internal/program"
	"holdfast/sim"

	"github.com/urfave/cli/v3"
)

// The maximum contents of a shrunk log of a planted fault.
const (
	shrunkFaults  = 6
	shrunkClients = 3
)

func shrunkFlags() []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{Name: "budget", Value: defaultShrinkBudget, Usage: "CPU time per log after which shrinking stops, apart from a final check that each fault is required"},
		&cli.IntFlag{Name: "jobs", Value: 2, Usage: "number of parallel runs"},
		&cli.IntFlag{Name: "least", Value: 8, Usage: "number of logs that must shrink to the target size"},
	}
}

// proof is the result of shrinking the log of one planted fault.
type proof struct {
	name    string
	text    string   // description
	lacking []string // limits that it exceeds
}

// proveShrinking shrinks the logs that mutants --keep has left in a directory, and checks the
// results.
func proveShrinking(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	if c.Args().Len() != 1 {
		return 0, usagef("directory: got %d arguments; specify the directory written by mutants --keep", c.Args().Len())
	}
	logs, err := filepath.Glob(filepath.Join(c.Args().First(), "M*.log"))
	if err != nil || len(logs) == 0 {
		return 0, usagef("directory: %s contains no mutant logs; create them with mutants --keep", c.Args().First())
	}
	held := 0
	for _, log := range logs {
		p, err := proveOne(ctx, c, log, stderr)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", log, err)
		}
		word := "ok"
		if len(p.lacking) > 0 {
			word = "failed: " + strings.Join(p.lacking, "; ")
		} else {
			held++
		}
		fmt.Fprintf(stdout, "%s %s\n  %s\n", p.name, p.text, word)
	}
	verdict, code := "ok", 0
	if held < c.Int("least") {
		verdict, code = "failed", program.ExitFailed
	}
	fmt.Fprintf(stdout, "shrunk logs=%d hold=%d expect=%d verdict=%s\n", len(logs), held, c.Int("least"), verdict)
	return code, nil
}

func proveOne(ctx context.Context, c *cli.Command, log string, stderr io.Writer) (*proof, error) {
	d, err := openLog(log)
	if err != nil {
		return nil, err
	}
	sh, err := readShrinking(c, log, d, stderr)
	if err != nil {
		return nil, err
	}
	sh.passes, sh.scenario.module = sh.scenario.module, strings.TrimSuffix(log, ".log")+".wasm"
	for _, module := range []string{sh.scenario.module, sh.passes} {
		if _, err := readModule(module); err != nil {
			return nil, err
		}
	}
	closeAll, err := sh.open()
	if err != nil {
		return nil, err
	}
	defer closeAll()
	var said bytes.Buffer
	small, err := sh.run(ctx, d, &said)
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(log+shrunkSuffix, small.log, 0o644); err != nil {
		return nil, fmt.Errorf("write shrunk log: %w", err)
	}
	p := &proof{name: strings.TrimSuffix(filepath.Base(log), ".log"), text: strings.TrimSpace(strings.ReplaceAll(said.String(), "\n", "\n  "))}
	return p, sh.prove(ctx, small, p)
}

// prove checks a shrunk log. Function run has already checked that it fails in the same checker.
func (sh *shrinking) prove(ctx context.Context, small *outcome, p *proof) error {
	d, err := sim.ReadDecisions(bytes.NewReader(small.log))
	if err != nil {
		return err
	}
	lacks := func(format string, args ...any) { p.lacking = append(p.lacking, fmt.Sprintf(format, args...)) }
	if n := len(d.Faults); n > shrunkFaults {
		lacks("%d faults; expected at most %d", n, shrunkFaults)
	}
	if n := countClients(d); n > shrunkClients {
		lacks("%d clients; expected at most %d", n, shrunkClients)
	}
	again, err := sh.try(ctx, sh.scenario.module, d)
	if err != nil {
		return err
	}
	if !sh.alike(&again) || again.report.Hash != small.report.Hash {
		lacks("the replay has verdict %s in %s with hash %s", again.verdict(), again.fired(), text(again.report.Hash))
	}
	clean, err := sh.try(ctx, sh.passes, d)
	if err != nil {
		return err
	}
	if clean.verdict() != sim.VerdictOK {
		lacks("the clean build has verdict %s in %s", clean.verdict(), clean.fired())
	}
	for i := range d.Faults {
		without := *d
		without.Faults = slices.Delete(slices.Clone(d.Faults), i, i+1)
		o, err := sh.try(ctx, sh.scenario.module, &without)
		if err != nil {
			return err
		}
		if o.verdict() != sim.VerdictOK {
			lacks("without fault %d (%s), the verdict is %s in %s", d.Faults[i].ID, d.Faults[i].Kind, o.verdict(), o.fired())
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
