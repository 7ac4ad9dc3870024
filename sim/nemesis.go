package sim

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/disk"
)

// nemesis injects the scheduled faults and records their targets. It is named after Jepsen's fault injector.
type nemesis struct {
	links
	s        *scenario
	injected []Fault // faults in injection order, with their actual targets
	// undo maps the ID of each active fault to the function that heals it.
	undo map[int]func()
	// healedAt is when all faults were last healed in order to test one fault in isolation.
	healedAt int64
	// noFaultsUntil suppresses faults while a wiped member queries its peers for its identity.
	noFaultsUntil int64
	// lastSetter is the ID of the fault that last changed a setting (see kind.exclusive).
	lastSetter map[setting]int
	// destroyed counts the members whose disks were destroyed.
	destroyed int
	// strayed is set while the configuration contains a clone's address. See endAcceptedClone.
	strayed bool
	changes []*memberChange // membership changes in progress
	// restoreFault is the ID of the fault that is waiting for a restore, or 0.
	restoreFault int
	// inTable holds the IDs in the member table, and voters holds the voter IDs in the last committed configuration.
	// tableTerm is the term of the last table change; it is reset to 0 when a leader stores the next configuration.
	inTable, voters []string
	tableTerm       uint64
}

// newNemesis schedules the faults. Simultaneous faults are injected in ID order, so that a replay does not depend on
// their order in the decision log.
func newNemesis(s *scenario, faults []Fault) *nemesis {
	n := &nemesis{
		s:          s,
		undo:       map[int]func(){},
		links:      links{s: s, cuts: map[[2]int]int{}, clogs: map[[2]int]int{}},
		lastSetter: map[setting]int{},
	}
	for _, f := range slices.SortedFunc(slices.Values(faults), func(a, b Fault) int { return cmp.Compare(a.ID, b.ID) }) {
		s.w.At(f.At, func() { n.inject(f) })
	}
	return n
}

// onlyHung reports whether all members are running and m's hung disk has been the only fault since shortly before the
// given time.
func (n *nemesis) onlyHung(m *machine, since int64) bool {
	for _, c := range slices.Backward(n.s.w.reported) {
		if c.Member != m.Name {
			continue
		}
		if voters := slices.DeleteFunc(slices.Clone(c.Servers), func(s jepsen.MemberInfo) bool {
			return !s.Votes
		}); len(voters) < MinNodes {
			return false // no election is possible without this member
		}
		break
	}
	since -= int64(time.Second)
	return len(n.s.w.plan.Upgrades) == 0 && len(n.changes) == 0 &&
		!slices.ContainsFunc(n.injected, func(f Fault) bool {
			hangs := strings.HasPrefix(f.Kind, "hung-") // a blocked fsync outlasts its fault
			switch {
			case f.At+f.For < since, f.Kind == "hung-disk" && f.Member == m.Name,
				f.Kind == "hung-leader" && f.At == n.healedAt:
				return false
			default:
				return hangs || f.At > n.healedAt || since < n.healedAt
			}
		}) &&
		!slices.ContainsFunc(n.s.members, func(other *machine) bool { return other.proc == nil || other.absent() })
}

// setting identifies a setting that only one fault can override at a time.
type setting struct{ kind, member, other string }

// inject injects a fault, if possible, and schedules its end.
func (n *nemesis) inject(f Fault) { n.attempt(f, f.At) }

