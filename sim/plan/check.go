package plan

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"holdfast/jepsen/suite"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node/backup/schedule"
	"holdfast/sim/disk"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
)

// Limits on a plan's fields, which are wider than the ranges that Draw uses. Values outside them would be rejected or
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
	maxBulkBytes       = 16 << 10 // a failed v2 comparison must quote the whole value
	maxWorkloads       = 32
	maxClients         = 64 // per workload
	maxBoost           = 100
	maxSkips           = 10_000
	maxOperations      = 1 << 20 // highest operation number in a Skip
)

// MinEndNanos is the minimum of Plan.EndNanos.
const MinEndNanos = int64(MinDuration) * 7 / 10

// A bound holds a plan field's JSON name, value and valid range.
type bound struct {
	name       string
	is, lo, hi int64
}

// Check returns an error that identifies an invalid field of the plan. Only an edited decision log can contain one.
func (p *Plan) Check() error {
	for _, b := range append(p.bounds(), p.formationBounds()...) {
		if b.is < b.lo || b.is > b.hi {
			return fmt.Errorf("plan: %s: %d is out of range; expected %d to %d", b.name, b.is, b.lo, b.hi)
		}
	}
	if len(p.Workloads) > maxWorkloads {
		return fmt.Errorf("plan: got %d workloads; expected at most %d", len(p.Workloads), maxWorkloads)
	}
	for _, w := range p.Workloads {
		if !slices.Contains(suite.Workloads(), w.Name) || w.Clients < 1 || w.Clients > maxClients {
			return fmt.Errorf("plan: workload %q with %d clients; expected a known workload with 1 to %d clients",
				w.Name, w.Clients, maxClients)
		}
	}
	if err := errors.Join(p.checkUpgrades(), p.checkLimits(), p.checkFormation()); err != nil {
		return err
	}
	if len(p.Skips) > maxSkips {
		return fmt.Errorf("plan: got %d skips; expected at most %d", len(p.Skips), maxSkips)
	}
	for _, s := range p.Skips {
		if s.Client < 0 || s.Client >= maxWorkloads*maxClients || s.From < 0 || s.To <= s.From || s.To > maxOperations {
			return fmt.Errorf("plan: invalid skip for client %d from %d to %d; expected a client in the plan and an ascending range of operations up to %d",
				s.Client, s.From, s.To, maxOperations)
		}
	}
	return nil
}

// CheckFault returns an error if a fault is invalid, or cannot occur in a run with this plan.
func (p *Plan) CheckFault(f *fault.Fault) error {
	if err := f.Check(p.Machines()); err != nil {
		return err
	}
	if quietAt := time.Duration(p.QuietAtNanos); f.Trigger.At >= quietAt {
		return fmt.Errorf("starts at %v, but must start before the quiet period at %v", f.Trigger.At, quietAt)
	}
	if spec, _ := fault.Lookup(f.Action); !p.provides(spec.Needs) {
		return fmt.Errorf("%s requires %s; remove the fault", f.Action, spec.Needs)
	}
	return nil
}

