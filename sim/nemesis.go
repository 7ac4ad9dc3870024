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

// nemesis injects the faults of a schedule, each as an event of virtual time, and records which
// member each one struck. The name is that of the fault injector of Jepsen.
type nemesis struct {
	links
	s      *scenario
	struck []Fault // with the member that was struck, in the order in which they struck
	// undo has the functions that end the faults in force, by fault ID.
	undo map[int]func()
	// healedAt is when all faults were ended for a while, to see what one alone does.
	healedAt int64
	// noFaultsUntil is a time before which no fault strikes, because a wiped member asks the others
	// who it is.
	noFaultsUntil int64
	// lastSetter is the ID of the fault that last changed a setting (see kind.exclusive).
	lastSetter map[setting]int
	// destroyed counts the members whose disks were destroyed.
	destroyed int
	// strayed says that the configuration has a member at the address of a copy, see endBelievedClone.
	strayed bool
	changes []*memberChange // in progress, see nemesis_members.go
	// restoreFault is the ID of the fault that waits for a restore; 0: none does.
	restoreFault int
	// inTable has the ids in the table of members. tableTerm is the term in which they changed last, until a
	// configuration follows them. voters are those of the last committed configuration.
	inTable, voters []string
	tableTerm       uint64
}

// newNemesis plans the faults. Those of one moment strike in the order of their IDs, because a
// decision log may have them in another order: it has them as they struck.
func newNemesis(s *scenario, faults []Fault) *nemesis {
	n := &nemesis{s: s, undo: map[int]func(){}, links: links{s, map[[2]int]int{}, map[[2]int]int{}}, lastSetter: map[setting]int{}}
	for _, f := range slices.SortedFunc(slices.Values(faults), func(a, b Fault) int { return cmp.Compare(a.ID, b.ID) }) {
		s.w.At(f.At, func() { n.strike(f) })
	}
	return n
}

// onlyHung reports whether the hung disk of a member has been the only fault since a little before a moment, and all members
// run.
func (n *nemesis) onlyHung(m *machine, since int64) bool {
	for _, c := range slices.Backward(n.s.w.reported) {
		if c.Member != m.Name {
			continue
		}
		if voters := slices.DeleteFunc(slices.Clone(c.Servers), func(s jepsen.Server) bool { return !s.Votes }); len(voters) < MinNodes {
			return false // no election is possible without this member
		}
		break
	}
	since -= int64(time.Second)
	return len(n.s.w.plan.Upgrades) == 0 && len(n.changes) == 0 &&
		!slices.ContainsFunc(n.struck, func(f Fault) bool {
			hangs := strings.HasPrefix(f.Kind, "hung-") // a hanging fsync outlasts the end of its fault
			switch {
			case f.At+f.For < since, f.Kind == "hung-disk" && f.Member == m.Name, f.Kind == "hung-leader" && f.At == n.healedAt:
				return false
			default:
				return hangs || f.At > n.healedAt || since < n.healedAt
			}
		}) &&
		!slices.ContainsFunc(n.s.members, func(other *machine) bool { return other.proc == nil || other.absent() })
}

// setting identifies a setting that only one fault at a time can change: by kind of fault, member,
// and other end of the link.
type setting struct{ kind, member, other string }

// strike makes a fault happen if possible, and plans its end.
func (n *nemesis) strike(f Fault) { n.attempt(f, f.At) }

// attempt makes a fault happen that was first due at a given moment. A destruction may be postponed
// until the cluster can afford it. The log then has the first moment, because the preparation for
// the destruction belongs to it.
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
			n.s.mend() // the quiet period is near, and without this no disk would be destroyed any more
		}
		if f.At += destroyAgain; f.At+f.For < w.plan.QuietAtNanos {
			w.At(f.At, func() { n.attempt(f, first) }) // again, until the cluster can do without one more member
		} else {
			n.record(f, first) // given up, but others may have been mended for it
		}
		return
	}
	f.Leader = false
	n.record(f, first)
	if w.Now() < n.noFaultsUntil {
		return
	}
	detail, undo := k.strike(n, &f)
	w.recording.struck(f, detail)
	if detail == "" {
		return // it was not possible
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

// end ends a fault that is in force.
func (n *nemesis) end(f *Fault) {
	if undo, w := n.undo[f.ID], n.s.w; undo != nil {
		delete(n.undo, f.ID)
		w.log(f.Member, "heal", fmt.Sprintf("%s #%d", f.Kind, f.ID))
		w.recording.mended(f.ID, w.Now())
		undo()
	}
}

// record adds a fault to the decision log with the moment at which it was first due.
func (n *nemesis) record(f Fault, first int64) {
	f.At, f.Leader = first, false
	n.struck = append(n.struck, f)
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

// healAll ends all faults that are in force, in the order in which they struck.
func (n *nemesis) healAll() {
	for i := range n.struck {
		id := n.struck[i].ID
		if undo := n.undo[id]; undo != nil {
			delete(n.undo, id)
			n.s.w.recording.mended(id, n.s.w.Now())
			undo()
		}
	}
}

// member returns the machine that a fault strikes; nil if it runs no process that can be struck.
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
	d, id := n.s.w.draws, uint64(f.ID)
	return func(n uint64) uint64 { return d.at(forFault, id, n) }
}

// kill ends a process at one of its next host calls.
func (n *nemesis) kill(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.cond.downUntil = n.s.w.Now() + f.For
	m.KillAfter(f.N, nil)
	return fmt.Sprintf("after %d more host calls", f.N), nil
}

// powerCut cuts the power of the machine. Its disk loses data that was not durable.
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

// aimedKill kills a process when it works on a certain kind of file. Chance alone rarely hits the
// time between two writes that belong together.
func (n *nemesis) aimedKill(f *Fault) (string, func()) { return n.aimed(f, killTriggers, nil) }

func (n *nemesis) aimedCut(f *Fault) (string, func()) {
	chance := n.chance(f)
	return n.aimed(f, cutTriggers, func(m *machine) { m.powerCut(chance) })
}

// aimed waits without a time limit, because elections, which write the most important files, are
// rare.
func (n *nemesis) aimed(f *Fault, triggers []target, and func(*machine)) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	at := triggers[f.N%256%int64(len(triggers))]
	if at.path == logFiles && m == n.s.w.leader {
		// Entries that a follower has torn may still be committed by the others. So it matters how
		// it repairs them.
		if other := n.machine(f.Other); other.proc != nil && !other.proc.KillPending() && other.cond.destroyed == "" {
			m, f.Member, f.Other = other, f.Other, f.Member
		}
	}
	a := &trigger{path: at.path, op: at.op, tears: at.tears, calls: (f.N >> 8) % at.calls, skip: (f.N >> 8) / at.calls % (at.skip + 1), down: f.For, fault: f}
	if and != nil {
		a.die = func() { and(m) }
	}
	m.cond.trigger = a
	return fmt.Sprintf("%d host calls after accessing %s", a.calls, a.path), nil
}

