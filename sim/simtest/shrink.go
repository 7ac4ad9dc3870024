package simtest

import (
	"context"
	"fmt"
	"slices"
	"strings"
)

// timings is the number of variants of the engine's random numbers with which shrink tries each removal.
const timings = 4

// shrink removes faults while a failure of the same kind remains. A removal changes the rest of the run, so the result is
// not minimal: a remaining fault may matter only for its effect on timing.
func (s *simulator) shrink(ctx context.Context, f *failure) *failure {
	if f.kind == unchecked || f.kind == stopped {
		return f
	}
	stuck := false
	try := func(faults, timings uint64) {
		var ids []runID
		for i := uint64(0); i < timings && faults != f.id.faults && ctx.Err() == nil && !stuck; i++ {
			ids = append(ids, runID{seed: f.id.seed, faults: faults, timing: f.id.timing ^ i})
		}
		for o := range s.runAll(ctx, slices.Values(ids)) {
			switch next := o.failure; {
			case next != nil && next.kind == f.kind:
				f = next
				return
			case next != nil && next.kind == stopped && s.runtime.Lost():
				f.err = fmt.Errorf("%w\nwhile removing faults, SIMTEST=%v stopped: %w", f.err, next.id, next.err)
				stuck = true
				return
			}
		}
	}
	try(0, 1)
	// Without a later fault, the run stays the same for longer, so that removal is more likely to keep the failure.
	for i := maxFaults - 1; i >= 0; i-- {
		if begun := f.begunFaults(); begun&(1<<i) != 0 {
			try(begun&^(1<<i), timings)
		}
	}
	try(f.begunFaults(), 1)
	return f
}

// begunFaults returns the bits of the faults that began before the failure. They begin in the order of their bits.
func (f *failure) begunFaults() uint64 {
	later := f.id.faults
	for _, l := range f.log {
		if l.Host == faultHost && !strings.HasPrefix(l.Text, "end of ") {
			later &= later - 1
		}
	}
	return f.id.faults &^ later
}

// diskHint returns a line for the report if a failure seems to need the strict disk, or an empty string.
func (s *simulator) diskHint(ctx context.Context, f *failure) string {
	if !f.strictLoss || f.kind == stopped || f.kind == idle {
		return ""
	}
	lenient := *s
	lenient.Ext4 = true
	if lenient.run(ctx, f.id, nil).failure != nil {
		return ""
	}
	return "hint:   this run passes with System.Ext4, so the server may rely on ext4, for example by not syncing a directory\n"
}
