package plan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/etcdv3"
	"holdfast/kernel"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/wal"
)

// MeasuredFaults returns the names of the faults of a recovery run. Each takes full effect immediately, on one member.
func MeasuredFaults() []string {
	return []string{
		"kill", "power-cut", "pause", "partition/isolate", "partition/inbound", "partition/outbound",
		"silence/all", "firewall/closed-port", "black-hole", "hung-disk", "slow-disk",
	}
}

// IsMeasured reports whether the times of a run are representative. They are not if a limit is artificially small, or if
// the majority is slow.
func (p *Plan) IsMeasured() bool {
	return !p.HasSmallLimits() && p.Slowdown.Step() == 0 && !p.WorkTakesTime && !p.PreemptsOften
}

// IsRecoveryRun reports whether the run measures recovery times. It has the default settings, and one fault at a time. In
// the other runs, most faults overlap, or end before the cluster has reacted to them.
//
// A seed selects a recovery run only if the options specify nothing else.
func (o *Options) IsRecoveryRun() bool {
	return o.Recovery || !o.specifiesRun() && seed(o.Seed).enables("recovery run", 12)
}

func (o *Options) specifiesRun() bool {
	return o.Recovery || o.Harmless || o.specifiesTrafficOrFaults() || o.Nodes != 0 || o.Formation != "" || o.MixedVersions
}

// hasDefaultSettings reports whether the plan comes from drawDefaultRun.
func (o *Options) hasDefaultSettings() bool { return o.IsRecoveryRun() || o.IsHarmlessRun() }

// checkRecovery returns an error if another option contradicts Recovery.
func (o *Options) checkRecovery() error {
	switch {
	case !o.Recovery:
		return nil
	case o.Nodes != 0 && o.Nodes < minServers:
		return fmt.Errorf("recovery: %d nodes cannot tolerate a fault; use at least %d", o.Nodes, minServers)
	case o.Formation != "" || o.MixedVersions || o.Pace != 0 || o.idle():
		return errors.New("recovery: requires a static cluster, a single version, the default pace and at least one workload")
	}
	for _, name := range o.Faults {
		if !slices.Contains(MeasuredFaults(), name) {
			return fmt.Errorf("recovery: fault %q is not measured; valid values: %s", name, strings.Join(MeasuredFaults(), " "))
		}
	}
	return nil
}

func drawRecoveryRun(o Options) Plan {
	p := drawDefaultRun(o, []int{3, 3, 3, 5}, []string{"ttl", etcdv3.LeaseWorkload})
	p.RecoveryRun = true
	p.LivenessMode = true // the last fault persists if the cluster does not recover from it
	return p
}

// drawDefaultRun returns a plan that resembles a lightly loaded cluster in one cloud region. The options override the
// cluster sizes and the workloads.
func drawDefaultRun(o Options, clusterSizes []int, workloads []string) Plan {
	s := seed(o.Seed)
	duration := int64(min(4*o.Duration, MaxDuration))
	p := Plan{
		Nodes:           cmp.Or(o.Nodes, oneOf(s.stream("nodes"), clusterSizes...)),
		QuietAtNanos:    duration,
		EndNanos:        duration,
		LatencyMinNanos: int64(200 * time.Microsecond),
		LatencyMaxNanos: int64(time.Millisecond),
		SyncMinNanos:    int64(time.Millisecond),
		SyncMaxNanos:    int64(2 * time.Millisecond),
		OpsPerSecond:    cmp.Or(o.OpsPerSecond, 8),
		TimeoutNanos:    int64(time.Second),
		Priorities:      drawPriorities(s, o.Schedule),
		NoDelays:        true,
		Knobs: note.Knobs{
			ElectionTimeout: replicaDefaults.ElectionTimeout,
			Tick:            replicaDefaults.Tick,
			HistoryEvents:   kernel.DefaultHistoryEvents,
			SegmentBytes:    wal.DefaultSegmentBytes,
			SnapshotEntries: replicaDefaults.SnapshotEntries,
			SnapshotBytes:   replicaDefaults.SnapshotBytes,
			SnapshotCheck:   time.Second,
			TrailingBytes:   replicaDefaults.TrailingBytes,
		},
	}
	if o.Workloads == nil {
		o.Workloads = workloads
	}
	p.drawWorkloads(s, trafficRun, o.Workloads)
	p.resolveConflicts()
	return p
}

// addMeasuredFaults fills a recovery run with the named faults, or with all MeasuredFaults if names is nil.
func (sc *scheduler) addMeasuredFaults(names []string) {
	if names == nil {
		names = MeasuredFaults()
	}
	if len(names) == 0 {
		return
	}
	r := sc.seed.stream("measured faults")
	actions := deck[string]{cards: names}
	timeout := sc.plan.Knobs.ElectionTimeout
	for range time.Duration(sc.plan.QuietAtNanos) / (3 * timeout) {
		f := sc.add(r, specOf(actions.deal(r)), fault.Trigger{At: WarmUp, Gap: uniform(r, timeout, 2*timeout)})
		f.For = uniform(r, 2*timeout, 4*timeout) // long enough for a follower's randomized timer to expire
		f.Target.Role = fault.Leader
		if chance(r, 15) {
			f.Target.Role = fault.Follower
		}
		f.Parameters = fault.Parameters{}
		if f.Action == fault.SlowDisk {
			f.Factor = 400
		}
	}
}
