package sim

import (
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
)

// drillName is the name of the machine on which recoveries run.
const drillName = "d1"

// recoverCopy copies a member's disk to the drill machine, which recovers a new cluster from it and checks the result
// (see sim/guest/recover.go). Most drills are interrupted once, by a power cut or a disk error, and start over. Drills
// are expensive, so a run has at most one.
func recoverCopy(n *nemesis, f *injection) (string, func()) {
	w := n.s.w
	m := f.target
	d := n.s.drill
	if w.toys || d.Incarnation > 0 || m.Incarnation == 0 || m.cond.destroyed != "" || m.isForeign() ||
		len(w.plan.Upgrades) > 0 {
		return "", nil
	}
	applied := uint64(0)
	for i := range w.commits {
		// A leader may apply an entry that only its followers have stored.
		if c := &w.commits[i]; c.Member == m.Name && c.Life == m.Incarnation && m != w.leader && m.node == nil &&
			m.proc != nil {
			applied = c.LogIndex
		}
	}
	d.Disk = m.Disk.Copy()
	interrupted := f.Variant != fault.Uninterrupted
	if interrupted {
		d.cond.failure = &diskFailure{after: f.Operations, chance: f.chance, cutsPower: f.Variant == fault.WithPowerCut}
	}
	d.Args = []string{
		"recover",
		note.Drill{Name: m.Name, IP: m.IP, Applied: applied, Adopt: f.ViaAPI, Interrupted: interrupted}.Arg(),
		w.plan.Knobs.Arg(),
	}
	n.s.drilling = true
	n.s.start(d)
	return "a copy of the disk of " + m.Name + " becomes a new cluster", nil
}
