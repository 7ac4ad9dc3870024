package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"holdfast/cmd/internal/program"
	"holdfast/sim"
	"holdfast/sim/mutant"

	"github.com/urfave/cli/v3"
)

// mutantsFrom is the default for the first seed.
const mutantsFrom = "0xca7c4000"

func mutantFlags() []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{Name: "budget", Value: mutant.DefaultBudget, Usage: "CPU time after which a campaign stops starting new seeds"},
		&cli.IntFlag{Name: "campaigns", Value: 1, Usage: "`NUMBER` of campaigns per mutant, each with different seeds; at least half must catch the mutant"},
		&cli.StringSliceFlag{Name: "only", Usage: "`IDS` of the mutants to test, such as M01,M05 (default: all)"},
		&cli.StringFlag{Name: "from", Value: mutantsFrom, Usage: "`NUMBER` of the first seed; use a value that has not been used before"},
		&cli.IntFlag{Name: "jobs", Value: 2, Usage: "number of mutants to test in parallel"},
		&cli.StringFlag{Name: "out", Value: "bin/mutants.md", Usage: "write the results table to `FILE`; with --only, the default is standard output"},
		&cli.StringFlag{Name: "keep", Usage: "save the module with the mutants and the decision logs of failed runs in `DIRECTORY` (default: discard them)"},
	}
}

// maxCampaigns is the maximum of --campaigns.
const maxCampaigns = 100

// maxMissed is how many of all mutants may be missed, because some faults need situations that no
// seed may cause in time. If mutants are selected by name all must be caught.
const maxMissed = 2

// hunt is one or more campaigns against several mutants.
type hunt struct {
	scenario  scenario // of every run, without the seed and the module
	campaign  mutant.Campaign
	campaigns int
	maxMissed int
	jobs      int
	dir       string // for modules, compiled modules, and logs
	keep      bool
	play      player
	build     func(ctx context.Context, list []mutant.Mutant, out string) error
	stdout    io.Writer
	bar       *progress
	runs      atomic.Int64 // number of finished runs
}

// huntResult is the result for one mutant.
type huntResult struct {
	row mutant.Row
	red *outcome // the first failed run, nil if there was none
	err error
}

func huntMutants(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	h, list, err := readHunt(c, stdout, stderr)
	if err != nil {
		return 0, err
	}
	ws := &workers{}
	defer ws.close()
	h.play = ws.play
	if h.keep = h.dir != ""; !h.keep {
		if h.dir, err = os.MkdirTemp("", "holdfast-mutants"); err != nil {
			return 0, fmt.Errorf("create module directory: %w", err)
		}
		defer os.RemoveAll(h.dir)
	} else if err := os.MkdirAll(h.dir, 0o755); err != nil {
		return 0, usagef("keep: %w; specify a directory that can be created", err)
	}
	page := &mutant.Report{Budget: h.campaign.Budget, Campaigns: h.campaigns, Command: h.command(c)}
	ok, err := h.run(ctx, list, page)
	h.bar.clear()
	if err != nil {
		return 0, errors.Join(err, mutant.WriteTable(stdout, page)) // write what there is, but not to the file of a complete page
	}
	if err := writeTable(c, page, stdout); err != nil {
		return 0, err
	}
	fmt.Fprintf(stdout, "mutants from=0x%x campaigns=%d caught=%d survived=%d clean-seeds=%d verdict=%s\n",
		h.campaign.First, h.campaigns, page.Caught(), page.Missed(), page.Clean.Seeds, map[bool]string{true: "ok", false: "failed"}[ok])
	if !ok {
		return program.ExitFailed, nil
	}
	return 0, nil
}

