package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/suite"
	"holdfast/sim/fault"
)

// Limits of the options.
const (
	MinNodes        = 1
	MaxNodes        = 7
	MinDuration     = 8 * time.Second
	MaxDuration     = 24 * time.Hour
	MaxPace         = time.Hour
	maxOpsPerSecond = 10_000
)

// Options holds a seed and the choices that override it. Except for Duration, a zero field leaves the choice to the
// seed.
type Options struct {
	Seed uint64
	// Duration is the virtual time during which clients send requests, from MinDuration to MaxDuration. Fault runs
	// take twice as long; see IsFaultRun. Recovery runs and harmless runs take four times as long.
	Duration time.Duration
	// Nodes is the number of members, from MinNodes to MaxNodes. It selects a static cluster, unless Formation is set.
	Nodes int
	// Formation is one of FormationModes, or AnyFormation. Some modes override Nodes.
	Formation string
	// Workloads and Faults list names from suite.Workloads and fault.Names. An empty, non-nil list selects none.
	Workloads, Faults []string
	// Schedule is ScheduleUniform or SchedulePriority.
	Schedule string
	// OpsPerSecond is the target rate across all clients.
	OpsPerSecond int64
	// Pace is the mean gap between episodes, and the mean interval between degradations, up to MaxPace.
	Pace time.Duration
	// MixedVersions makes some members start on an earlier version.
	MixedVersions bool
	// Recovery selects a recovery run; see IsRecoveryRun.
	Recovery bool
	// Harmless selects a harmless run; see IsHarmlessRun.
	Harmless bool
}

// Check returns an error that identifies an invalid option.
func (o *Options) Check() error {
	switch {
	case o.Nodes != 0 && (o.Nodes < MinNodes || o.Nodes > MaxNodes):
		return fmt.Errorf("nodes: %d; must be between %d and %d", o.Nodes, MinNodes, MaxNodes)
	case o.Duration < MinDuration || o.Duration > MaxDuration:
		return fmt.Errorf("duration: %v; must be between %v and %v", o.Duration, MinDuration, MaxDuration)
	case o.Pace < 0 || o.Pace > MaxPace:
		return fmt.Errorf("%v between faults; must be at most %v", o.Pace, MaxPace)
	case o.OpsPerSecond < 0 || o.OpsPerSecond > maxOpsPerSecond:
		return fmt.Errorf("%d operations per second; must be at most %d", o.OpsPerSecond, maxOpsPerSecond)
	case len(o.Workloads) > maxWorkloads:
		return fmt.Errorf("%d workloads; must be at most %d", len(o.Workloads), maxWorkloads)
	case o.Schedule != "" && o.Schedule != ScheduleUniform && o.Schedule != SchedulePriority:
		return fmt.Errorf("schedule: %q; use %s or %s", o.Schedule, ScheduleUniform, SchedulePriority)
	case o.Formation != "" && o.Formation != AnyFormation && !slices.Contains(FormationModes(), o.Formation):
		return fmt.Errorf("formation: %q; valid values: %s", o.Formation, strings.Join(FormationModes(), " "))
	case o.Formation != "" && (o.MixedVersions || o.idle()):
		return fmt.Errorf("formation: %q requires a single version and at least one workload", o.Formation)
	}
	for _, name := range o.Workloads {
		if !slices.Contains(suite.Workloads(), name) {
			return fmt.Errorf("workload: %q; valid values: %s", name, strings.Join(suite.Workloads(), " "))
		}
	}
	if err := cmp.Or(o.checkHarmless(), o.checkRecovery()); err != nil {
		return err
	}
	p := Draw(*o)
	for _, name := range o.Faults {
		if !slices.Contains(fault.Names(), name) {
			return fmt.Errorf("fault: %q; valid values: %s", name, strings.Join(fault.Names(), " "))
		}
		if needs := specOf(name).Needs; !p.provides(needs) {
			return fmt.Errorf("fault: %q requires %s, which the other options rule out", name, needs)
		}
	}
	return nil
}

// idle reports whether the options specify a run without clients.
func (o *Options) idle() bool { return o.Workloads != nil && len(o.Workloads) == 0 }

// requires reports whether one of the specified faults has the given requirement.
func (o *Options) requires(needs fault.Requirement) bool {
	return slices.ContainsFunc(o.Faults, func(name string) bool { return specOf(name).Needs == needs })
}

// specOf returns the description of the action in one of fault.Names, restricted to the name's variant if it has one.
func specOf(name string) fault.Spec {
	action, variant, ok := strings.Cut(name, "/")
	spec, _ := fault.Lookup(fault.Action(action))
	if ok {
		spec.Variants = []fault.Variant{fault.Variant(variant)}
	}
	return spec
}