// voteKill causes an election by isolating the leader, and kills one of the other members soon
// after it has written its vote.
func (n *nemesis) voteKill(f *Fault) (string, func()) {
	voter := n.member(&Fault{Member: f.Other})
	if voter == nil {
		return "", nil
	}
	a := &trigger{path: stableFiles, op: disk.OpRename, skip: 1, calls: f.N / 2, down: f.For / 4, fault: f}
	if f.N%2 == 1 {
		chance := n.chance(f)
		a.die = func() { voter.powerCut(chance) }
	}
	voter.cond.trigger = a
	_, mend := n.isolate(f)
	return fmt.Sprintf("from all other members, and %s crashes %d host calls after voting", voter.Name, a.calls), mend
}

// blackout cuts the power of all members. Each comes back at its own time.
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

// blackoutID is greater than the IDs of all faults. The part of each member in a blackout has an ID
// of its own for its draws. It is smaller where an int has 32 bits.
const blackoutID = 1 << min(40, bits.UintSize-2)

// pause gives a process no turns for some time, as SIGSTOP does.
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
	return fmt.Sprintf("each turn delayed by %v", time.Duration(m.LagNanos)), func() { m.LagNanos = 0 }
}

// slowStart kills a process and starts it again before the leader notices, but makes it slow, like
// a process with cold caches. Requests of the others pile up meanwhile, together with the entries
// that it has to catch up on. It does not strike the leader: after an election there would be a new
// term, and the old requests would no longer matter.
func (n *nemesis) slowStart(f *Fault) (string, func()) {
	m := n.member(f)
	if m != nil && m == n.s.w.leader {
		f.Member, f.Other, f.Leader = f.Other, f.Member, false
		m = n.member(f)
	}
	if m == nil {
		return "", nil
	}
	m.cond.downUntil, m.LagNanos = n.s.w.Now()+slowStartDown, f.N*1000
	m.KillAfter(0, nil)
	return fmt.Sprintf("killed and restarted immediately, then each turn delayed by %v", time.Duration(m.LagNanos)), func() { m.LagNanos = 0 }
}

// absence kills a process and keeps it down for longer than any other fault does, until its leader
// tries to reach it only rarely. It does not strike the leader, because a new leader would try
// anew.
func (n *nemesis) absence(f *Fault) (string, func()) {
	m := n.member(f)
	if m != nil && m == n.s.w.leader {
		f.Member, f.Other, f.Leader = f.Other, f.Member, false
	}
	return n.kill(f)
}

// slowStartDown is how long that process is down.
const slowStartDown = int64(50 * time.Millisecond)

func (n *nemesis) slowDisk(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.cond.syncFactor = f.N
	return fmt.Sprintf("fsync takes %d times longer", f.N), func() { m.cond.syncFactor = 0 }
}

// hungDisk delays the next fsync. A member whose fsync takes longer than its limit exits.
func (n *nemesis) hungDisk(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	m.cond.hungUntil = n.s.w.Now() + f.For
	return "fsync blocks", nil
}

// hungFollowers blocks fsync on one follower or on all of them. Forwarded writes then stay in flight, until they time out or the
// leader steps down, and most of them are committed afterwards.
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

// hungLeader ends all other faults, so that nothing prevents an election, and lets the disk of the leader hang a little
// later.
func (n *nemesis) hungLeader(f *Fault) (string, func()) {
	w := n.s.w
	n.s.mend()
	n.healedAt = w.Now()
	ends, over := w.Now()+f.For, false
	w.At(w.Now()+healedBefore, func() {
		if w.leader != nil && !over {
			w.leader.cond.hungUntil = ends
			w.log(w.leader.Name, "hung", "fsync blocks")
		}
	})
	return "all other faults are healed, and the leader's disk hangs shortly afterward", func() { over = true }
}

// healedBefore is the time that the members have for an election before the disk of the leader hangs.
const healedBefore = int64(1500 * time.Millisecond)
