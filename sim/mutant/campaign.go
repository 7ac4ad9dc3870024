package mutant

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/sim"
)

// DefaultBudget is the CPU time within which a mutant should be caught.
const DefaultBudget = 3 * time.Minute

// maxSeeds bounds a campaign whose runs take no measurable time.
const maxSeeds = 100_000

// ErrCampaign is wrapped by the errors of [Campaign.Run], which mean that a run could not be completed.
var ErrCampaign = errors.New("campaign")

// RunResult is the result of one run.
type RunResult struct {
	Verdict sim.Verdict
	// Checker is the checker that detected the bug, or the verdict if no checker did.
	Checker string
	// Detail is a one-line description of the failure.
	Detail string
	// CPU is the user and system CPU time of the run.
	CPU time.Duration
}

// Failed reports whether the run detected a bug. It is false for inconclusive and nondeterministic runs.
func (o RunResult) Failed() bool {
	switch o.Verdict {
	case sim.VerdictSafety, sim.VerdictLiveness, sim.VerdictCrash:
		return true
	}
	return false
}

// RunFunc runs one seed with the given mutant. An error aborts the campaign; a detected bug is not an error.
type RunFunc func(ctx context.Context, id string, seed uint64) (RunResult, error)

// Campaign configures the search for a seed that catches a mutant.
type Campaign struct {
	// RunSeed is required.
	RunSeed RunFunc
	// Budget is the CPU time after which no new seed is started. Zero means DefaultBudget.
	Budget time.Duration
	// First is the first of the consecutive seeds to run. Avoid seeds that were used to tune the simulator.
	First uint64
	// OnResult, if set, is called after every run.
	OnResult func(seed uint64, o RunResult)
}

// Score is the result of a campaign.
type Score struct {
	// Seeds is the number of runs, Seed is the last seed, and CPU is the total CPU time.
	Seeds int
	Seed  uint64
	CPU   time.Duration
	// If Caught is set, Outcome describes the run that caught the mutant.
	Caught bool
	Result RunResult
	// Undecided counts inconclusive runs. They are included in Seeds and CPU.
	Undecided int
}

// Run runs seeds with the given mutant until a run fails or the budget is exhausted. It always runs at least one seed.
// On error, the score covers the completed runs.
func (c Campaign) Run(ctx context.Context, id string) (Score, error) {
	budget := c.Budget
	if budget == 0 {
		budget = DefaultBudget
	}
	var s Score
	for s.Seeds == 0 || s.CPU < budget && s.Seeds < maxSeeds {
		seed := c.First + uint64(s.Seeds)
		if err := ctx.Err(); err != nil {
			return s, fmt.Errorf("%w: %s: seed 0x%x: %w", ErrCampaign, id, seed, context.Cause(ctx))
		}
		o, err := c.RunSeed(ctx, id, seed)
		if err != nil {
			return s, fmt.Errorf("%w: %s: seed 0x%x: %w", ErrCampaign, id, seed, err)
		}
		s.Seeds++
		s.Seed = seed
		s.CPU += o.CPU
		if c.OnResult != nil {
			c.OnResult(seed, o)
		}
		switch {
		case o.Failed():
			s.Caught = true
			s.Result = o
			return s, nil
		case o.Verdict != sim.VerdictOK:
			s.Undecided++
		}
	}
	return s, nil
}
