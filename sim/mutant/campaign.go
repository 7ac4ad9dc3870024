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

// ErrCampaign is wrapped by errors about a run that says nothing about its module: it could not be
// run, or ended without a verdict that counts.
var ErrCampaign = errors.New("campaign")

// Outcome is the result of one run.
type Outcome struct {
	Verdict sim.Verdict
	// Checker is the checker that found the fault, or the verdict if it was not a checker.
	Checker string
	// Detail describes it in one line.
	Detail string
	// CPU is the processor time of the run, user and system.
	CPU time.Duration
}

// Red reports whether the run found a fault of the cluster. A run without a conclusion, or one that
// was not deterministic, found none.
func (o Outcome) Red() bool {
	switch o.Verdict {
	case sim.VerdictSafety, sim.VerdictLiveness, sim.VerdictCrash:
		return true
	}
	return false
}

// Play runs one seed with the mutant that has this ID. An error ends the campaign. A fault of the
// cluster is not an error.
type Play func(ctx context.Context, id string, seed uint64) (Outcome, error)

// Campaign describes the search for the fault of a build.
type Campaign struct {
	// Play is required.
	Play Play
	// Budget is the CPU time after which no new seed is started; 0: DefaultBudget.
	Budget time.Duration
	// First is the first seed. The others follow it one by one. Use seeds that were not used to
	// tune the simulator.
	First uint64
	// Played, if set, is called after every run.
	Played func(seed uint64, o Outcome)
}

// Score is the result of a campaign.
type Score struct {
	// Seeds is the number of runs, CPU their total time, and Seed the last one.
	Seeds int
	Seed  uint64
	CPU   time.Duration
	// Outcome is the first failed run; meaningful if Caught.
	Caught  bool
	Outcome Outcome
	// Undecided counts runs without a conclusion. They are included in Seeds and CPU.
	Undecided int
}

// Hunt runs new seeds with the mutant that has this ID until the first one fails, or until the
// budget is spent. At least one seed runs. If it returns an error the score has the runs before it.
func (c Campaign) Hunt(ctx context.Context, id string) (Score, error) {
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
		o, err := c.Play(ctx, id, seed)
		if err != nil {
			return s, fmt.Errorf("%w: %s: seed 0x%x: %w", ErrCampaign, id, seed, err)
		}
		s.Seeds++
		s.Seed = seed
		s.CPU += o.CPU
		if c.Played != nil {
			c.Played(seed, o)
		}
		switch {
		case o.Red():
			s.Caught, s.Outcome = true, o
			return s, nil
		case o.Verdict != sim.VerdictOK:
			s.Undecided++
		}
	}
	return s, nil
}
