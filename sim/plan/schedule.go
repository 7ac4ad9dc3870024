package plan

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/sim/engine"
	"holdfast/sim/fault"
)

// Timing of the faults.
const (
	// WarmUp leaves time for the members to elect a leader and for the clients to start.
	WarmUp = 2 * time.Second
	// lastFault is the interval before the quiet period in which no fault starts.
	lastFault = 500 * time.Millisecond
	// recovery is the time that a cluster typically needs to elect a leader.
	recovery = time.Second
	// longestWait is how long a fault waits for its trigger.
	longestWait = 6 * time.Second
)

// scheduler holds the choices that all faults of a run share, and the faults drawn so far.
type scheduler struct {
	seed    seed
	plan    *Plan
	actions []fault.Spec  // the enabled actions, each repeated according to its intensity
	events  []fault.Event // the enabled spontaneous events
	// aimedPercent is the share of the instant actions that wait for an event. followUpPercent is the share of the
	// faults that another fault follows.
	aimedPercent, followUpPercent int
	// until is the time from which no more faults start.
	until          time.Duration
	hasFinalOutage bool
	faults         []fault.Fault
}

// Schedule returns the faults for the plan that [Draw] returned for the same options, ordered by time.
func Schedule(o Options, p *Plan) []fault.Fault {
	s := seed(o.Seed)
	sc := &scheduler{
		seed:            s,
		plan:            p,
		actions:         drawActions(s, p, o.Faults),
		events:          drawEvents(s, p),
		aimedPercent:    oneOf(s.stream("aimed faults"), 30, 60, 90),
		followUpPercent: oneOf(s.stream("follow-up faults"), 0, 30, 50, 60),
		until:           time.Duration(p.QuietAtNanos) - lastFault,
	}
	if s.enables("final outage", 30) {
		sc.addFinalOutage()
	}
	if s.enables("faults at startup", 30) {
		sc.addStartupFault()
	}
	sc.addSeries(fault.Disruption, cmp.Or(o.Pace, logUniform(s.stream("disruptions"), 600*time.Millisecond, 2*time.Second)))
	sc.addSeries(fault.Degradation, cmp.Or(o.Pace, logUniform(s.stream("degradations"), 600*time.Millisecond, 3*time.Second)))
	sc.addSeries(fault.Maintenance, cmp.Or(o.Pace, logUniform(s.stream("maintenance"), 600*time.Millisecond, 2*time.Second)))
	slices.SortStableFunc(sc.faults, func(a, b fault.Fault) int { return cmp.Compare(a.Trigger.At, b.Trigger.At) })
	return sc.faults
}

// drawActions chooses the actions and their intensities, unless names specifies them.
func drawActions(s seed, p *Plan, names []string) []fault.Spec {
	var actions []fault.Spec
	for _, name := range names {
		actions = append(actions, specOf(name))
	}
	if names != nil {
		return actions
	}
	for _, spec := range fault.Specs() {
		name := "action " + string(spec.Action)
		if p.provides(spec.Needs) && s.enables(name, enabledPercent(spec)) {
			actions = append(actions, slices.Repeat([]fault.Spec{spec}, oneOf(s.stream(name), 1, 2, 4))...)
		}
	}
	return actions
}

// enabledPercent returns the share of the runs that enable an action, among the runs that meet its requirement.
func enabledPercent(spec fault.Spec) int {
	switch spec.Action {
	case fault.ChangeMembers, fault.Procedure, fault.DNSOutage:
		return 100 // the seed has already chosen the spare machines or the formation
	case fault.Partition, fault.Kill, fault.PowerCut, fault.StaleLeader, fault.DamageDisk, fault.Impostor:
		return 50
	case fault.Recover:
		return 20
	}
	return 30
}

// drawEvents chooses the events at which the first fault of an incident can be aimed.
func drawEvents(s seed, p *Plan) []fault.Event {
	var events []fault.Event
	for _, spec := range fault.EventSpecs() {
		switch {
		case !spec.Spontaneous || !p.provides(spec.Needs):
		case spec.Needs != "": // the seed has already chosen the feature, and few runs have it
			events = append(events, spec.Event, spec.Event)
		case s.enables("event "+string(spec.Event), 50):
			events = append(events, spec.Event)
		}
	}
	return events
}

// enabled returns the enabled actions that satisfy a condition.
func (sc *scheduler) enabled(condition func(fault.Spec) bool) []fault.Spec {
	return slices.DeleteFunc(slices.Clone(sc.actions), func(spec fault.Spec) bool { return !condition(spec) })
}

