package plan

import (
	"cmp"
	"fmt"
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
	// QuietMargin is the interval before the quiet period in which no episode starts.
	QuietMargin = 500 * time.Millisecond
	// recovery is the time that a cluster typically needs to elect a leader.
	recovery = time.Second
	// shortestEpisode is a low estimate of an episode's mean duration. It determines how many episodes a run needs.
	shortestEpisode = 300 * time.Millisecond
	// episodeTimeout is how long the first fault of an episode waits for its event. Other faults wait for eventTimeout.
	episodeTimeout = 1500 * time.Millisecond
	eventTimeout   = 4 * time.Second
)

// scheduler holds the choices that all faults of a run share, and the faults drawn so far.
type scheduler struct {
	seed     seed
	turn     int // see Options.turn
	plan     *Plan
	actions  []fault.Spec  // the enabled actions, each repeated according to its intensity
	events   []fault.Event // the enabled spontaneous events
	variants map[fault.Action]*deck[fault.Variant]
	// aimedPercent is the share of the instant actions that wait for an event. followUpPercent is the share of the
	// faults that another fault follows.
	aimedPercent, followUpPercent int
	faults                        []fault.Fault
}

// Schedule returns the faults for the plan that [Draw] returned for the same options. There are more episodes than fit into
// most runs, because their duration depends on the cluster.
func Schedule(o Options, p *Plan) []fault.Fault {
	s := seed(o.Seed)
	kind := o.kind()
	sc := &scheduler{
		seed:            s,
		turn:            o.turn(),
		plan:            p,
		actions:         drawActions(s, p, o.Faults),
		events:          drawEvents(s, p),
		variants:        map[fault.Action]*deck[fault.Variant]{},
		aimedPercent:    oneOf(s.stream("aimed faults"), 30, 60, 90),
		followUpPercent: oneOf(s.stream("follow-up faults"), 10, 30, 50, 60),
	}
	if p.RecoveryRun {
		sc.addMeasuredFaults(o.Faults)
		return sc.faults
	}
	if p.HarmlessRun {
		sc.addHarmlessFaults(o.Faults)
		sc.addLocationFaults(o.Faults)
		return sc.faults
	}
	degradeUntil := time.Duration(p.QuietAtNanos)
	switch {
	case !o.hasFinalOutage():
		sc.addPermanentFaults()
	case p.LivenessMode:
		sc.addLastingFault(o.Faults)
	case sc.addFinalOutage():
		degradeUntil -= finalOutage
	}
	if p.Formation.Mode == FormGrow {
		sc.hideCluster()
	}
	if s.enables("faults at startup", kind.startupFaultPercent) {
		sc.addStartupFaults()
	}
	sc.addEpisodes(cmp.Or(o.Pace, logUniform(s.stream("gaps"), kind.longestGap/4, kind.longestGap)), kind.membershipPercent)
	pace := logUniform(s.stream("degradations"), kind.longestDegradationGap/5, kind.longestDegradationGap)
	sc.addDegradations(cmp.Or(o.Pace, pace), degradeUntil)
	sc.addLocationFaults(o.Faults)
	return sc.faults
}

// hasFinalOutage reports whether the faults end with a long outage instead of a permanent fault.
func (o *Options) hasFinalOutage() bool {
	specifiesPermanent := slices.ContainsFunc(o.Faults, func(name string) bool { return isPermanent(specOf(name)) })
	percent := 20
	if o.allowsLivenessMode() {
		percent = 80
	}
	return !specifiesPermanent && seed(o.Seed).enables("final outage", percent)
}

