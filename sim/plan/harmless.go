package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/etcdv3"
	"holdfast/sim/fault"
)

// harmlessFaults lists the faults of a harmless run.
var harmlessFaults = []string{"pause", "partition/isolate", "partition/clients", "hung-disk"}

// longestDiskStall is how long all disks, or the disk of one follower, may stall in a harmless run.
const longestDiskStall = 3 * time.Second

// IsHarmlessRun reports whether the run has only faults that must cause nothing but a delay. Like a recovery run, it has
// the default settings and one fault at a time, and a seed selects it only if the options specify nothing else.
func (o *Options) IsHarmlessRun() bool {
	return o.Harmless || !o.specifiesRun() && !o.IsRecoveryRun() && seed(o.Seed).enables("harmless run", 9)
}

// checkHarmless returns an error if another option contradicts Harmless.
func (o *Options) checkHarmless() error {
	switch {
	case !o.Harmless:
		return nil
	case o.Recovery:
		return errors.New("harmless: cannot be combined with a recovery run")
	case o.Formation != "" || o.MixedVersions || o.Pace != 0 || o.Workloads != nil:
		return errors.New("harmless: requires a static cluster, a single version, and the default pace and workloads")
	}
	for _, name := range o.Faults {
		if !slices.Contains(harmlessFaults, name) {
			return fmt.Errorf("harmless: fault %q is not harmless; valid values: %s", name, strings.Join(harmlessFaults, " "))
		}
	}
	return nil
}

func drawHarmlessRun(o Options) Plan {
	p := drawDefaultRun(o, []int{1, 3, 3, 5}, []string{"ttl", "watch", etcdv3.LeaseWorkload, etcdv3.WatchWorkload})
	p.HarmlessRun = true
	p.drawBackup(&o)
	p.TimeoutNanos = int64(3 * longestDiskStall)
	return p
}

// addHarmlessFaults fills a harmless run with the named faults, or with all harmlessFaults if names is nil.
func (sc *scheduler) addHarmlessFaults(names []string) {
	if names == nil {
		names = harmlessFaults
	}
	if len(names) == 0 {
		return
	}
	r := sc.seed.stream("harmless faults")
	actions := deck[string]{cards: names}
	timeout := sc.plan.Knobs.ElectionTimeout
	for range time.Duration(sc.plan.QuietAtNanos) / (2 * timeout) {
		spec := specOf(actions.deal(r))
		f := sc.add(r, spec, fault.Trigger{At: WarmUp, Gap: uniform(r, 2*timeout, 3*timeout)})
		f.Target.Role = oneOf(r, fault.Leader, fault.Leader, fault.Follower, fault.All)
		switch f.Action {
		case fault.HungDisk:
			f.Target.Role = oneOf(r, fault.All, fault.Follower)
			f.For = oneOf(r, longestDiskStall, uniform(r, timeout/2, longestDiskStall))
		case fault.Partition:
			// The retransmission delay can double the outage, which adds to the interval between heartbeats.
			f.For = uniform(r, timeout/4, timeout*2/5)
		default:
			f.For = uniform(r, timeout/4, timeout/2-time.Millisecond)
		}
		if f.Target.Role == fault.All && !spec.AcceptsGroup {
			f.Target = fault.Target{Role: fault.Any, Member: 1}
			sc.copyToOtherMembers(*f)
		}
	}
}

// copyToOtherMembers makes a fault on the first member affect all other members at the same time.
func (sc *scheduler) copyToOtherMembers(f fault.Fault) {
	f.Trigger = fault.Trigger{At: f.Trigger.At, After: f.ID}
	for member := 2; member <= sc.plan.Nodes; member++ {
		f.ID = len(sc.faults) + 1
		f.Target.Member = member
		sc.faults = append(sc.faults, f)
	}
}