func readHunt(c *cli.Command, stdout, stderr io.Writer) (*hunt, []mutant.Mutant, error) {
	if _, err := program.Arguments(c, 0, 0); err != nil {
		return nil, nil, err
	}
	s, err := readScenario(c)
	if err != nil {
		return nil, nil, err
	}
	h := &hunt{
		scenario: s, campaigns: c.Int("campaigns"), maxMissed: maxMissed, dir: c.String("keep"), build: mutant.Build, stdout: stdout,
		bar: newProgress(stderr),
	}
	if h.campaigns < 1 || h.campaigns > maxCampaigns {
		return nil, nil, usagef("campaigns: invalid value %d; must be between 1 and %d", h.campaigns, maxCampaigns)
	}
	if h.campaign.Budget = c.Duration("budget"); h.campaign.Budget <= 0 {
		return nil, nil, usagef("budget: invalid value %v; must be greater than zero", h.campaign.Budget)
	}
	if h.campaign.First, err = readSeed(c, "from"); err != nil {
		return nil, nil, err
	}
	if h.jobs, err = readJobs(c); err != nil {
		return nil, nil, err
	}
	list := mutant.All()
	if c.IsSet("only") {
		list, h.maxMissed = nil, 0
		for _, id := range c.StringSlice("only") {
			m, known := mutant.ByID(id)
			if !known {
				return nil, nil, usagef("only: unknown mutant %q; valid IDs: %s", id, strings.Join(ids(mutant.All()), " "))
			}
			list = append(list, m)
		}
	}
	_, err = readModule(s.module)
	return h, list, err
}

func ids(list []mutant.Mutant) []string {
	out := make([]string, 0, len(list))
	for i := range list {
		out = append(out, list[i].ID)
	}
	return out
}

// command returns the command that makes the same page again.
func (h *hunt) command(c *cli.Command) string {
	command := fmt.Sprintf("holdfast-sim mutants --from 0x%x --budget %v %s", h.campaign.First, h.campaign.Budget, strings.Join(h.scenario.flags(), " "))
	if h.campaigns > 1 {
		command += fmt.Sprintf(" --campaigns %d", h.campaigns)
	}
	if c.IsSet("only") {
		command += " --only " + strings.Join(c.StringSlice("only"), ",")
	}
	return command
}

// first returns the first seed of a campaign.
func (h *hunt) first(campaign int) uint64 { return h.campaign.First + uint64(campaign)*mutant.Apart }

// run plays seeds against every mutant, and then plays all these seeds with the clean module. It
// fills the page, and reports whether enough mutants were caught and the clean module had no
// failure.
func (h *hunt) run(ctx context.Context, list []mutant.Mutant, page *mutant.Report) (bool, error) {
	s := h.scenario
	s.module, s.cache = filepath.Join(h.dir, "mutants.wasm"), filepath.Join(h.dir, "compiled")
	defer os.RemoveAll(s.cache) // it is large
	if err := h.build(ctx, list, s.module); err != nil {
		return false, err
	}
	if err := warm(ctx, h.play, s); err != nil {
		return false, err
	}
	var failed error
	each(ctx, h.jobs, within(list),
		func(m mutant.Mutant) huntResult { return h.hunt(ctx, s, m) },
		func(q huntResult) {
			if q.err != nil {
				failed = errors.Join(failed, q.err)
				return
			}
			page.Rows = append(page.Rows, q.row)
			failed = errors.Join(failed, h.printResult(&q))
		},
		func() {
			h.bar.show(fmt.Sprintf("%d of %d mutants tested, %d caught, %d runs", len(page.Rows), len(list), page.Caught(), h.runs.Load()))
		})
	slices.SortFunc(page.Rows, func(a, b mutant.Row) int { return mutant.Compare(a.Mutant, b.Mutant) })
	if err := errors.Join(failed, context.Cause(ctx)); err != nil {
		return false, err
	}
	if err := warm(ctx, h.play, h.scenario); err != nil {
		return false, err
	}
	var err error
	page.Clean, err = h.clean(ctx, h.spent(page))
	// As in a sweep, more than one undecided seed in a hundred is too many.
	return err == nil && page.Missed() <= h.maxMissed && !page.Clean.Caught && 100*page.Clean.Undecided <= page.Clean.Seeds, err
}

// spent lists the seeds that were played against any mutant.
func (h *hunt) spent(page *mutant.Report) (seeds []uint64) {
	for i := range h.campaigns {
		most := 0 // for the mutant that took most
		for _, row := range page.Rows {
			most = max(most, row.Scores[i].Seeds)
		}
		for n := range uint64(most) {
			seeds = append(seeds, h.first(i)+n)
		}
	}
	return seeds
}