// turn returns a number that increases by one from each seed to the next seed with the same type of cluster and ending. It
// lets a sweep deal the variants that rarely fit in one run.
func (o *Options) turn() int {
	const block = 128
	typeOf := func(other Options) [3]bool {
		var p Plan
		p.drawCluster(seed(other.Seed), &other)
		return [3]bool{p.Forms(), p.Spares > 0, other.hasFinalOutage() || p.Nodes < minServers}
	}
	own := typeOf(*o)
	turn := seed(o.Seed / block).stream("first turn").IntN(1 << 16)
	earlier := *o
	for earlier.Seed -= o.Seed % block; earlier.Seed < o.Seed; earlier.Seed++ {
		if !earlier.hasDefaultSettings() && typeOf(earlier) == own {
			turn++
		}
	}
	return turn
}

// drawActions chooses the actions and their intensities, unless names specifies them. Each variant of an operator's
// action is listed separately, because the variants have little in common.
func drawActions(s seed, p *Plan, names []string) []fault.Spec {
	if names == nil {
		names = drawActionNames(s, p)
	}
	var actions []fault.Spec
	for _, name := range names {
		spec := specOf(name)
		if !spec.ByOperator() {
			actions = append(actions, spec)
			continue
		}
		for _, variant := range spec.Names() {
			actions = append(actions, specOf(variant))
		}
	}
	return actions
}

func drawActionNames(s seed, p *Plan) []string {
	// Every run has at least one action that can depose a leader.
	names := []string{string(oneOf(s.stream("outage"), fault.Partition, fault.Partition, fault.Kill, fault.PowerCut))}
	for _, spec := range fault.Specs() {
		name := string(spec.Action)
		switch {
		case spec.Action == fault.Location: // see addLocationFaults
		case !p.provides(spec.Needs) || !s.enables("action "+name, enabledPercent(spec)):
		case spec.Action == fault.TransferLeader:
			// A transfer is quick, and a member that leads again exposes the state that it has kept from its earlier term.
			names = append(names, slices.Repeat([]string{name}, oneOf(s.stream("action "+name), 2, 5))...)
		case spec.Action == fault.DamageFile:
			// It has many combinations of files, positions and kinds of damage.
			names = append(names, slices.Repeat([]string{name}, oneOf(s.stream("action "+name), 3, 6))...)
		case spec.ByOperator():
			names = append(names, name)
		default:
			names = append(names, slices.Repeat([]string{name}, oneOf(s.stream("action "+name), 1, 1, 3))...)
		}
	}
	return names
}

// enabledPercent returns the share of the runs that enable an action, among the runs that meet its requirement.
func enabledPercent(spec fault.Spec) int {
	switch spec.Action {
	case fault.ChangeMembers, fault.Procedure, fault.DamageDisk:
		return 100 // the seed has already chosen the type of cluster
	case fault.Partition, fault.Kill, fault.PowerCut, fault.StaleLeader, fault.Stop, fault.HungDisk:
		return 50
	case fault.DNSOutage:
		return 75
	case fault.Silence, fault.Firewall, fault.BlackHole, fault.GradualSlowdown:
		return 20 // their episodes are long, and liveness mode adds more of them
	case fault.Recover, fault.Restore, fault.SplitBrain, fault.FirstStart:
		return 30
	}
	if spec.ByOperator() || spec.Needs != "" {
		return 65
	}
	return 30
}

// drawEvents chooses the events at which the first fault of an episode can be aimed.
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

// isPermanent reports whether a cluster never fully recovers from an action that drawActions has returned.
func isPermanent(spec fault.Spec) bool {
	return len(spec.Permanent) > 0 && slices.Contains(spec.Permanent, spec.Variants[0])
}

