package sim

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/cluster"
	"holdfast/sim/disk"
	"holdfast/sim/fault"
)

// nemesis waits for the trigger of each fault, selects its targets, and injects and heals it. It is named after Jepsen's
// fault injector.
type nemesis struct {
	links
	s        *scenario
	episodes episodeQueue
	// followUps maps the ID of a fault to the faults that wait for it.
	followUps map[int][]fault.Fault
	waiters   []*waiter
	// active holds the faults that have not ended yet, in injection order.
	active []*injection
	// destroyed counts the members whose disks were destroyed.
	destroyed int
	// strayed is set while the configuration contains a clone's address. See endAcceptedClone.
	strayed bool
	// inTable holds the IDs in the member table, and voters holds the voter IDs in the last committed configuration.
	// tableTerm is the term of the last table change; it is reset to 0 when a leader stores the next configuration.
	inTable, voters []string
	tableTerm       uint64
}

// injection is a fault that is being applied to one machine.
type injection struct {
	fault.Fault
	spec         fault.Spec
	target, peer *machine
	// ends is the time at which the fault is healed. An action may postpone it, and so may scheduleEnd.
	began, ends int64
	// awaitsRecovery is set in a recovery run until the other members have recovered.
	awaitsRecovery bool
	// beganHealthy is set for a DNS outage that began in a healthy cluster, while lookups worked.
	beganHealthy bool
	// chance is the source of the choices that the fault leaves open.
	chance disk.Chance
	undo   func() // may be nil
	record int    // index into Recording.Faults
}

// An action applies a fault. It returns a sentence that describes the effect, or "" if the fault is not applicable, and
// optionally a function that heals the fault. An action that is not applicable must have no side effects.
type action func(n *nemesis, f *injection) (effect string, undo func())

// actionOf returns the implementation of an action.
func actionOf(name fault.Action) action {
	return map[fault.Action]action{
		fault.Partition:        partition,
		fault.Clog:             clog,
		fault.SlowLink:         slowLink,
		fault.LossyLink:        lossyLink,
		fault.FlakyLink:        flakyLink,
		fault.Reset:            reset,
		fault.DNSOutage:        dnsOutage,
		fault.Silence:          silence,
		fault.Firewall:         firewall,
		fault.BlackHole:        blackHole,
		fault.Corruption:       corruption,
		fault.GradualSlowdown:  gradualSlowdown,
		fault.Kill:             ifRunning(kill),
		fault.PowerCut:         ifRunning(powerCut),
		fault.Stop:             ifRunning(stop),
		fault.Pause:            ifRunning(pause),
		fault.SlowProcess:      slowProcess,
		fault.SlowDisk:         slowDisk,
		fault.HungDisk:         ifRunning(hungDisk),
		fault.DiskError:        diskError,
		fault.FullDisk:         fullDisk,
		fault.DamageFile:       ifRunning(damageFile),
		fault.DamageDisk:       ifRunning(damageDisk),
		fault.ClockRate:        clockRate,
		fault.ClockStall:       clockStall,
		fault.ClockStep:        clockStep,
		fault.Location:         locationFault,
		fault.StaleLeader:      ifRunning(staleLeader),
		fault.ShortLeaderships: shortLeaderships,
		fault.Impostor:         ifRunning(impostor),
		fault.TransferLeader:   transferLeader,
		fault.ChangeMembers:    changeMembers,
		fault.Procedure:        procedure,
		fault.Mistake:          mistake,
		fault.Recover:          recoverCopy,
		fault.Restore:          restoreCluster,
		fault.SplitBrain:       splitBrain,
		fault.FirstStart:       firstStart,
	}[name]
}

// ifRunning makes an action apply only to a target that is running.
func ifRunning(apply action) action {
	return func(n *nemesis, f *injection) (string, func()) {
		if !f.target.running() {
			return "", nil
		}
		return apply(n, f)
	}
}

