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

// Limits of a plan. They are wider than what is drawn. Values beyond them would make a guest refuse
// its arguments or use a default instead, or would only waste time.
const (
	maxPlanNanos       = int64(10 * time.Second) // of a latency, an fsync, or the time-out of a client
	minPlanNanos       = int64(time.Microsecond) // of a latency or an fsync: nothing takes no time
	maxWallOffset      = int64(time.Hour)
	minElectionTimeout = int64(50 * time.Millisecond)
	maxElectionTimeout = int64(5 * time.Second)
	minPlanTick        = int64(10 * time.Millisecond) // of periodic tasks of a member, or the time-out of a client
	maxPlanTick        = int64(time.Minute)
	maxSnapshotEntries = 1 << 20
	maxBulkBytes       = 64 << 10
	maxWorkloads       = 16
	maxClients         = 64 // of one workload
	maxBoost           = 100
	maxSkips           = 10_000
	maxOperations      = 1 << 20 // of one client, as far as skips can name them
)

// shortestEnd is the earliest time at which clients stop. They can stop when the faults end.
const shortestEnd = int64(MinDuration) * 7 / 10

// bound is a number of the plan with its name in a decision log and its limits.
type bound struct {
	name       string
	is, lo, hi int64
}

// check returns an error for a plan that Derive could not draw, and names the field. Errors wrap
// ErrDecisions, because only a log can contain such a plan.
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

// bounds lists all numbers of the plan. Those that are limits of others come first.
func (p *Plan) bounds() []bound {
	k := &p.Knobs
	mostPoints := min(p.Priorities.Steps, maxPoints) // none if there are no priorities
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
