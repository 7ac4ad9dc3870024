package sim

import (
	"fmt"

	"holdfast/sim/disk"
)

// Reasons for a destroyed disk.
const (
	wiped     = "a wiped disk"
	corrupted = "bit rot"
)

// mayDestroy reports whether the cluster can lose another disk. A quorum of intact members must remain and be running,
// so that a wiped member can learn that it used to be a member.
func (n *nemesis) mayDestroy() bool {
	return n.s.w.plan.Spares == 0 && n.destroyed < (len(n.s.members)-1)/2 && n.s.up() == len(n.s.members)-n.destroyed &&
		len(n.undo) == 0 &&
		!n.strayed && n.clocksRun()
}

// clocksRun reports whether no member's clock is stalled.
func (n *nemesis) clocksRun() bool {
	for _, m := range n.s.members {
		if m.ClockStalled() {
			return false
		}
	}
	return true
}

// rot flips bits in a member's durable data while it is down. The member is allowed to fail permanently at startup, but
// must never act on corrupted data.
func (n *nemesis) rot(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	n.destroyed++
	if leader := n.s.w.leader; f.corruptsTail() && leader != nil {
		return n.rotLogTail(f, leader)
	}
	n.rotDown(m, f, f.For, (*machine).rot)
	return "a bit in its log flips while it is down", nil
}

// corruptsTail reports whether the fault corrupts the last entries of the log.
func (f *Fault) corruptsTail() bool { return f.Kind == "rot" && f.N%2 == 1 }

// rotDown kills a member and corrupts its disk before it restarts.
func (n *nemesis) rotDown(m *machine, f *Fault, down int64, flip func(*machine, disk.Chance) bool) {
	m.cond.downUntil = n.s.w.Now() + down
	chance := n.chance(f)
	m.KillAfter(0, func() {
		if !flip(m, chance) {
			n.destroyed-- // there was no data to corrupt
			return
		}
		m.cond.destroyed = corrupted
		n.s.w.hit(f)
	})
}

// rotLogTail corrupts the last entries on one member of the bare majority that stores them. It then isolates the leader,
// leaving the corrupted member with peers that never received those entries. The corrupted member must not help elect
// any of them. The leader returns intact, so no data is lost.
func (n *nemesis) rotLogTail(f *Fault, leader *machine) (string, func()) {
	w := n.s.w
	m := n.machine(f.Member)
	if m == leader {
		_, m = n.link(f)
		f.Member = m.Name
		f.Other = leader.Name
	}
	down, struck := f.For, false
	behind := map[int]bool{} // keyed by member index
	for i := 1; len(behind) < (len(n.s.members)-1)/2; i++ {
		if v := (m.Index + i) % len(n.s.members); v != leader.Index {
			behind[v] = true
		}
	}
	at := w.Now() + tailAccumulateTime
	heal := n.until(at, n.cutAll(func(from, to int) bool { return behind[from] != behind[to] }))
	free := func() {}
	w.At(at, func() {
		if struck {
			return
		}
		struck = true
		if m.proc == nil || m.proc.KillPending() {
			n.destroyed-- // another fault has already stopped it
			return
		}
		n.rotDown(m, f, min(down, tailAccumulateTime), (*machine).rotTail)
		free = n.cutAll(func(from, to int) bool { return from == leader.Index || to == leader.Index })
	})
	f.For = tailAccumulateTime + tailIsolationTime
	return "while it is down, bits flip in its last entries, which only a bare majority has stored; then the leader is isolated", func() {
		if !struck {
			struck = true
			n.destroyed--
		}
		heal()
		free()
	}
}

// tailAccumulateTime is how long rotLogTail lets entries accumulate. tailIsolationTime is how long it then isolates the
// leader, which is enough for a restart and an election.
const (
	tailAccumulateTime = 700_000_000
	tailIsolationTime  = 1_900_000_000
)

// wipe erases a member's disk, or only its log or ID file. The member must not rejoin as if it were new, even if the
// operator changes its flags.
func (n *nemesis) wipe(f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	n.destroyed++
	n.noFaultsUntil = n.s.w.Now() + f.For + noFaultsAfterWipe
	for _, other := range n.s.members {
		other.cond.trigger = nil // pending triggers must not fire during the fault-free interval
	}
	lost, detail := "", "its disk is replaced with an empty disk"
	switch f.N {
	case 1:
		lost, detail = "/raft/log", "its log is deleted"
	case 2:
		lost, detail = "/raft/id", "its ID file is deleted"
	case 3:
		m.Args = n.s.joinArgs(m)
		detail = detail + ", and it restarts as a new member of an existing cluster"
	case 4:
		m.Args = n.s.memberArgs(m, n.s.members[1:])
		detail = detail + ", and it restarts with an incomplete initial cluster"
	}
	m.cond.downUntil = n.s.w.Now() + f.For
	m.KillAfter(0, func() {
		m.cond.destroyed = wiped
		m.Disk.Wipe(m.Name + ".data" + lost)
	})
	return detail, nil
}

// destroyRetry is the retry interval for a destructive fault that the cluster cannot yet tolerate.
const destroyRetry = 300_000_000

// noFaultsAfterWipe is the fault-free interval after a wipe. The other members must be running to recognize the wiped
// member; otherwise it is indistinguishable from a new one (see docs/troubleshooting.md).
const noFaultsAfterWipe = 4_000_000_000

// rot flips bits at up to three locations in the member's data, favoring the log. It reports whether it corrupted
// anything.
func (m *machine) rot(chance disk.Chance) bool {
	flipped := false
	for i := range 1 + chance(0)%3 {
		first := (i + 1) << 16 // base counter for this location's random numbers
		under := []string{"log", "log", "log", "log", "snapshots", "stable"}[chance(first)%6]
		r, ok := m.Disk.Rot(func(n uint64) uint64 { return chance(first + 1 + n) }, m.Name+".data/raft/"+under)
		if ok {
			flipped = true
			m.w.log(m.Name, "rot", fmt.Sprintf("%+v", r))
		}
	}
	return flipped
}

// rotTail flips bits at one location in the newest log segment. It reports whether it corrupted anything.
func (m *machine) rotTail(chance disk.Chance) bool {
	last := ""
	for _, path := range m.Disk.Files(m.Name + ".data/raft/log") { // sorted by name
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