// among returns the given actions, as far as they are enabled.
func (sc *scheduler) among(actions ...fault.Action) []fault.Spec {
	return sc.enabled(func(spec fault.Spec) bool { return slices.Contains(actions, spec.Action) })
}

// addSeries adds incidents of one class throughout the run, at the given mean interval.
func (sc *scheduler) addSeries(class fault.Class, pace time.Duration) {
	r := sc.seed.stream("faults of class " + string(class))
	actions := sc.enabled(func(spec fault.Spec) bool { return spec.Class == class })
	overlap := class != fault.Disruption || sc.seed.enables("overlapping disruptions", 50)
	var remaining []fault.Spec
	for at := WarmUp + uniform(r, 0, pace); at < sc.until && len(actions) > 0; {
		if len(remaining) == 0 { // drawing without replacement lets a short run use most of its actions
			remaining = slices.Clone(actions)
		}
		i := r.IntN(len(remaining))
		first := sc.addIncident(r, remaining[i], at)
		remaining = slices.Delete(remaining, i, i+1)
		interval := uniform(r, pace/4, pace*7/4) + time.Millisecond
		if !overlap {
			interval = max(interval, first.For+recovery/2)
		}
		at += interval
	}
}

// maxFollowUps limits the length of an incident.
const maxFollowUps = 3

// addIncident adds a fault and its follow-ups, and returns the fault. A follow-up is injected together with the
// preceding fault, or while the cluster reacts to it.
func (sc *scheduler) addIncident(r *rand.Rand, spec fault.Spec, at time.Duration) fault.Fault {
	trigger := fault.Trigger{At: at}
	events := sc.events
	if len(spec.Critical) > 0 && chance(r, 50) {
		events = spec.Critical
	}
	if spec.Instant && len(events) > 0 && chance(r, sc.aimedPercent) {
		trigger.Event = oneOf(r, events...)
	}
	first := *sc.add(r, spec, trigger)
	instant := sc.enabled(func(spec fault.Spec) bool { return spec.Instant })
	for range maxFollowUps {
		if len(instant) == 0 || len(spec.Causes) == 0 || !chance(r, sc.followUpPercent) {
			break
		}
		trigger = fault.Trigger{At: at, After: len(sc.faults)}
		if chance(r, 80) {
			trigger.Event = oneOf(r, spec.Causes...)
		}
		spec = oneOf(r, instant...)
		sc.add(r, spec, trigger)
	}
	return first
}

// addFinalOutage reserves the time before the quiet period for one long fault. The checkers can attribute what happens
// to that fault alone, so they apply stricter deadlines to the failover and to the member's return.
func (sc *scheduler) addFinalOutage() {
	actions := sc.among(fault.Partition, fault.Kill, fault.HungDisk, fault.StaleLeader)
	if len(actions) == 0 {
		return
	}
	r := sc.seed.stream("final outage")
	duration := uniform(r, 3*time.Second, 4*time.Second)
	f := sc.add(r, oneOf(r, actions...), fault.Trigger{At: time.Duration(sc.plan.QuietAtNanos) - duration})
	f.For = duration
	f.Target.Role = fault.Leader
	if f.Action == fault.Kill {
		f.Target.Role = fault.Follower // its leader keeps retrying
	}
	sc.until = f.Trigger.At - recovery - lastFault
	sc.hasFinalOutage = true
}

// addStartupFault interrupts the creation or the growth of the cluster.
func (sc *scheduler) addStartupFault() {
	actions := sc.among(fault.Kill, fault.PowerCut, fault.Pause)
	if len(actions) == 0 {
		return
	}
	r := sc.seed.stream("startup fault")
	trigger := fault.Trigger{Event: oneOf(r, fault.LogWrite, fault.Vote, fault.Elected)}
	role := fault.Source
	if sc.plan.Formation.Mode == FormGrow {
		trigger.Event = fault.Join
		role = fault.Others
	}
	f := sc.add(r, oneOf(r, actions...), trigger)
	f.Target.Role = role
	f.For = uniform(r, time.Second, 4*time.Second)
	f.Trigger.Until = sc.until
}