// attempt injects a fault that was originally due at time first. A destructive fault is postponed until the cluster can
// tolerate it. The decision log records the original time, so that a replay repeats the postponement.
func (n *nemesis) attempt(f Fault, first int64) {
	w := n.s.w
	k := faultKind(f.Kind)
	if f.Leader && w.leader != nil {
		f.Member = w.leader.Name
		if f.Other == f.Member {
			f.Other = memberName((w.leader.Index + 1) % w.plan.machines())
		}
	}
	if k.destroys && !n.mayDestroy() {
		if w.plan.QuietAtNanos-f.At < destroyLast {
			n.s.heal() // heal the cluster, or the fault could not be injected before the quiet period
		}
		f.At += destroyRetry
		if f.At+f.For < w.plan.QuietAtNanos {
			w.At(f.At, func() { n.attempt(f, first) }) // retry until the cluster can tolerate losing a member
		} else {
			n.record(f, first) // abandoned, but recorded because it may have healed other faults
		}
		return
	}
	f.Leader = false
	n.record(f, first)
	if w.Now() < n.noFaultsUntil {
		return
	}
	detail, undo := k.inject(n, &f)
	w.recording.recordInjection(f, detail)
	if detail == "" {
		return // the fault was not applicable
	}
	if !k.armed {
		w.hit(&f)
	}
	w.log(f.Member, f.Kind, detail+" "+f.String())
	if undo == nil {
		return
	}
	n.undo[f.ID] = undo
	if k.exclusive != notExclusive {
		n.undo[f.ID] = n.undoUnlessReplaced(&f, k.exclusive, undo)
	}
	w.At(f.At+f.For, func() { n.end(&f) })
}

// end heals a fault if it is still active.
func (n *nemesis) end(f *Fault) {
	if undo, w := n.undo[f.ID], n.s.w; undo != nil {
		delete(n.undo, f.ID)
		w.log(f.Member, "heal", fmt.Sprintf("%s #%d", f.Kind, f.ID))
		w.recording.healed(f.ID, w.Now())
		undo()
	}
}

// record adds a fault to the decision log with its original start time.
func (n *nemesis) record(f Fault, first int64) {
	f.At = first
	f.Leader = false
	n.injected = append(n.injected, f)
}

// undoUnlessReplaced returns an undo function that does nothing if a later fault has changed the
// same setting.
func (n *nemesis) undoUnlessReplaced(f *Fault, of scope, undo func()) func() {
	what := setting{kind: f.Kind, member: f.Member}
	if of == perLink {
		what.other = f.Other
	}
	n.lastSetter[what] = f.ID
	return func() {
		if n.lastSetter[what] == f.ID {
			undo()
		}
	}
}

// healAll heals all active faults in injection order.
func (n *nemesis) healAll() {
	for i := range n.injected {
		id := n.injected[i].ID
		if undo := n.undo[id]; undo != nil {
			delete(n.undo, id)
			n.s.w.recording.healed(id, n.s.w.Now())
			undo()
		}
	}
}

// member returns the fault's target machine, or nil if its process is down or about to be killed, or its disk is
// destroyed.
func (n *nemesis) member(f *Fault) *machine {
	m := n.machine(f.Member)
	if m == nil || m.proc == nil || m.proc.KillPending() || m.cond.destroyed != "" {
		return nil
	}
	return m
}

func (n *nemesis) machine(name string) *machine {
	for _, m := range n.s.members {
		if m.Name == name {
			return m
		}
	}
	return nil
}

// chance returns a source of 64-bit random numbers for a fault.
func (n *nemesis) chance(f *Fault) disk.Chance {
	d := n.s.w.draws
	id := uint64(f.ID)
	return func(n uint64) uint64 { return d.at(forFault, id, n) }
}

// kill kills a process after f.N more host calls.
func (n *nemesis) kill(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.cond.downUntil = n.s.w.Now() + f.For
	m.KillAfter(f.N, nil)
	return fmt.Sprintf("after %d more host calls", f.N), nil
}

// powerCut cuts the machine's power, which loses unsynced data.
func (n *nemesis) powerCut(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	n.cutPower(m, f, f.For)
	return fmt.Sprintf("after %d more host calls", f.N), nil
}

func (n *nemesis) cutPower(m *machine, f *Fault, down int64) {
	m.cond.downUntil = n.s.w.Now() + down
	chance := n.chance(f)
	m.KillAfter(f.N, func() { m.powerCut(chance) })
}