// addEpisodes adds enough episodes to fill the run, with the given mean gap. A third of them overlap their predecessor.
func (sc *scheduler) addEpisodes(gap time.Duration, membershipPercent int) {
	r := sc.seed.stream("episodes")
	var changes, others deck[fault.Spec]
	for _, spec := range sc.actions {
		switch {
		case spec.Class == fault.Degradation || isPermanent(spec):
		case spec.Action == fault.ChangeMembers || spec.Action == fault.Procedure:
			changes.cards = append(changes.cards, spec)
		default:
			others.cards = append(others.cards, spec)
		}
	}
	changes.startWith(r, sc.turn)
	for range 1 + time.Duration(sc.plan.QuietAtNanos)/(gap+shortestEpisode) {
		trigger := fault.Trigger{At: WarmUp, Gap: around(r, gap), Overlaps: chance(r, 33)}
		if trigger.Overlaps {
			trigger.Gap += uniform(r, 0, recovery)
		}
		switch {
		case len(changes.cards) > 0 && (len(others.cards) == 0 || chance(r, membershipPercent)):
			sc.addWithFollowUps(r, changes.deal(r), trigger)
		case len(others.cards) > 0:
			sc.addWithFollowUps(r, others.deal(r), trigger)
		}
	}
}

// addDegradations adds degradations at the given mean interval. They end by the given time, unless an event delays them.
func (sc *scheduler) addDegradations(pace, until time.Duration) {
	r := sc.seed.stream("degradation times")
	actions := deck[fault.Spec]{cards: sc.enabled(func(spec fault.Spec) bool { return spec.Class == fault.Degradation })}
	for at := WarmUp + uniform(r, 0, pace); at < until && len(actions.cards) > 0; at += around(r, pace) {
		f := sc.addWithFollowUps(r, actions.deal(r), fault.Trigger{At: at})
		f.For = min(f.For, until-at)
	}
}

// around returns a positive duration with approximately the given mean.
func around(r *rand.Rand, mean time.Duration) time.Duration {
	return uniform(r, mean/4, mean*7/4) + time.Millisecond
}

// maxFollowUps limits the length of an episode.
const maxFollowUps = 3

// addWithFollowUps adds a fault, which may be aimed at an event, and returns it. Each follow-up is injected together with the
// preceding fault, or while the cluster reacts to it.
func (sc *scheduler) addWithFollowUps(r *rand.Rand, spec fault.Spec, trigger fault.Trigger) *fault.Fault {
	events := sc.events
	if len(spec.Critical) > 0 && chance(r, 50) {
		events = spec.Critical
	}
	if spec.Instant && len(events) > 0 && chance(r, sc.aimedPercent) {
		trigger.Event = oneOf(r, events...)
	}
	first := len(sc.faults)
	sc.add(r, spec, trigger)
	followUps := sc.enabled(func(spec fault.Spec) bool { return spec.Instant || spec.Action == fault.TransferLeader })
	for range maxFollowUps {
		if len(followUps) == 0 || len(spec.Causes) == 0 || !chance(r, sc.followUpPercent) {
			break
		}
		trigger = fault.Trigger{At: trigger.At, After: len(sc.faults)}
		if chance(r, 80) {
			trigger.Event = oneOf(r, spec.Causes...)
		}
		spec = oneOf(r, followUps...)
		sc.add(r, spec, trigger)
	}
	// A sync normally takes about as long as a round trip, so few faults would coincide with one.
	switch f := &sc.faults[first]; {
	case f.Action == fault.HungDisk && !f.Target.Role.IsGroup() && chance(r, 60):
		sc.interruptFollowerSync(r, f)
	case f.Variant == fault.Isolate && f.Target.Role == fault.Leader && chance(r, 40):
		sc.hangIsolatedLeader(r, f)
	}
	return &sc.faults[first]
}

// interruptFollowerSync aims a hung disk at a follower, and adds a follow-up for when that follower has applied unsynced
// entries: a power cut, which loses them, or a reset, which makes the leader send them again.
func (sc *scheduler) interruptFollowerSync(r *rand.Rand, hung *fault.Fault) {
	actions := sc.among(fault.PowerCut, fault.Reset)
	if len(actions) == 0 {
		return
	}
	hung.Target.Role = fault.Follower
	f := sc.add(r, oneOf(r, actions...), fault.Trigger{At: hung.Trigger.At, After: hung.ID, Event: fault.EarlyApply})
	f.Target.Role = fault.Previous
}