// bounds returns the valid ranges of the plan's numeric fields. Fields that constrain other fields come first.
func (p *Plan) bounds() []bound {
	k := &p.Knobs
	pointsLimit := min(p.Priorities.Steps, maxPoints) // 0 if priorities are disabled
	var minInterval int64
	if k.Schedule.Enabled() {
		minInterval = int64(schedule.MinInterval)
	}
	return []bound{
		{name: "nodes", is: int64(p.Nodes), lo: MinNodes, hi: MaxNodes},
		{name: "spares", is: int64(p.Spares), hi: int64(MaxNodes - p.Nodes)},
		{name: "end_at", is: p.EndNanos, lo: MinEndNanos, hi: int64(MaxDuration)},
		{name: "quiet_at", is: p.QuietAtNanos, hi: p.EndNanos},
		{name: "recovery_timeout", is: p.RecoveryTimeoutNanos, hi: int64(MaxDuration)},
		{name: "latency_min", is: p.LatencyMinNanos, lo: minPlanNanos, hi: maxPlanNanos},
		{name: "latency_max", is: p.LatencyMaxNanos, lo: p.LatencyMinNanos, hi: maxPlanNanos},
		{name: "tail_per_mille", is: p.TailPerMille, hi: 1000},
		{name: "tail_max", is: p.TailMaxNanos, hi: maxPlanNanos},
		{name: "datagram_per_mille", is: int64(p.DatagramPerMille), hi: 1000},
		{name: "sync_min", is: p.SyncMinNanos, lo: minPlanNanos, hi: maxPlanNanos},
		{name: "sync_max", is: p.SyncMaxNanos, lo: p.SyncMinNanos, hi: maxPlanNanos},
		{name: "slowdown.at", is: p.Slowdown.AtNanos, hi: int64(MaxDuration)},
		{name: "slowdown.sync", is: p.Slowdown.SyncNanos, hi: maxPlanNanos},
		{name: "slowdown.round_trip", is: p.Slowdown.RoundTripNanos, hi: maxPlanNanos},
		{name: "slowdown.pause", is: p.Slowdown.PauseNanos, hi: maxPlanNanos},
		{name: "wall_offset", is: p.WallOffsetNanos, hi: maxWallOffset},
		{name: "rate_ppm", is: p.RatePPM, hi: engine.MaxDriftPPM},
		{name: "ops_per_second", is: p.OpsPerSecond, lo: 1, hi: maxOpsPerSecond},
		{name: "timeout", is: p.TimeoutNanos, lo: minPlanTick, hi: maxPlanNanos},
		{name: "round", is: p.RoundNanos, hi: maxPlanNanos},
		{name: "restore_boost", is: int64(p.RestoreBoost), hi: maxBoost},
		{name: "bulk", is: p.BulkBytes, hi: maxBulkBytes},
		{name: "misread_one_in", is: p.MisreadOneIn, hi: math.MaxInt32},
		{name: "client_window", is: p.ClientWindow, hi: engine.DefaultWindow},
		{name: "knobs.history_events", is: int64(k.HistoryEvents), lo: kernel.MinHistoryEvents, hi: kernel.MaxHistoryEvents},
		{name: "knobs.quota_bytes", is: cmp.Or(k.QuotaBytes, kernel.DefaultQuotaBytes), lo: kernel.MinQuotaBytes, hi: kernel.MaxQuotaBytes},
		{name: "min_capacity", is: cmp.Or(p.MinCapacityBytes, kernel.MinQuotaBytes), lo: kernel.MinQuotaBytes, hi: kernel.MaxQuotaBytes},
		{name: "knobs.retention_time", is: int64(k.RetentionTime), hi: int64(MaxDuration)},
		{name: "knobs.retention_revisions", is: k.RetentionRevisions, hi: maxOperations},
		{name: "knobs.election_timeout", is: int64(k.ElectionTimeout), lo: minElectionTimeout, hi: maxElectionTimeout},
		{name: "knobs.heartbeat_interval", is: int64(k.HeartbeatInterval), hi: maxPlanTick},
		{name: "knobs.progress_interval", is: int64(k.ProgressInterval), hi: maxPlanTick},
		{name: "knobs.ping_interval", is: int64(k.PingInterval), hi: maxPlanTick},
		{name: "knobs.login_timeout", is: int64(k.LoginTimeout), hi: maxPlanTick},
		{name: "knobs.request_bytes", is: int64(k.RequestBytes), hi: mvcc.MaxRequestBytes},
		{name: "knobs.txn_ops", is: int64(k.TxnOps), hi: mvcc.MaxTxnOps},
		{name: "knobs.tick", is: int64(k.Tick), lo: minPlanTick, hi: maxPlanTick},
		{name: "knobs.snapshot_entries", is: signed(k.SnapshotEntries), lo: 1, hi: maxSnapshotEntries},
		{name: "knobs.snapshot_bytes", is: signed(k.SnapshotBytes), lo: 1, hi: disk.MaxBytes},
		{name: "knobs.trailing_bytes", is: signed(k.TrailingBytes), lo: 1, hi: disk.MaxBytes},
		{name: "knobs.snapshot_check", is: int64(k.SnapshotCheck), lo: minPlanTick, hi: maxPlanTick},
		{name: "knobs.segment_bytes", is: int64(k.SegmentBytes), lo: 1, hi: disk.MaxBytes},
		{name: "knobs.schedule.interval", is: int64(k.Schedule.Interval), lo: minInterval, hi: int64(longestSnapshotInterval)},
		{name: "knobs.schedule.log_interval", is: int64(k.Schedule.LogInterval), lo: minInterval, hi: maxPlanTick},
		{name: "knobs.schedule.retain", is: int64(k.Schedule.Retain), hi: maxOperations},
		{name: "priorities.steps", is: p.Priorities.Steps, hi: maxSteps},
		{name: "priorities.points", is: p.Priorities.Points, hi: pointsLimit},
	}
}

func signed(n uint64) int64 { return int64(min(n, math.MaxInt64)) }
