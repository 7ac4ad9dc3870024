package sim

import (
	"holdfast/sim/disk"
	"holdfast/sim/fault"
)

// Reasons for a destroyed disk.
const (
	wiped     = "a wiped disk"
	corrupted = "bit rot"
)

// damageDisk destroys a member's data while it is down. The member is allowed to fail permanently at startup, but must
// never act on the damaged data. A quorum of intact members must remain and be reachable, so that a wiped member can
// learn that it used to be a member.
func damageDisk(n *nemesis, f *injection) (string, func()) {
	if n.destroyed >= (len(n.s.members)-1)/2 || !n.healthy() || !n.allRegistered() {
		return "", nil
	}
	n.healAll()
	n.destroyed++
	switch f.Variant {
	case fault.Rot:
		rotDown(n, f, int64(f.For), (*machine).rot)
		return f.target.Name + " is killed, and bits flip on its disk", nil
	case fault.RotTail:
		return rotLogTail(n, f)
	}
	return wipe(n, f), nil
}

// rotDown kills a member and corrupts its disk before it restarts.
func rotDown(n *nemesis, f *injection, down int64, flip func(*machine, disk.Chance) bool) {
	m := f.target
	m.cond.downUntil = n.s.w.Now() + down
	m.KillAfter(0, func() {
		if !flip(m, f.chance) {
			n.destroyed-- // there was no data to corrupt
			return
		}
		m.cond.destroyed = corrupted
	})
}

// rotLogTail corrupts the last entries on one member of the bare majority that stores them. It then isolates the leader,
// leaving the corrupted member with peers that never received those entries. The corrupted member must not help elect
// any of them. The leader returns intact, so no data is lost.
func rotLogTail(n *nemesis, f *injection) (string, func()) {
	w := n.s.w
	leader := w.leader
	if f.target == leader {
		f.target = f.peer
	}
	m := f.target
	struck := false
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
		if !m.running() {
			n.destroyed-- // another fault has already stopped it
			return
		}
		rotDown(n, f, min(int64(f.For), tailAccumulateTime), (*machine).rotTail)
		free = n.isolate(leader)
	})
	f.ends = at + tailIsolationTime
	return "bits flip in the last entries of " + m.Name + ", which only a bare majority has stored; then the leader is isolated", func() {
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
func wipe(n *nemesis, f *injection) string {
	m := f.target
	n.s.w.noFaultsUntil = f.ends + noFaultsAfterWipe
	lost := m.Name + ".data"
	effect := "with an empty disk"
	switch f.Variant {
	case fault.WipeLog:
		lost = m.memberDir() + "/log"
		effect = "without its log"
	case fault.WipeID:
		lost = m.memberDir() + "/id"
		effect = "without its ID file"
	case fault.WipeAndJoin:
		m.Args = n.s.joinArgs(m)
		effect += ", as a new member of an existing cluster"
	case fault.WipeAndMislist:
		m.Args = n.s.memberArgs(m, n.s.members[1:])
		effect += " and an incomplete initial cluster"
		// The member waits while its peers respond. An operator stops it before a fault can hide them.
		n.s.w.At(n.s.w.noFaultsUntil, func() {
			m.cond.downUntil = 1 << 62
			if m.proc != nil {
				m.proc.Kill()
			}
		})
	}
	m.cond.downUntil = f.ends
	m.KillAfter(0, func() {
		m.cond.destroyed = wiped
		m.Disk.Wipe(lost)
	})
	return m.Name + " is killed and restarts " + effect
}

// noFaultsAfterWipe is the fault-free interval after a wipe. The other members must be running to recognize the wiped
// member; otherwise it is indistinguishable from a new one (see docs/guides/troubleshooting.md).
const noFaultsAfterWipe = 4_000_000_000

// rot flips bits at up to three locations in the member's data, favoring the log. It reports whether it corrupted
// anything.
func (m *machine) rot(chance disk.Chance) bool {
	flipped := false
	for i := range 1 + chance(0)%3 {
		first := (i + 1) << 16 // base counter for this location's random numbers
		under := []string{"log", "log", "log", "log", "snapshots", "stable"}[chance(first)%6]
		r, ok := m.Disk.Rot(func(n uint64) uint64 { return chance(first + 1 + n) }, m.memberDir()+"/"+under)
		if ok {
			flipped = true
			m.w.log(m.Name, "rot", r.String())
		}
	}
	return flipped
}

// rotTail flips bits at one location in the newest log segment. It reports whether it corrupted anything.
func (m *machine) rotTail(chance disk.Chance) bool {
	segments := m.segments()
	if len(segments) == 0 {
		return false
	}
	r, ok := m.Disk.Rot(chance, segments[len(segments)-1])
	if ok {
		m.w.log(m.Name, "rot", r.String())
	}
	return ok
}
