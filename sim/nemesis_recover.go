package sim

import (
	"slices"
	"time"

	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
)

const (
	// drillName is the name of the machine on which recoveries run.
	drillName = "d1"
	// maxDrillOps is the approximate number of disk operations up to the end of a recovery.
	maxDrillOps = 500
)

// recoverCopy copies a member's disk to the drill machine, which recovers a new cluster from it and checks the result
// (see sim/guest/recover.go). Most drills are interrupted once, by a power cut or a disk error, and start over. Drills
// are expensive, so a run has at most one.
func recoverCopy(n *nemesis, f *Fault) (string, func()) {
	w := n.s.w
	m := n.machine(f.Member)
	d := n.s.drill
	if d == nil || w.toys || d.Incarnation > 0 || m.Incarnation == 0 || m.cond.destroyed != "" || m.isForeign() ||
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
	how := f.N % 10 / 2
	ops := f.N / 10
	switch how {
	case 0:
		d.cond.trigger = &trigger{
			skip:    ops,
			fault:   f,
			instead: func() { d.KillAfter(0, func() { d.Disk.PowerCut(n.chance(f)) }) },
		}
	case 1, 2:
		// Stats do not count.
		d.cond.failing = true
		d.cond.failAfter = ops / 2
		d.cond.chance = n.chance(f)
		d.cond.failure = f
	}
	d.Args = []string{
		"recover",
		note.Drill{Name: m.Name, IP: m.IP, Applied: applied, Adopt: f.N%2 == 1, Interrupted: how < 3}.Arg(),
		w.plan.Knobs.Arg(),
	}
	n.s.start(d)
	return "a copy of its disk becomes a new cluster", nil
}

// transferLeader makes an operator request a leadership transfer from one member.
func transferLeader(n *nemesis, f *Fault) (string, func()) {
	i := slices.IndexFunc(n.s.operators, func(m *machine) bool { return m.proc == nil })
	if i < 0 || n.s.w.toys {
		return "", nil
	}
	change := operator.Change{Op: operator.Request, Method: "POST", Path: "/v1/operator/raft/transfer-leader"}
	n.s.operators[i].Args = []string{
		"operator",
		operator.Task{
			Endpoints: []string{clientURL(n.machine(f.Member))},
			Changes:   []operator.Change{change},
			RetryFor:  time.Millisecond,
		}.Arg(),
	}
	n.s.start(n.s.operators[i])
	return "an operator requests a new leader", nil
}
