package plan

import (
	"slices"
	"time"

	"holdfast/sim/fault"
)

// RecoveryLimit returns the time after which a healthy majority that has not recovered is a violation. It is far above
// the usual recovery times, which a sweep measures instead.
//
// A majority that the plan slows down also gets the time for the slow steps of a few restarts and membership changes. A
// restart and an election alone take about 20 syncs.
func (p *Plan) RecoveryLimit() time.Duration { return time.Minute + 100*p.Slowdown.Step() }

// partialFailures lists the actions after which a member still appears to work.
var partialFailures = []fault.Action{
	fault.Silence, fault.Firewall, fault.BlackHole, fault.GradualSlowdown, fault.DNSOutage,
}

// allowsLivenessMode reports whether the seed selects liveness mode. If the options specify the faults, they must
// include a partial failure.
func (o *Options) allowsLivenessMode() bool {
	isPartial := func(name string) bool { return slices.Contains(partialFailures, specOf(name).Action) }
	return (o.Faults == nil || slices.ContainsFunc(o.Faults, isPartial)) && !o.MixedVersions && !o.idle() &&
		o.Duration <= MaxDuration/2 && seed(o.Seed).enables("liveness mode", 45)
}

// lastingActions returns the actions for addLastingFault, each repeated according to its weight. Unless names specifies
// the actions, they need not be enabled for the rest of the run.
func (sc *scheduler) lastingActions(names []string) (actions []fault.Spec) {
	if names != nil {
		return sc.among(partialFailures...)
	}
	add := func(weight int, name string) {
		actions = append(actions, slices.Repeat([]fault.Spec{specOf(name)}, weight)...)
	}
	add(3, string(fault.Silence))
	add(2, string(fault.Firewall))
	add(2, string(fault.Firewall)+"/"+string(fault.ClosedPort))
	add(3, string(fault.BlackHole))
	add(3, string(fault.GradualSlowdown))
	add(2, string(fault.Partition))
	add(1, string(fault.PowerCut))
	add(1, string(fault.Pause))
	add(1, string(fault.HungDisk))
	if sc.plan.Knobs.PeerDomain != "" || sc.plan.Formation.AdvertiseNames {
		add(8, string(fault.DNSOutage))
	}
	return actions
}

// addLastingFault adds an episode that is active when liveness mode chooses its core, and usually affects the leader.
func (sc *scheduler) addLastingFault(names []string) {
	r := sc.seed.stream("lasting fault")
	spec := oneOf(r, sc.lastingActions(names)...)
	// The episode must wait for the cluster to recover from the preceding episodes, of which procedures are the longest.
	lead := uniform(r, finalOutage*2/3, finalOutage) + recovery
	if sc.plan.Forms() {
		lead += finalOutage / 2
	}
	at := sc.beforeQuiet(lead)
	f := sc.add(r, spec, fault.Trigger{At: at, Gap: recovery * 5 / 4})
	f.For = lead
	f.Target.Role = oneOf(r, fault.Leader, fault.Leader, fault.Leader, fault.Follower)
	// These faults do no harm until the members need new connections.
	if spec.Action == fault.DNSOutage || spec.Action == fault.Firewall && f.Variant != fault.ClosedPort {
		action := oneOf(r, fault.Kill, fault.Pause)
		if spec.Action == fault.Firewall {
			action = oneOf(r, fault.Reset, fault.Reset, fault.Kill)
		}
		if names == nil || len(sc.among(action)) > 0 {
			f = sc.add(r, specOf(string(action)), fault.Trigger{At: at, After: f.ID})
			f.For = lead
			f.Target.Role = fault.Leader
		}
	}
}