// add draws the remaining fields of a fault and adds it to the schedule.
func (sc *scheduler) add(r *rand.Rand, spec fault.Spec, trigger fault.Trigger) *fault.Fault {
	f := fault.Fault{
		ID:      len(sc.faults) + 1,
		Action:  spec.Action,
		Variant: drawVariant(r, spec.Variants),
		Trigger: trigger,
		For:     min(logUniform(r, spec.Shortest, spec.Longest), sc.until+lastFault-trigger.At),
	}
	f.Target = fault.Target{
		Role:   drawRole(r, spec, trigger),
		Member: uniform(r, 1, sc.plan.Machines()),
		Peer:   uniform(r, 1, sc.plan.Machines()),
	}
	f.Trigger.Event = cmp.Or(precondition(&f), trigger.Event)
	event, aimed := fault.LookupEvent(f.Trigger.Event)
	if aimed || trigger.After != 0 {
		f.Trigger.Skip = uniform(r, 0, event.Burst-1)
		f.Trigger.Until = min(trigger.At+longestWait, sc.until)
	}
	if sc.hasFinalOutage { // a fault that waits must also end before the outage
		f.Trigger.Until = min(f.Trigger.Until, sc.until+lastFault-f.For)
	}
	f.Parameters = drawParameters(r, &f, event)
	sc.faults = append(sc.faults, f)
	return &sc.faults[len(sc.faults)-1]
}

// precondition returns the state for which a fault must wait, or "" if it can start at any time.
func precondition(f *fault.Fault) fault.Event {
	switch {
	case f.Action == fault.Procedure:
		return fault.Settled
	case f.Action == fault.DamageDisk, f.Variant == fault.ReplaceDisk, f.Variant == fault.UnsafeRemoval:
		return fault.Healthy
	}
	return ""
}

// drawVariant chooses a variant. It favors isolation, which is the only partition that always deposes a leader.
func drawVariant(r *rand.Rand, variants []fault.Variant) fault.Variant {
	if len(variants) == 0 {
		return ""
	}
	if variants[0] == fault.Isolate && chance(r, 40) {
		return fault.Isolate
	}
	return oneOf(r, variants...)
}

func drawRole(r *rand.Rand, spec fault.Spec, trigger fault.Trigger) fault.Role {
	switch {
	case spec.Action == fault.StaleLeader:
		return fault.Leader
	case spec.AcceptsGroup && chance(r, 15):
		return oneOf(r, fault.All, fault.Followers)
	case trigger.Event != "" && chance(r, 70):
		return fault.Source
	case trigger.After != 0 && chance(r, 60):
		return fault.Previous
	}
	return oneOf(r, fault.Leader, fault.Leader, fault.Follower, fault.Any)
}

// drawParameters chooses the intensity of a fault. event is the zero value if the fault is not aimed at an event.
func drawParameters(r *rand.Rand, f *fault.Fault, event fault.EventSpec) fault.Parameters {
	switch f.Action {
	case fault.Kill, fault.PowerCut:
		return fault.Parameters{Calls: logUniform(r, 0, cmp.Or(event.Calls, 300))}
	case fault.DiskError:
		if f.Variant == fault.AnyOperation {
			return fault.Parameters{Operations: uniform(r, 0, min(cmp.Or(event.Calls, 60), 100))}
		}
		return fault.Parameters{Operations: logUniform[int64](r, 0, 3)}
	case fault.FullDisk:
		return fault.Parameters{FreeBytes: logUniform[int64](r, 16, 16<<10)}
	case fault.SlowDisk:
		return fault.Parameters{Factor: logUniform[int64](r, 5, 80)}
	case fault.SlowLink:
		return fault.Parameters{Delay: logUniform(r, 5*time.Millisecond, 150*time.Millisecond)}
	case fault.SlowProcess:
		return fault.Parameters{Delay: logUniform(r, time.Millisecond, 32*time.Millisecond)}
	case fault.LossyLink:
		return fault.Parameters{PerMille: logUniform[int64](r, 10, 200)}
	case fault.FlakyLink:
		return fault.Parameters{PerMille: uniform[int64](r, 1, 30)}
	case fault.ClockRate:
		return fault.Parameters{DriftPPM: uniform[int64](r, -engine.MaxDriftPPM, engine.MaxDriftPPM)}
	case fault.ClockStep:
		step := logUniform(r, time.Second, time.Hour)
		return fault.Parameters{Step: oneOf(r, step, -step)}
	case fault.ShortLeaderships:
		return fault.Parameters{Delay: uniform(r, 2*time.Millisecond, 120*time.Millisecond)}
	case fault.Impostor:
		return fault.Parameters{Delay: logUniform(r, 100*time.Millisecond, 1600*time.Millisecond)}
	case fault.Procedure:
		return fault.Parameters{Delay: uniform(r, 0, 7*time.Second), ViaAPI: chance(r, 50)}
	case fault.Recover:
		return fault.Parameters{Operations: uniform[int64](r, 0, 250), ViaAPI: chance(r, 50)}
	}
	return fault.Parameters{}
}