// newNemesis schedules the faults. Simultaneous faults are injected in ID order, so that a replay does not depend on
// their order in the decision log.
func newNemesis(s *scenario, faults []fault.Fault) *nemesis {
	n := &nemesis{
		s:         s,
		links:     links{s: s, cuts: map[[2]int]int{}, clogs: map[[2]int]int{}},
		followUps: map[int][]fault.Fault{},
	}
	n.episodes = episodeQueue{n: n, startedAt: map[int]time.Duration{}}
	scheduled := map[int]bool{}
	for _, f := range sortedByID(faults) {
		scheduled[f.ID] = true
		switch after := f.Trigger.After; {
		case f.Trigger.Gap > 0:
			n.episodes.waiting = append(n.episodes.waiting, &episode{Fault: f})
		case scheduled[after]:
			n.followUps[after] = append(n.followUps[after], f)
		default:
			s.w.At(int64(f.Trigger.At), func() { n.arm(f, nil) })
		}
	}
	s.w.At(0, n.episodes.poll)
	return n
}

// arm injects a fault as soon as its time has come and its event has occurred. previous is the target of the fault that
// it follows, if any.
func (n *nemesis) arm(f fault.Fault, previous *machine) {
	w := n.s.w
	switch {
	case w.Now() < int64(f.Trigger.At):
		w.At(int64(f.Trigger.At), func() { n.arm(f, previous) })
	case f.Trigger.Event == "":
		n.inject(f, nil, previous)
	default:
		n.await(f.Trigger, func(source *machine) { n.inject(f, source, previous) })
	}
}

// await calls notify if the event of a trigger occurs before the returned deadline.
func (n *nemesis) await(trigger fault.Trigger, notify func(source *machine)) (deadline int64) {
	w := n.s.w
	deadline = w.plan.QuietAtNanos
	if trigger.Timeout > 0 {
		deadline = min(deadline, w.Now()+int64(trigger.Timeout))
	}
	n.waiters = append(n.waiters, &waiter{event: trigger.Event, skip: trigger.Skip, until: deadline, notify: notify})
	return deadline
}

// A waiter is notified of one occurrence of an event, unless its deadline passes first.
type waiter struct {
	event  fault.Event
	skip   int64 // occurrences to ignore
	until  int64
	notify func(source *machine)
}

// occurred passes an event to the oldest waiter only, so that faults that wait for a rare event do not all coincide. It
// is usually called in the middle of a process's turn.
func (n *nemesis) occurred(event fault.Event, source *machine) {
	if len(n.waiters) == 0 || source.mayExit || !source.running() || source.isForeign() {
		return
	}
	now := n.s.w.Now()
	n.waiters = slices.DeleteFunc(n.waiters, func(w *waiter) bool { return w.until <= now })
	i := slices.IndexFunc(n.waiters, func(w *waiter) bool { return w.event == event })
	if i < 0 {
		return
	}
	oldest := n.waiters[i]
	if oldest.skip > 0 {
		oldest.skip--
		return
	}
	n.waiters = slices.Delete(n.waiters, i, i+1)
	oldest.notify(source)
}

// inject is like applyToTargets, but can be called during a process's turn. It also returns true if it defers the fault.
func (n *nemesis) inject(f fault.Fault, source, previous *machine) bool {
	if spec, _ := fault.Lookup(f.Action); spec.Instant {
		return n.applyToTargets(f, source, previous)
	}
	// Other actions may start and kill processes, which is not possible during a turn.
	n.s.w.At(n.s.w.Now(), func() { n.applyToTargets(f, source, previous) })
	return true
}

// applyToTargets applies a fault and arms its follow-ups. It returns false if the fault is not applicable to any target.
func (n *nemesis) applyToTargets(f fault.Fault, source, previous *machine) bool {
	var affected *machine
	for _, m := range n.s.targets(f.Target, source, previous) {
		if applied := n.apply(f, m); applied != nil {
			affected = applied.target
		}
	}
	if affected == nil {
		return false
	}
	for _, followUp := range n.followUps[f.ID] {
		n.arm(followUp, affected)
	}
	return true
}

