package sim

import (
	"math/rand/v2"

	"holdfast/sim/disk"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
)

// drillName is the name of the machine on which recoveries, offline restores, split clusters and first starts run.
const drillName = "d1"

// recoverCopy copies a member's disk to the drill machine, which recovers a new cluster from it and checks the result
// (see sim/guest/recover.go). Most drills are interrupted once, by a power cut or a disk error, and start over. They
// are expensive, so a run has at most one.
func recoverCopy(n *nemesis, f *injection) (string, func()) {
	w := n.s.w
	m := f.target
	d := n.s.drill
	if !n.s.canDrill() || n.s.recovered || m.Incarnation == 0 || !m.hasIntactDisk() || m.isForeign() {
		return "", nil
	}
	applied := uint64(0)
	for i := range w.commits {
		// A leader may apply an entry that only its followers have stored, and a follower one that it is still writing.
		if c := &w.commits[i]; c.Member == m.Name && c.Life == m.Incarnation && m != w.leader && m.node == nil &&
			m.proc != nil && !m.proc.durable.hasUnsynced(c.LogIndex) {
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
	n.s.recovered = true
	n.s.startDrill(nil)
	return "a copy of the disk of " + m.Name + " becomes a new cluster", nil
}

// restoreCluster makes the drill machine restore a cluster of its own, and check the result (see sim/guest/restore.go). An
// interrupted drill has any number of power cuts or disk errors, and resumes after each.
func restoreCluster(n *nemesis, f *injection) (string, func()) {
	if !n.s.canDrill() {
		return "", nil
	}
	n.s.startScript(f, drawInterruption)
	return "a snapshot is restored on the members of a separate cluster", nil
}

// splitBrain makes the drill machine run clusters that meet each other, and check which of them stops (see
// sim/guest/split.go). It is interrupted like a restore drill.
func splitBrain(n *nemesis, f *injection) (string, func()) {
	if !n.s.canDrill() {
		return "", nil
	}
	n.s.startScript(f, drawEarlyInterruption)
	return "two separate clusters meet", nil
}

// firstStart makes the drill machine start a cluster from a snapshot, and check what it serves (see sim/guest/first_start.go). It is
// interrupted like a split-brain drill.
func firstStart(n *nemesis, f *injection) (string, func()) {
	if !n.s.canDrill() {
		return "", nil
	}
	n.s.startScript(f, drawEarlyInterruption)
	return "a separate cluster starts from a snapshot", nil
}

// startScript starts a drill on an empty disk. The guest's role is the name of the fault's action. Unless the fault is
// uninterrupted, draw chooses a failure at each interruptible step.
func (s *scenario) startScript(f *injection, draw func(*rand.Rand) *diskFailure) {
	d := s.drill
	r := rand.New(rand.NewPCG(f.chance(0), 0))
	d.Disk = disk.New()
	d.Args = []string{string(f.Action), note.Script{Seed: r.Uint64()}.Arg(), s.w.plan.Knobs.Arg()}
	s.startDrill(func(kind note.Kind, data []byte) {
		switch {
		case kind == note.Progress:
			d.Args[1] = string(data)
		case kind == note.Probe:
			s.w.reached(string(data))
		case kind == note.Interruptible && f.Variant != fault.Uninterrupted:
			seed := r.Uint64()
			d.cond.failure = draw(r)
			if failure := d.cond.failure; failure != nil {
				failure.chance = func(i uint64) uint64 { return rand.NewPCG(seed, i).Uint64() }
				failure.cutsPower = f.Variant == fault.WithPowerCut
			}
		}
	})
}

// drawEarlyInterruption draws one of the next few fsyncs, in which a member records a recovery, a new cluster or its stop.
// It usually returns nil, because each interruption costs an election.
func drawEarlyInterruption(r *rand.Rand) *diskFailure {
	const syncs = 16
	if r.IntN(3) > 0 {
		return nil
	}
	return &diskFailure{op: disk.OpSync, after: r.Int64N(syncs)}
}

// A member's restore, first start and first election have about this many disk operations and fsyncs in total, and this
// many fsyncs that follow a batch of directory changes.
const (
	restoreOperations = 300
	restoreSyncs      = 45
	restoreBatches    = 3
)

// drawInterruption draws a disk operation of the next steps of a restore drill, or returns nil. Most are fsyncs, because the
// most data is unsynced then.
func drawInterruption(r *rand.Rand) *diskFailure {
	failure := &diskFailure{op: disk.OpSync}
	switch r.IntN(6) {
	case 0:
		failure.op = 0
		failure.after = r.Int64N(restoreOperations)
	case 1:
		failure.after = r.Int64N(restoreSyncs)
	case 2, 3, 4:
		failure.minUnsynced = 4 // enough for two renames, which a power cut can reorder
		failure.after = r.Int64N(restoreBatches)
	default:
		return nil
	}
	return failure
}

func (s *scenario) canDrill() bool { return !s.w.toys && !s.drilling && len(s.w.plan.Upgrades) == 0 }

// startDrill starts a drill. onNote, if not nil, receives the notes of all its processes.
func (s *scenario) startDrill(onNote func(note.Kind, []byte)) {
	s.drilling = true
	s.resumeDrill = func() {
		s.start(s.drill)
		s.drill.proc.onNote = onNote
	}
	s.resumeDrill()
}
