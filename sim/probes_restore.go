package sim

import (
	"slices"

	"holdfast/jepsen"
)

// countRestoreProbes counts restores that span an election, and members that received the restored state through a
// snapshot.
func (pc probeCounts) countRestoreProbes(run *jepsen.Run) {
	for i := range run.History {
		if o := &run.History[i]; o.Op == jepsen.Restore && o.Outcome == jepsen.OK {
			for _, r := range run.Roles {
				if r.State == "leader" && r.At > o.Call && r.At < o.Return {
					pc.reached(probeRestoreAcross)
					break
				}
			}
		}
	}
	at := map[string]uint64{} // highest log index of each member; never iterated
	var restored []uint64     // the log indices of restores
	for i := range run.Commits {
		k := &run.Commits[i]
		if k.Swaps() && (len(restored) == 0 || restored[len(restored)-1] < k.LogIndex) {
			restored = append(restored, k.LogIndex)
		}
		for _, index := range restored {
			if k.Restored && at[k.Member] > 0 && at[k.Member] < index && index <= k.LogIndex {
				pc.reached(probeRestoreBySnapshot)
			}
		}
		at[k.Member] = max(at[k.Member], k.LogIndex)
	}
}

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