// apply applies a fault to one machine and schedules its end. It returns nil if the fault is not applicable.
func (n *nemesis) apply(scheduled fault.Fault, target *machine) *injection {
	w := n.s.w
	if !w.allowsFaults() {
		return nil
	}
	spec, _ := fault.Lookup(scheduled.Action)
	if spec.ByOperator() && spec.Action != fault.TransferLeader && n.mistakeInProgress() {
		return nil
	}
	f := &injection{
		Fault:  scheduled,
		spec:   spec,
		target: target,
		peer:   cmp.Or(n.s.find(scheduled.Target.Peer, isPresent, target), target),
		began:  w.Now(),
		ends:   min(w.Now()+int64(scheduled.For), w.plan.QuietAtNanos),
		chance: func(i uint64) uint64 { return w.draws.at(forFault, life(target.Index, scheduled.ID), i) },
	}
	f.For = time.Duration(f.ends - w.Now())
	if i := slices.IndexFunc(n.active, f.overrides); i >= 0 {
		n.end(n.active[i])
	}
	effect, undo := actionOf(f.Action)(n, f)
	if effect == "" {
		return nil
	}
	if event, ok := fault.LookupEvent(f.Trigger.Event); ok {
		effect += fmt.Sprintf(" (triggered %s)", event.When)
	}
	f.undo = undo
	f.record = w.recording.injected(f, effect, w.Now())
	n.active = append(n.active, f)
	w.counts.fault(f.Name())
	n.s.aimClients(f.target)
	w.log(f.target.Name, string(f.Action), fmt.Sprintf("%s #%d for %v", effect, f.ID, f.For.Round(time.Millisecond)))
	if w.plan.RecoveryRun {
		n.s.measureRecovery(f)
	}
	n.scheduleEnd(f)
	return f
}

// scheduleEnd heals a fault when its time is over. It prolongs the fault while the cluster must recover in spite of it.
func (n *nemesis) scheduleEnd(f *injection) {
	const step = 100 * time.Millisecond
	w := n.s.w
	w.At(f.ends, func() {
		switch {
		case f.ends > w.Now() || !slices.Contains(n.active, f):
		case f.awaitsRecovery || w.core.isActive():
			f.ends += int64(step)
			if f.Action == fault.Pause {
				f.target.Pause(int64(step))
			}
			if c := &f.target.cond; c.hadDiskFault(w.Now()) { // the fault may keep the process from exiting
				c.mayExitUntil += int64(step)
			}
			n.scheduleEnd(f)
		default:
			n.end(f)
		}
	})
}

// overrides reports whether f replaces an earlier fault.
func (f *injection) overrides(earlier *injection) bool {
	return f.spec.Exclusive && f.Action == earlier.Action && f.target == earlier.target
}

// end heals a fault if it is still active.
func (n *nemesis) end(f *injection) {
	i := slices.Index(n.active, f)
	if i < 0 {
		return
	}
	w := n.s.w
	n.active = slices.Delete(n.active, i, i+1)
	w.recording.healed(f.record, w.Now())
	if f.spec.Class == fault.Disruption {
		n.s.aimClients(f.target)
	}
	if f.undo != nil {
		w.log(f.target.Name, "heal", fmt.Sprintf("%s #%d", f.Action, f.ID))
		f.undo()
	}
}

// healAll heals all active faults in injection order.
func (n *nemesis) healAll() {
	n.endIf(func(*injection) bool { return true })
}

// endIf heals the active faults that satisfy a condition, in injection order.
func (n *nemesis) endIf(condition func(*injection) bool) {
	for _, f := range slices.Clone(n.active) {
		if condition(f) {
			n.end(f)
		}
	}
}

