package sim

import (
	"fmt"
	"slices"

	"holdfast/jepsen"
)

// backupFiles is the directory on each member's disk that holds table backups.
const backupFiles = "backup/"

// backupFailureModes is the number of failure modes in backupFailure.
const backupFailureModes = 4

// backupFailure waits until a member accesses a backup, and then kills it, cuts its power, fails its disk or fills its
// disk.
func backupFailure(n *nemesis, f *Fault) (string, func()) {
	m := n.member(f)
	if m == nil {
		return "", nil
	}
	after := f.N / backupFailureModes
	a := &trigger{path: backupFiles, op: anyOp, calls: after, down: f.For, fault: f}
	m.cond.trigger = a
	disk := Fault{ID: f.ID, Kind: f.Kind, Member: m.Name, N: after}
	switch f.N % backupFailureModes {
	case 0:
		return fmt.Sprintf("killed %d host calls after accessing a backup", after), nil
	case 1:
		chance := n.chance(f)
		a.die = func() { m.powerCut(chance) }
		return fmt.Sprintf("loses power %d host calls after accessing a backup", after), nil
	case 2:
		a.instead = func() { diskError(n, &disk) }
		return fmt.Sprintf("the disk fails %d operations after a backup is accessed", after), nil
	}
	disk.N *= bytesLeft
	a.instead = func() {
		_, undo := fullDisk(n, &disk)
		if undo == nil {
			return
		}
		w := n.s.w
		w.hit(f)
		n.undo[f.ID] = undo // so that the quiet period heals it
		w.At(w.Now()+f.For, func() {
			if n.undo[f.ID] != nil {
				delete(n.undo, f.ID)
				undo()
			}
		})
	}
	return fmt.Sprintf("the disk has %d bytes free when a backup is accessed", disk.N), nil
}

// bytesLeft is the step size, in bytes, of the free space that backupFailure leaves on a full disk. A backup shard is a
// few hundred bytes.
const bytesLeft = 100

// countBackupProbes counts table restores that span an election or a member restart, and backups that are restored
// after their member restarted.
func (pc probeCounts) countBackupProbes(run *jepsen.Run) {
	made := map[string]*jepsen.Operation{} // keyed by backup ID; never iterated
	for i := range run.History {
		if o := &run.History[i]; o.Op == jepsen.Backup && o.Outcome == jepsen.OK {
			made[o.BackupID] = o
		}
	}
	for i := range run.History {
		o := &run.History[i]
		if o.Op != jepsen.RestoreTable || o.Outcome != jepsen.OK {
			continue
		}
		member := run.Addrs[o.Member]
		if slices.ContainsFunc(run.Roles, func(r jepsen.Role) bool {
			return r.State == "leader" && r.At > o.Call && r.At < o.Return
		}) {
			pc.reached(probeTableAcross)
		}
		if lifeAt(run, member, o.Call) < lifeAt(run, member, o.Return) {
			pc.reached(probeTableRestoreResumed)
		}
		if b := made[o.BackupID]; b != nil && lifeAt(run, member, b.Return) < lifeAt(run, member, o.Call) {
			pc.reached(probeBackupKept)
		}
	}
}

// lifeAt returns a member's incarnation at the given time.
func lifeAt(run *jepsen.Run, member string, at int64) (life int) {
	for _, r := range run.Roles {
		if r.Member == member && r.At <= at {
			life = r.Life
		}
	}
	return life
}