// triggeredKill kills a process when it accesses a certain kind of file. Randomly timed kills rarely fall between two
// related writes.
func (n *nemesis) triggeredKill(f *Fault) (string, func()) { return n.setTrigger(f, killTriggers, nil) }

func (n *nemesis) triggeredPowerCut(f *Fault) (string, func()) {
	chance := n.chance(f)
	return n.setTrigger(f, cutTriggers, func(m *machine) { m.powerCut(chance) })
}

// setTrigger sets one of the given triggers on the fault's target. The trigger stays set beyond the fault's duration,
// because the most important files are written only during elections, which are rare.
func (n *nemesis) setTrigger(f *Fault, triggers []target, and func(*machine)) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	at := triggers[f.N%256%int64(len(triggers))]
	if at.path == logFiles && m == n.s.w.leader {
		// Prefer a follower: the other members can still commit its torn entries, which exercises log repair.
		if other := n.machine(f.Other); other.proc != nil && !other.proc.KillPending() && other.cond.destroyed == "" {
			m = other
			f.Member, f.Other = f.Other, f.Member
		}
	}
	a := &trigger{
		path:  at.path,
		op:    at.op,
		tears: at.tears,
		calls: (f.N >> 8) % at.calls,
		skip:  (f.N >> 8) / at.calls % (at.skip + 1),
		down:  f.For,
		fault: f,
	}
	if and != nil {
		a.die = func() { and(m) }
	}
	m.cond.trigger = a
	return fmt.Sprintf("%d host calls after accessing %s", a.calls, a.path), nil
}

// voteKill forces an election by isolating the leader, and kills another member shortly after it persists its vote.
func (n *nemesis) voteKill(f *Fault) (string, func()) {
	voter := n.member(&Fault{Member: f.Other})
	if voter == nil {
		return "", nil
	}
	a := &trigger{path: stableFiles, op: disk.OpSync, skip: 1, calls: f.N / 2, down: f.For / 4, fault: f}
	if f.N%2 == 1 {
		chance := n.chance(f)
		a.die = func() { voter.powerCut(chance) }
	}
	voter.cond.trigger = a
	_, heal := n.isolate(f)
	return fmt.Sprintf("from all other members, and %s crashes %d host calls after voting", voter.Name, a.calls), heal
}

// blackout cuts the power to all members. They restart at different times.
func (n *nemesis) blackout(f *Fault) (string, func()) {
	d := n.s.w.draws
	for i, m := range n.s.members {
		if m.proc == nil || m.proc.KillPending() {
			if m.cond.destroyed == "" { // a member that is down stays down
				m.cond.downUntil = max(m.cond.downUntil, n.s.w.Now()+1)
			}
			continue
		}
		one := *f
		one.ID = blackoutID + f.ID*MaxNodes + i
		n.cutPower(m, &one, d.between(forFault, uint64(one.ID), ^uint64(0), f.For/2, f.For+1))
	}
	return "all members", nil
}

// blackoutID is the base of the per-member fault IDs that seed a blackout's random choices. It exceeds all other fault
// IDs, and is smaller on 32-bit platforms.
const blackoutID = 1 << min(40, bits.UintSize-2)

// pause suspends a process temporarily, like SIGSTOP.
func (n *nemesis) pause(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.PausedUntil = max(m.PausedUntil, n.s.w.Now()+f.For)
	return "process paused", nil
}

func (n *nemesis) slowProcess(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.LagNanos = f.N * 1000
	n.s.w.starvations = append(n.s.w.starvations, jepsen.Stall{From: n.s.w.Now(), To: n.s.w.Now() + f.For})
	return fmt.Sprintf("each turn delayed by %v", time.Duration(m.LagNanos)), func() { m.LagNanos = 0 }
}