// hangIsolatedLeader makes the disk of an isolated leader hang until just after the partition has ended. Its successor then
// truncates a log that ends with both synced and unsynced entries.
func (sc *scheduler) hangIsolatedLeader(r *rand.Rand, partition *fault.Fault) {
	actions := sc.among(fault.HungDisk)
	if len(actions) == 0 {
		return
	}
	isolation := uniform(r, 2*recovery, 3*recovery)
	partition.For = isolation
	f := sc.add(r, actions[0], fault.Trigger{At: partition.Trigger.At, After: partition.ID, Event: fault.Append})
	f.Trigger.Skip++ // the first entry must be synced
	f.Target.Role = fault.Previous
	f.For = isolation + uniform(r, 0, recovery/2)
}

// beforeQuiet returns the time that precedes the quiet period by d, but not the warm-up.
func (sc *scheduler) beforeQuiet(d time.Duration) time.Duration {
	return max(time.Duration(sc.plan.QuietAtNanos)-d, WarmUp)
}

// addPermanentFaults adds as many permanent faults as the cluster can tolerate. They become the next episodes shortly before
// the quiet period, because they rule out most other work of an operator.
func (sc *scheduler) addPermanentFaults() {
	r := sc.seed.stream("permanent faults")
	actions := deck[fault.Spec]{cards: sc.enabled(isPermanent)}
	if len(actions.cards) == 0 {
		return
	}
	actions.startWith(r, sc.turn)
	at := sc.beforeQuiet(uniform(r, 6*time.Second, 9*time.Second))
	for range max((sc.plan.Nodes-1)/2, 1) {
		sc.addWithFollowUps(r, actions.deal(r), fault.Trigger{At: at, Gap: time.Millisecond, Overlaps: true})
	}
}

// finalOutage is the time that addFinalOutage reserves.
const finalOutage = 6 * time.Second

// addFinalOutage adds an episode that lasts until the quiet period, and reports whether a suitable action is enabled. No later
// fault can then hide that its target is stuck.
func (sc *scheduler) addFinalOutage() bool {
	actions := sc.among(fault.Partition, fault.Kill, fault.HungDisk, fault.StaleLeader)
	if len(actions) == 0 {
		return false
	}
	r := sc.seed.stream("final outage")
	f := sc.add(r, oneOf(r, actions...), fault.Trigger{At: sc.beforeQuiet(finalOutage), Gap: recovery * 5 / 4})
	f.For = finalOutage
	f.Target.Role = fault.Leader
	if f.Action == fault.Kill {
		f.Target.Role = fault.Follower // its leader keeps retrying
	}
	return true
}

// startupEvents lists the steps in which a cluster is created. Many of them replace a state file.
var startupEvents = []fault.Event{
	fault.Start, fault.StateFile, fault.StateFile, fault.LogWrite, fault.Vote, fault.Elected, fault.MemberTable,
}

// addStartupFaults interrupts the creation of the cluster up to three times.
func (sc *scheduler) addStartupFaults() {
	actions := sc.among(fault.Kill, fault.PowerCut, fault.Pause, fault.Partition, fault.DiskError)
	if len(actions) == 0 {
		return
	}
	r := sc.seed.stream("startup faults")
	for range uniform(r, 1, 3) {
		spec := oneOf(r, actions...)
		trigger := fault.Trigger{Event: oneOf(r, startupEvents...)}
		if chance(r, 25) {
			trigger = fault.Trigger{At: uniform(r, 0, WarmUp)}
		}
		f := sc.add(r, spec, trigger)
		f.For = logUniform(r, 100*time.Millisecond, 4*time.Second)
		f.Trigger.Timeout = 0
	}
}

