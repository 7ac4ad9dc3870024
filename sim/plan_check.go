package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"holdfast/kernel"
	"holdfast/sim/disk"
	"holdfast/sim/engine"
)

// Limits on a plan's fields, which are wider than the ranges that Derive uses. Values outside them would be rejected or
// ignored by the guest, or would only waste time.
const (
	maxPlanNanos       = int64(10 * time.Second) // for latencies, fsyncs and client timeouts
	minPlanNanos       = int64(time.Microsecond) // for latencies and fsyncs, which must not be instantaneous
	maxWallOffset      = int64(time.Hour)
	minElectionTimeout = int64(50 * time.Millisecond)
	maxElectionTimeout = int64(5 * time.Second)
	minPlanTick        = int64(10 * time.Millisecond) // for periodic tasks and client timeouts
	maxPlanTick        = int64(time.Minute)
	maxSnapshotEntries = 1 << 20
	maxBulkBytes       = 64 << 10
	maxWorkloads       = 16
	maxClients         = 64 // per workload
	maxBoost           = 100
	maxSkips           = 10_000
	maxOperations      = 1 << 20 // highest operation number in a Skip
)

// shortestEnd is the minimum of Plan.EndNanos. It is the time at which the faults end in a run of MinDuration.
const shortestEnd = int64(MinDuration) * 7 / 10

// A bound holds a plan field's JSON name, value and valid range.
type bound struct {
	name       string
	is, lo, hi int64
}

// check returns an error that identifies an invalid field of the plan. Errors wrap ErrDecisions, because only a
// decision log can contain an invalid plan.
func (p *Plan) check() error {
	for _, b := range append(p.bounds(), p.formationBounds()...) {
		if b.is < b.lo || b.is > b.hi {
			return fmt.Errorf("%w: plan: %s: %d is out of range; expected %d to %d", ErrDecisions, b.name, b.is, b.lo, b.hi)
		}
	}
	if len(p.Workloads) > maxWorkloads {
		return fmt.Errorf("%w: plan: got %d workloads; expected at most %d", ErrDecisions, len(p.Workloads), maxWorkloads)
	}
	for _, w := range p.Workloads {
		if !slices.Contains(workloadNames(), w.Name) || w.Clients < 1 || w.Clients > maxClients {
			return fmt.Errorf("%w: plan: workload %q with %d clients; expected a known workload with 1 to %d clients", ErrDecisions, w.Name, w.Clients, maxClients)
		}
	}
	if err := errors.Join(p.checkUpgrades(), p.checkLimits(), p.checkFormation()); err != nil {
		return err
	}
	if len(p.Skips) > maxSkips {
		return fmt.Errorf("%w: plan: got %d skips; expected at most %d", ErrDecisions, len(p.Skips), maxSkips)
	}
	for _, s := range p.Skips {
		if s.Client < 0 || s.Client >= maxWorkloads*maxClients || s.From < 0 || s.To <= s.From || s.To > maxOperations {
			return fmt.Errorf("%w: plan: invalid skip for client %d from %d to %d; expected a client in the plan and an ascending range of operations up to %d",
				ErrDecisions, s.Client, s.From, s.To, maxOperations)
		}
	}
	return nil
}

// bounds returns the valid ranges of the plan's numeric fields. Fields that constrain other fields come first.
func (p *Plan) bounds() []bound {
	k := &p.Knobs
	mostPoints := min(p.Priorities.Steps, maxPoints) // 0 if priorities are disabled
	return []bound{
		{"nodes", int64(p.Nodes), MinNodes, MaxNodes},
		{"spares", int64(p.Spares), 0, int64(MaxNodes - p.Nodes)},
		{"end_at", p.EndNanos, shortestEnd, int64(MaxDuration)},
		{"calm_at", p.QuietAtNanos, 0, p.EndNanos},
		{"latency_min", p.LatencyMinNanos, minPlanNanos, maxPlanNanos},
		{"latency_max", p.LatencyMaxNanos, p.LatencyMinNanos, maxPlanNanos},
		{"tail_per_mille", p.TailPerMille, 0, 1000},
		{"tail_max", p.TailMaxNanos, 0, maxPlanNanos},
		{"sync_min", p.SyncMinNanos, minPlanNanos, maxPlanNanos},
		{"sync_max", p.SyncMaxNanos, p.SyncMinNanos, maxPlanNanos},
		{"slowdown.at", p.Slowdown.AtNanos, 0, int64(MaxDuration)},
		{"slowdown.sync", p.Slowdown.SyncNanos, 0, maxPlanNanos},
		{"slowdown.round_trip", p.Slowdown.RoundTripNanos, 0, maxPlanNanos},
		{"slowdown.pause", p.Slowdown.PauseNanos, 0, maxPlanNanos},
		{"wall_offset", p.WallOffsetNanos, 0, maxWallOffset},
		{"rate_ppm", p.RatePPM, 0, engine.MaxDriftPPM},
		{"ops_per_second", p.OpsPerSecond, 1, maxOpsPerSecond},
		{"timeout", p.TimeoutNanos, minPlanTick, maxPlanNanos},
		{"round", p.RoundNanos, 0, maxPlanNanos},
		{"restore_boost", int64(p.RestoreBoost), 0, maxBoost},
		{"bulk", p.BulkBytes, 0, maxBulkBytes},
		{"client_window", p.ClientWindow, 0, engine.DefaultWindow},
		{"knobs.history_events", int64(k.HistoryEvents), kernel.MinHistoryEvents, kernel.MaxHistoryEvents},
		{"knobs.quota_bytes", cmp.Or(k.QuotaBytes, kernel.DefaultQuotaBytes), kernel.MinQuotaBytes, kernel.MaxQuotaBytes},
		{"knobs.election_timeout", int64(k.ElectionTimeout), minElectionTimeout, maxElectionTimeout},
		{"knobs.tick", int64(k.Tick), minPlanTick, maxPlanTick},
		{"knobs.snapshot_entries", signed(k.SnapshotEntries), 1, maxSnapshotEntries},
		{"knobs.snapshot_bytes", signed(k.SnapshotBytes), 1, disk.MaxBytes},
		{"knobs.trailing_bytes", signed(k.TrailingBytes), 1, disk.MaxBytes},
		{"knobs.snapshot_check", int64(k.SnapshotCheck), minPlanTick, maxPlanTick},
		{"knobs.segment_bytes", int64(k.SegmentBytes), 1, disk.MaxBytes},
		{"priorities.steps", p.Priorities.Steps, 0, maxSteps},
		{"priorities.points", p.Priorities.Points, 0, mostPoints},
	}
}

func signed(n uint64) int64 { return int64(min(n, math.MaxInt64)) }
