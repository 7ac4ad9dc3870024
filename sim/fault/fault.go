package fault

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/sim/disk"
	"holdfast/sim/engine"
)

// Fault is one line of a decision log. All times are virtual.
type Fault struct {
	// ID is positive and unique within a run. It also seeds the choices that are made at injection time, such as which
	// sectors a power cut loses.
	ID     int    `json:"id"`
	Action Action `json:"action"`
	// Variant is one of the action's variants, or empty if the action has none.
	Variant Variant `json:"variant,omitempty"`
	Trigger Trigger `json:"trigger"`
	Target  Target  `json:"target"`
	// For is how long the fault lasts, or how long a stopped member stays down. The quiet period ends it early, unless
	// it lasts beyond that in liveness mode.
	For time.Duration `json:"for,omitempty"`
	Parameters
}

// Parameters holds the intensity of a fault. Each action reads only the fields that mention it.
type Parameters struct {
	// Calls is the number of host calls that a process still makes before a Kill or PowerCut.
	Calls int64 `json:"calls,omitempty"`
	// Operations is the number of disk operations that succeed before a DiskError, or before Recover is interrupted.
	// For DamageFile, it is the maximum number of starts with a damaged file.
	Operations int64 `json:"operations,omitempty"`
	// Delay is the latency that SlowLink and SlowProcess add, the latency that GradualSlowdown finally reaches, the
	// longest leadership in ShortLeaderships, and the longest wait for the other cluster in Impostor and Procedure.
	Delay time.Duration `json:"delay,omitempty"`
	// PerMille is the share of segments that LossyLink, FlakyLink and Corruption affect.
	PerMille int64 `json:"per_mille,omitempty"`
	// Factor is how many times longer an fsync takes with SlowDisk.
	Factor int64 `json:"factor,omitempty"`
	// FreeBytes is the space that FullDisk leaves.
	FreeBytes int64 `json:"free_bytes,omitempty"`
	// DriftPPM is the rate error that ClockRate sets, in parts per million.
	DriftPPM int64 `json:"drift_ppm,omitempty"`
	// Step is how far ClockStep moves the wall clock. It can be negative.
	Step time.Duration `json:"step,omitempty"`
	// ViaAPI makes Recover and Procedure use an HTTP request instead of a command or a signal.
	ViaAPI bool `json:"via_api,omitempty"`
}

// Name returns the action, followed by a slash and the variant if there is one, such as "partition/ring".
func (f *Fault) Name() string {
	if f.Variant == "" {
		return string(f.Action)
	}
	return fmt.Sprintf("%s/%s", f.Action, f.Variant)
}

// Check returns an error that identifies an invalid field, for a run with the given number of machines.
func (f *Fault) Check(machines int) error {
	spec, ok := Lookup(f.Action)
	if !ok {
		return fmt.Errorf("unknown action %q; valid values: %v", f.Action, Actions())
	}
	if !slices.Contains(spec.Variants, f.Variant) && (f.Variant != "" || len(spec.Variants) > 0) {
		return fmt.Errorf("unknown variant %q of %s; valid values: %v", f.Variant, f.Action, spec.Variants)
	}
	if _, ok := LookupEvent(f.Trigger.Event); !ok && f.Trigger.Event != "" {
		return fmt.Errorf("unknown event %q; valid values: %v", f.Trigger.Event, Events())
	}
	if f.Trigger.Gap > 0 && f.Trigger.After != 0 {
		return errors.New("an episode cannot be a follow-up; remove trigger.gap or trigger.after")
	}
	if !slices.Contains(roles, f.Target.Role) {
		return fmt.Errorf("unknown role %q; valid values: %v", f.Target.Role, roles)
	}
	if f.Target.Role.IsGroup() && !spec.AcceptsGroup {
		return fmt.Errorf("role %q selects several machines, but %s applies to one", f.Target.Role, f.Action)
	}
	return f.checkRanges(machines)
}

func (f *Fault) checkRanges(machines int) error {
	const (
		maxCount = 1 << 24
		maxTime  = int64(24 * time.Hour)
	)
	fields := []struct {
		name             string
		value, low, high int64
	}{
		{name: "id", value: int64(f.ID), low: 1, high: maxCount},
		{name: "trigger.at", value: int64(f.Trigger.At), high: maxTime},
		{name: "trigger.gap", value: int64(f.Trigger.Gap), high: maxTime},
		{name: "trigger.timeout", value: int64(f.Trigger.Timeout), high: maxTime},
		{name: "trigger.after", value: int64(f.Trigger.After), high: int64(f.ID - 1)},
		{name: "trigger.skip", value: f.Trigger.Skip, high: maxCount},
		{name: "target.member", value: int64(f.Target.Member), low: 1, high: int64(machines)},
		{name: "target.peer", value: int64(f.Target.Peer), high: int64(machines)},
		{name: "for", value: int64(f.For), high: maxTime},
		{name: "calls", value: f.Calls, high: maxCount},
		{name: "operations", value: f.Operations, high: maxCount},
		{name: "delay", value: int64(f.Delay), high: int64(time.Minute)},
		{name: "per_mille", value: f.PerMille, high: 500},
		{name: "factor", value: f.Factor, high: 1000},
		{name: "free_bytes", value: f.FreeBytes, high: disk.MaxBytes},
		{name: "drift_ppm", value: f.DriftPPM, low: -engine.MaxDriftPPM, high: engine.MaxDriftPPM},
		{name: "step", value: int64(f.Step), low: -maxTime, high: maxTime},
	}
	for _, field := range fields {
		if field.value < field.low || field.value > field.high {
			return fmt.Errorf("%s: %d is out of range; expected %d to %d", field.name, field.value, field.low, field.high)
		}
	}
	return nil
}
