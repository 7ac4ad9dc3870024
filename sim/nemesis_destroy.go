package sim

import (
	"fmt"

	"holdfast/sim/disk"
)

// Reasons for a destroyed disk.
const (
	wiped  = "a wiped disk"
	rotten = "bit rot"
)

// mayDestroy reports whether the cluster can lose one more disk. A quorum of members with whole
// disks must be left, and must be running, so that it can tell a wiped member that it was a member
// before.
func (n *nemesis) mayDestroy() bool {
	return n.s.w.plan.Spares == 0 && n.destroyed < (len(n.s.members)-1)/2 && n.s.up() == len(n.s.members)-n.destroyed && len(n.undo) == 0 &&
		!n.strayed && n.clocksRun()
}

// clocksRun reports whether the clocks of all members run.
func (n *nemesis) clocksRun() bool {
	for _, m := range n.s.members {
		if m.ClockStalled() {
			return false
		}
	}
	return true
}

// rot flips bits in the durable data of a member while it is down. The member may then refuse to
// start, for good. If it starts it must not have been misled by the damage.
func (n *nemesis) rot(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	n.destroyed++
	if leader := n.s.w.leader; f.ofLast() && leader != nil {
		return n.rotOfLast(f, leader)
	}
	n.rotDown(m, f, f.For, (*machine).rot)
	return "a bit in its log flips while it is down", nil
}

// ofLast reports whether the fault flips bits of the last entries.
func (f *Fault) ofLast() bool { return f.Kind == "rot" && f.N%2 == 1 }

// rotDown kills a member and flips bits before it starts again.
func (n *nemesis) rotDown(m *machine, f *Fault, down int64, flip func(*machine, disk.Chance) bool) {
	m.cond.downUntil = n.s.w.Now() + down
	chance := n.chance(f)
	m.KillAfter(0, func() {
		if !flip(m, chance) {
			n.destroyed-- // there was no data yet: its disk is still whole
			return
		}
		m.cond.destroyed = rotten
		n.s.w.hit(f)
	})
}

// rotOfLast damages the last entries on one member of a bare majority that has them. Then it cuts
// off the leader, which leaves the damaged member with those that never had these entries. The
// damaged member must not help to elect one of them. The leader comes back with its disk whole, so
// nothing is lost.
func (n *nemesis) rotOfLast(f *Fault, leader *machine) (string, func()) {
	w := n.s.w
	m := n.machine(f.Member)
	if m == leader {
		_, m = n.link(f)
		f.Member, f.Other = m.Name, leader.Name
	}
	down, struck := f.For, false
	behind := map[int]bool{} // by index of the member
	for i := 1; len(behind) < (len(n.s.members)-1)/2; i++ {
		if v := (m.Index + i) % len(n.s.members); v != leader.Index {
			behind[v] = true
		}
	}
	at := w.Now() + lastGathers
	mend, free := n.until(at, n.cutAll(func(from, to int) bool { return behind[from] != behind[to] })), func() {}
	w.At(at, func() {
		if struck {
			return
		}
		if struck = true; m.proc == nil || m.proc.KillPending() {
			n.destroyed-- // another fault has already stopped it
			return
		}
		n.rotDown(m, f, min(down, lastGathers), (*machine).rotTail)
		free = n.cutAll(func(from, to int) bool { return from == leader.Index || to == leader.Index })
	})
	f.For = lastGathers + lastAlone
	return "while it is down, bits flip in its last entries, which only a bare majority has stored; then the leader is isolated", func() {
		if !struck {
			struck = true
			n.destroyed--
		}
		mend()
		free()
	}
}

// How long last entries are collected, and how long the leader is then cut off: enough for a start
// and an election.
const (
	lastGathers = 700_000_000
	lastAlone   = 1_900_000_000
)

// wipe replaces the disk of a member by an empty one. The member must not come back as if it were
// new.
func (n *nemesis) wipe(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	n.destroyed++
	n.noFaultsUntil = n.s.w.Now() + f.For + noFaultsAfterWipe
	for _, other := range n.s.members {
		other.cond.trigger = nil // earlier triggers must not kill anyone in the time without faults
	}
	m.cond.downUntil = n.s.w.Now() + f.For
	m.KillAfter(0, func() {
		m.cond.destroyed = wiped
		m.Disk.Wipe(m.Name + ".data")
	})
	return "its disk is replaced with an empty disk", nil
}

// destroyAgain is the pause until a destruction is tried again that the cluster cannot afford at
// the moment.
const destroyAgain = 300_000_000

// noFaultsAfterWipe is the time without faults after a wipe. The other members must be running, to
// tell the wiped member that they know it (see docs/troubleshooting.md on members that cannot be told from
// new ones).
const noFaultsAfterWipe = 4_000_000_000

// rot flips bits at up to three places of the member's data, most likely in its log. It reports
// whether there was any data.
func (m *machine) rot(chance disk.Chance) bool {
	flipped := false
	for i := range 1 + chance(0)%3 {
		first := (i + 1) << 16 // first draw for this place
		under := []string{"log", "log", "log", "log", "snapshots", "stable"}[chance(first)%6]
		r, ok := m.Disk.Rot(func(n uint64) uint64 { return chance(first + 1 + n) }, m.Name+".data/raft/"+under)
		if ok {
			flipped = true
			m.w.log(m.Name, "rot", fmt.Sprintf("%+v", r))
		}
	}
	return flipped
}

// rotTail flips bits at one place of the newest log segment. It reports whether there was one.
func (m *machine) rotTail(chance disk.Chance) bool {
	last := ""
	for _, path := range m.Disk.Files(m.Name + ".data/raft/log") { // sorted
		if isSegment(path) {
			last = path
		}
	}
	r, ok := m.Disk.Rot(chance, last)
	if ok {
		m.w.log(m.Name, "rot", fmt.Sprintf("%+v", r))
	}
	return ok
}