// hunt runs seeds with one mutant, in each campaign until it is caught or the budget is spent.
func (h *hunt) hunt(ctx context.Context, s scenario, m mutant.Mutant) huntResult {
	q := huntResult{row: mutant.Row{Mutant: m}}
	s.mutant = m.ID
	var last outcome
	campaign := h.campaign
	campaign.Play = func(ctx context.Context, _ string, seed uint64) (mutant.Outcome, error) {
		last = h.play(ctx, s.with(seed))
		h.runs.Add(1)
		return outcomeOf(&last)
	}
	for i := range h.campaigns {
		campaign.First = h.first(i)
		var score mutant.Score
		if score, q.err = campaign.Hunt(ctx, m.ID); q.err != nil {
			return q
		}
		q.row.Scores = append(q.row.Scores, score)
		if score.Caught && q.red == nil {
			red := last
			q.red = &red
		}
	}
	return q
}

// tell prints the result for a mutant, and keeps the log of the first run that caught it if that
// was requested.
func (h *hunt) printResult(q *huntResult) error {
	h.bar.clear()
	for i := range q.row.Scores {
		s := &q.row.Scores[i]
		result := "survived"
		if s.Caught {
			result = fmt.Sprintf("caught by seed=0x%x verdict=%s fired=%s", s.Seed, s.Outcome.Verdict, s.Outcome.Checker)
		}
		fmt.Fprintf(h.stdout, "%s  %d seeds, %d undecided, %.1f CPU s: %s\n", q.row.ID, s.Seeds, s.Undecided, s.CPU.Seconds(), result)
	}
	if !h.keep || q.red == nil {
		return nil
	}
	name := filepath.Join(h.dir, q.row.ID+".log")
	if err := os.WriteFile(name, q.red.log, 0o644); err != nil {
		return fmt.Errorf("save the run that caught %s: %w", q.row.ID, err)
	}
	_, err := fmt.Fprintf(h.stdout, "  %s\n", replayCommand(name, q.red.scenario))
	return err
}

// outcomeOf converts the result of a child process. A run with a report but without a verdict is
// undecided. One without a report is an error.
func outcomeOf(o *outcome) (mutant.Outcome, error) {
	if o.report == nil {
		return mutant.Outcome{}, o.err
	}
	first, _, _ := strings.Cut(o.detail(), "\n")
	return mutant.Outcome{Verdict: o.verdict(), Checker: o.fired(), Detail: first, CPU: o.cpu}, nil
}

// clean plays the seeds that were used for mutants with the module without a fault.
func (h *hunt) clean(ctx context.Context, seeds []uint64) (mutant.Score, error) {
	var score mutant.Score
	var failed error
	next := within(seeds)
	each(ctx, h.jobs,
		func() (scenario, bool) {
			seed, more := next()
			return h.scenario.with(seed), more && failed == nil
		},
		func(s scenario) outcome { return h.play(ctx, s) },
		func(o outcome) {
			out, err := outcomeOf(&o)
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("clean module: %w", err))
				return
			}
			score.Seeds++
			score.CPU += out.CPU
			switch {
			case out.Red():
				if !score.Caught || o.scenario.seed < score.Seed {
					score.Caught, score.Seed, score.Outcome = true, o.scenario.seed, out
				}
			case out.Verdict != sim.VerdictOK:
				score.Undecided++
			default:
				return
			}
			h.bar.clear()
			fmt.Fprintf(h.stdout, "clean module: seed=0x%x verdict=%s fired=%s\n%s\n  holdfast-sim run %s\n", o.scenario.seed, out.Verdict, out.Checker,
				indent(o.detail()), strings.Join(o.scenario.args(), " "))
		},
		func() { h.bar.show(fmt.Sprintf("clean module: %d of %d seeds", score.Seeds, len(seeds))) })
	if err := errors.Join(failed, context.Cause(ctx)); err != nil {
		return score, err
	}
	fmt.Fprintf(h.stdout, "clean module: %d seeds, %.1f CPU s\n", score.Seeds, score.CPU.Seconds())
	return score, nil
}

// writeTable writes the page. A page with only some of the mutants must not replace the complete
// one by default.
func writeTable(c *cli.Command, page *mutant.Report, stdout io.Writer) error {
	if c.IsSet("only") && !c.IsSet("out") {
		return mutant.WriteTable(stdout, page)
	}
	w, closeFile, err := create(c.String("out"))
	if err != nil {
		return err
	}
	if w == nil {
		return nil
	}
	return errors.Join(mutant.WriteTable(w, page), closeFile())
}