// slowStart kills a follower, restarts it before the leader notices, and slows it down as if its caches were cold.
// Requests and missed entries pile up in the meantime. The leader is never targeted, because an election would make the
// queued requests obsolete.
func (n *nemesis) slowStart(f *Fault) (string, func()) {
	m := n.follower(f)
	if m == nil {
		return "", nil
	}
	m.cond.downUntil = n.s.w.Now() + slowStartDown
	m.LagNanos = f.N * 1000
	m.KillAfter(0, nil)
	return fmt.Sprintf("killed and restarted immediately, then each turn delayed by %v",
		time.Duration(m.LagNanos)), func() { m.LagNanos = 0 }
}

// slowReplay is like slowStart, but slows the follower down only once it replays its log. Requests are held back until
// then, so that they find a state that is older than the state before the crash.
func (n *nemesis) slowReplay(f *Fault) (string, func()) {
	m := n.follower(f)
	if m == nil || m.cond.onApply != nil {
		return "", nil
	}
	m.cond.downUntil = n.s.w.Now() + slowStartDown
	m.KillAfter(0, nil)
	crashed := m.proc
	release := n.until(f.At+f.For, n.clogged(n.s.client, m))
	m.cond.onApply = func() {
		if m.proc != crashed {
			m.cond.onApply = nil
			m.LagNanos = f.N * 1000
			n.s.w.At(n.s.w.Now(), release)
		}
	}
	return fmt.Sprintf("killed and restarted immediately, then each turn of its log replay delayed by %v",
			time.Duration(f.N)*time.Microsecond), func() {
			m.cond.onApply = nil
			m.LagNanos = 0
			release()
		}
}

// follower is like member, but first redirects a fault that targets the leader to another member.
func (n *nemesis) follower(f *Fault) *machine {
	if m := n.member(f); m != nil && m == n.s.w.leader {
		f.Member, f.Other = f.Other, f.Member
		f.Leader = false
	}
	return n.member(f)
}

// longDowntime keeps a follower down long enough for the leader's retries to back off. The leader is never targeted,
// because a new leader would reset the backoff.
func (n *nemesis) longDowntime(f *Fault) (string, func()) {
	if n.follower(f) == nil {
		return "", nil
	}
	return n.kill(f)
}

// slowStartDown is the downtime of the process in slowStart.
const slowStartDown = int64(50 * time.Millisecond)

func (n *nemesis) slowDisk(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.cond.syncFactor = f.N
	return fmt.Sprintf("fsync takes %d times longer", f.N), func() { m.cond.syncFactor = 0 }
}

// hungDisk blocks fsync for the duration of the fault. The member must not exit because of it.
func (n *nemesis) hungDisk(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.cond.hungUntil = n.s.w.Now() + f.For
	return "fsync blocks", nil
}

// hungFollowers blocks fsync on one follower or on all of them. Forwarded writes then stay in flight, until they time
// out or the leader steps down, and most of them are committed afterwards.
func hungFollowers(n *nemesis, f *Fault) (string, func()) {
	detail := ""
	for _, m := range n.s.members {
		if m != n.s.w.leader && (f.N > 0 || detail == "") && n.member(&Fault{Member: m.Name}) != nil {
			m.cond.hungUntil = max(m.cond.hungUntil, n.s.w.Now()+f.For)
			detail = cmp.Or(detail, "fsync blocks on") + " " + m.Name
		}
	}
	return detail, nil
}

// hungLeader heals all other faults, so that nothing prevents an election, and hangs the leader's disk shortly
// afterward.
func (n *nemesis) hungLeader(f *Fault) (string, func()) {
	w := n.s.w
	n.s.heal()
	n.healedAt = w.Now()
	ends := w.Now() + f.For
	over := false
	w.At(w.Now()+healedBefore, func() {
		if w.leader != nil && !over {
			w.leader.cond.hungUntil = ends
			w.log(w.leader.Name, "hung", "fsync blocks")
		}
	})
	return "all other faults are healed, and the leader's disk hangs shortly afterward", func() { over = true }
}

// healedBefore is the time allowed for an election before the leader's disk hangs.
const healedBefore = int64(1500 * time.Millisecond)