// hideCluster makes a running cluster unreachable just as new servers start, which could then form a second cluster.
func (sc *scheduler) hideCluster() {
	actions := sc.among(fault.Kill, fault.PowerCut, fault.Pause)
	if len(actions) == 0 {
		return
	}
	r := sc.seed.stream("hidden cluster")
	f := sc.add(r, oneOf(r, actions...), fault.Trigger{Event: fault.Join})
	f.Trigger.Timeout = 0
	f.Target.Role = fault.Others
	f.For = uniform(r, time.Second, 4*time.Second)
	f.Calls = 0
}

// add draws the remaining fields of a fault and adds it to the schedule.
func (sc *scheduler) add(r *rand.Rand, spec fault.Spec, trigger fault.Trigger) *fault.Fault {
	event, aimed := fault.LookupEvent(trigger.Event)
	if aimed {
		trigger.Skip = uniform(r, 0, event.Burst-1)
		trigger.Timeout = eventTimeout
		if trigger.Gap > 0 {
			trigger.Timeout = episodeTimeout
		}
	}
	f := fault.Fault{
		ID:      len(sc.faults) + 1,
		Action:  spec.Action,
		Variant: sc.dealVariant(r, spec),
		Trigger: trigger,
		For:     logUniform(r, spec.Shortest, spec.Longest),
		Target: fault.Target{
			Role:   drawRole(r, spec, trigger),
			Member: uniform(r, 1, sc.plan.Machines()),
			Peer:   uniform(r, 1, sc.plan.Machines()),
		},
	}
	f.Parameters = drawParameters(r, &f, event)
	sc.faults = append(sc.faults, f)
	return &sc.faults[len(sc.faults)-1]
}

// dealVariant returns the next variant of an action. It favors isolation, which is the only partition that always deposes a
// leader.
func (sc *scheduler) dealVariant(r *rand.Rand, spec fault.Spec) fault.Variant {
	switch {
	case len(spec.Variants) == 0:
		return ""
	case len(spec.Variants) == 1, spec.Variants[0] == fault.Isolate && chance(r, 40):
		return spec.Variants[0]
	case sc.variants[spec.Action] == nil:
		sc.variants[spec.Action] = &deck[fault.Variant]{cards: spec.Variants}
	}
	return sc.variants[spec.Action].deal(r)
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

// drawParameters chooses the intensity of a fault. event is the zero value if the fault is not aimed at an event. It panics
// for an action that it does not list, because a fault with an intensity of zero would do nothing, and every run would pass.
func drawParameters(r *rand.Rand, f *fault.Fault, event fault.EventSpec) fault.Parameters {
	switch f.Action {
	case fault.Kill, fault.PowerCut:
		return fault.Parameters{Calls: logUniform(r, 0, cmp.Or(event.Calls, 300))}
	case fault.DiskError:
		if f.Variant == fault.AnyOperation {
			return fault.Parameters{Operations: uniform(r, 0, min(cmp.Or(event.Calls, 60), 100))}
		}
		return fault.Parameters{Operations: logUniform[int64](r, 0, 3)}
	case fault.DamageFile:
		return fault.Parameters{Operations: uniform[int64](r, 2, 10)}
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
	case fault.Corruption:
		return fault.Parameters{PerMille: logUniform[int64](r, 5, 200)}
	case fault.GradualSlowdown:
		if f.Variant == fault.Disk {
			return fault.Parameters{Delay: uniform(r, time.Second, 4*time.Second)}
		}
		return fault.Parameters{Delay: uniform(r, 500*time.Millisecond, 2*time.Second)}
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
	case fault.Partition, fault.Clog, fault.Reset, fault.DNSOutage, fault.Silence, fault.Firewall, fault.BlackHole,
		fault.Stop, fault.Pause, fault.HungDisk, fault.DamageDisk, fault.ClockStall, fault.Location, fault.StaleLeader,
		fault.TransferLeader, fault.ChangeMembers, fault.Mistake, fault.Restore, fault.SplitBrain, fault.FirstStart:
		return fault.Parameters{} // these actions have no intensity
	}
	panic(fmt.Sprintf("drawParameters has no case for the action %s", f.Action))
}