// until schedules undo for the given time, and returns a function that runs it early. undo runs only once.
func (n *nemesis) until(at int64, undo func()) func() {
	once := sync.OnceFunc(undo)
	n.s.w.At(at, once)
	return once
}

// healthy reports whether the cluster has a leader, all of its members are running, undisrupted and in the cluster, and no
// operator is running.
func (n *nemesis) healthy() bool {
	w := n.s.w
	unavailable := func(m *machine) bool {
		return !m.running() || w.applied > 0 && m.proc.last.index == 0 ||
			m.cond.stopRequested > 0 || m.ClockStalled() || m.isForeign()
	}
	return w.leader != nil && !n.strayed && n.s.idle(len(n.s.operators)) && !n.disrupted() &&
		!slices.ContainsFunc(n.s.servers(), unavailable) && n.reconciled()
}

// reconciled reports whether the last membership change is complete.
func (n *nemesis) reconciled() bool {
	w := n.s.w
	if w.formation != nil {
		return w.formation.settled()
	}
	return cluster.MembershipAgrees(w.evidence(nil, true))
}

func (n *nemesis) disrupted() bool {
	return slices.ContainsFunc(n.active, func(f *injection) bool {
		return f.spec.Class == fault.Disruption || isMistake(f) || n.s.w.plan.RecoveryRun
	})
}

// allRegistered reports whether all members have published their URLs, and have applied these entries. Until then, a member
// that has lost its disk cannot be distinguished from a member that is starting for the first time.
func (n *nemesis) allRegistered() bool {
	w := n.s.w
	unpublished := func(s jepsen.MemberInfo) bool { return !s.Votes }
	lags := func(m *machine) bool { return w.lastApplied(m) < w.table.LogIndex }
	return len(w.table.Servers) == len(n.s.members) &&
		!slices.ContainsFunc(w.table.Servers, unpublished) && !slices.ContainsFunc(n.s.servers(), lags)
}

func (f *injection) mayPreventElection() bool {
	harmless := []fault.Action{
		fault.ClockStep, fault.ClockRate, fault.Location, fault.Recover, fault.Restore, fault.SplitBrain, fault.FirstStart,
	}
	return !slices.Contains(harmless, f.Action)
}

// minRedundantVoters is the size of the smallest cluster that tolerates the loss of a voter.
const minRedundantVoters = 3

// tableChanged is called when a change of the member table is first applied.
func (n *nemesis) tableChanged() {
	w := n.s.w
	if ids := idsOf(w.table.Servers); !slices.Equal(ids, n.inTable) {
		n.inTable = ids
		n.tableTerm = w.highestTerm()
	}
}

// configurationChanged is called when the leader stores a configuration, and when a configuration is first applied.
func (n *nemesis) configurationChanged(source *machine, c *jepsen.Configuration) {
	w := n.s.w
	if c.Stage != jepsen.Applied {
		if n.tableTerm > 0 && c.Term > n.tableTerm {
			w.reached(probeCompletedByNext)
		}
		n.tableTerm = 0
		endAcceptedClone(n, c)
		n.occurred(fault.ConfigurationStored, source)
		return
	}
	for _, s := range c.Servers {
		if s.Votes && !slices.Contains(n.voters, s.ID) && len(n.voters) > 0 && n.partitioned() {
			w.reached(probePromotedCut)
		}
	}
	n.voters = idsOf(votersOf(c.Servers))
	n.occurred(fault.ConfigurationCommitted, source)
}

func (n *nemesis) isVoter(m *machine) bool { return slices.Contains(n.voters, m.memberID()) }

func votersOf(servers []jepsen.MemberInfo) []jepsen.MemberInfo {
	return slices.DeleteFunc(slices.Clone(servers), func(s jepsen.MemberInfo) bool { return !s.Votes })
}

func idsOf(servers []jepsen.MemberInfo) []string {
	ids := make([]string, len(servers))
	for i, s := range servers {
		ids[i] = s.ID
	}
	return ids
}
