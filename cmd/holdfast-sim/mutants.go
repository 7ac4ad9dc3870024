package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"holdfast/cmd/internal/program"
	"holdfast/sim/mutant"
	"holdfast/sim/sweep"

	"github.com/urfave/cli/v3"
)

const mutantsFrom = "0xca7c4000"

func mutantFlags() []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{
			Name:  "budget",
			Value: mutant.DefaultBudget,
			Usage: "CPU time after which a campaign stops starting new seeds",
		},
		&cli.IntFlag{
			Name:  "campaigns",
			Value: 1,
			Usage: "`NUMBER` of campaigns per mutant, each with different seeds; at least half must catch the mutant",
		},
		&cli.StringSliceFlag{Name: "only", Usage: "`IDS` of the mutants to test, such as M01,M05 (default: all)"},
		&cli.StringSliceFlag{
			Name:  "patch",
			Usage: "test the bug in this patch `FILE`, such as the output of git diff, instead of the built-in mutants",
		},
		&cli.StringFlag{
			Name:  "from",
			Value: mutantsFrom,
			Usage: "`NUMBER` of the first seed; use a value that has not been used before",
		},
		&cli.IntFlag{Name: "jobs", Value: 2, Usage: "number of mutants to test in parallel"},
		&cli.StringFlag{
			Name:  "out",
			Value: "bin/mutants.md",
			Usage: "write the results table to `FILE`; with --only or --patch, the default is standard output",
		},
		&cli.StringFlag{
			Name:  "keep",
			Usage: "save the decision logs of failed runs in `DIRECTORY` (default: discard them)",
		},
	}
}

func mutantModuleFlags() []cli.Flag { return moduleFlagsFor("bin/mutants.wasm", "the mutants command") }

const maxCampaigns = 100

// maxMissed is the number of mutants that may survive a full run, because some bugs require states that are too rare to
// reach within the budget. Mutants selected with --only or --patch must all be caught.
const maxMissed = 2

func readMutantOptions(c *cli.Command) (*sweep.MutantOptions, []mutant.Mutant, error) {
	s, err := readScenario(c)
	if err != nil {
		return nil, nil, err
	}
	h := &sweep.MutantOptions{Scenario: s, Campaigns: c.Int("campaigns"), MaxMissed: maxMissed, Dir: c.String("keep")}
	if h.Campaigns < 1 || h.Campaigns > maxCampaigns {
		return nil, nil, sweep.Usagef("campaigns: invalid value %d; must be between 1 and %d", h.Campaigns, maxCampaigns)
	}
	h.Campaign.Budget = c.Duration("budget")
	if h.Campaign.Budget <= 0 {
		return nil, nil, sweep.Usagef("budget: invalid value %v; must be greater than zero", h.Campaign.Budget)
	}
	if h.Campaign.First, err = readSeed(c, "from"); err != nil {
		return nil, nil, err
	}
	if h.Jobs, err = readJobs(c); err != nil {
		return nil, nil, err
	}
	if s.Mutant != "" {
		return nil, nil, sweep.Usagef("mutant: not supported by this command; use --only")
	}
	if isPartial(c) {
		h.MaxMissed = 0
	}
	h.Standalone = c.IsSet("patch")
	if h.Standalone && !c.IsSet("module") {
		h.Scenario.Module = sweep.DefaultModule // it contains no mutants
	}
	list, err := selectMutants(c)
	return h, list, err
}

// isPartial reports whether the command tests something other than all built-in mutants.
func isPartial(c *cli.Command) bool { return c.IsSet("only") || c.IsSet("patch") }

func selectMutants(c *cli.Command) ([]mutant.Mutant, error) {
	if !isPartial(c) {
		return mutant.All(), nil
	}
	var list []mutant.Mutant
	for _, id := range c.StringSlice("only") {
		m, known := mutant.ByID(id)
		if !known {
			return nil, sweep.Usagef("only: unknown mutant %q; valid IDs: %s", id, strings.Join(ids(mutant.All()), " "))
		}
		list = append(list, m)
	}
	for _, path := range c.StringSlice("patch") {
		m, err := mutant.Load(path)
		if err != nil {
			return nil, sweep.Usagef("patch: %w", err)
		}
		if slices.Contains(ids(list), m.ID) {
			return nil, sweep.Usagef("patch: %s: another mutant is also named %s; rename the file", path, m.ID)
		}
		list = append(list, m)
	}
	return list, nil
}

func ids(list []mutant.Mutant) []string {
	out := make([]string, 0, len(list))
	for i := range list {
		out = append(out, list[i].ID)
	}
	return out
}

// writeTable writes the results table. With --only or --patch, it writes to standard output by default, so that partial
// results do not overwrite the full table.
func writeTable(c *cli.Command, page *mutant.Report, stdout io.Writer) error {
	if isPartial(c) && !c.IsSet("out") {
		return mutant.WriteTable(stdout, page)
	}
	return writeTo(c.String("out"), stdout, func(w io.Writer) error { return mutant.WriteTable(w, page) })
}

func testMutants(ctx context.Context, c *cli.Command, stdout, stderr io.Writer) (int, error) {
	h, list, err := readMutantOptions(c)
	if err != nil {
		return 0, err
	}
	page := &mutant.Report{Budget: h.Campaign.Budget, Campaigns: h.Campaigns}
	page.Command = fmt.Sprintf("holdfast-sim mutants --from 0x%x --budget %v %s",
		h.Campaign.First, h.Campaign.Budget, strings.Join(h.Scenario.Flags(), " "))
	if h.Campaigns > 1 {
		page.Command += fmt.Sprintf(" --campaigns %d", h.Campaigns)
	}
	if c.IsSet("only") {
		page.Command += " --only " + strings.Join(c.StringSlice("only"), ",")
	}
	for _, path := range c.StringSlice("patch") {
		page.Command += " --patch " + path
	}
	ok, err := sweep.Mutants(ctx, *h, list, page, stdout, stderr)
	if err != nil && len(page.Rows) > 0 { // partial results must not replace a complete file
		err = errors.Join(err, mutant.WriteTable(stdout, page))
	}
	if err == nil {
		err = writeTable(c, page, stdout)
	}
	if err != nil {
		return 0, err
	}
	verdict, code := "ok", 0
	if !ok {
		verdict, code = "failed", program.ExitFailed
	}
	fmt.Fprintf(stdout, "mutants from=0x%x campaigns=%d caught=%d survived=%d clean-seeds=%d verdict=%s\n",
		h.Campaign.First, h.Campaigns, page.Caught(), page.Missed(), page.Clean.Seeds, verdict)
	return code, nil
}
