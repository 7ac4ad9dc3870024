package sim

import (
	"fmt"

	"holdfast/jepsen"
)

// restoreStep is a step of a restore at which a fault can be injected.
type restoreStep int

const (
	// restoreArrives occurs when a member receives a request to restore an archive or tables.
	restoreArrives restoreStep = iota
	// restoreApplied occurs when a member has applied the restored state, before it notifies anyone.
	restoreApplied
)

// Prefixes of the requests that restore an archive or tables.
const (
	restoresArchive = "PUT /v1/snapshot "
	restoresTables  = "POST /api/v1/restore "
)

// ignoreRestore is the default world.onRestore hook.
func ignoreRestore(restoreStep, *machine) {}

// restoreKill kills the leader during the next restore, either shortly after the request arrives or just after the
// leader applies it. Only one such fault can be pending at a time.
func restoreKill(n *nemesis, f *Fault) (string, func()) {
	w, at := n.s.w, restoreStep(f.N%2)
	if n.restoreFault != 0 {
		return "", nil
	}
	n.restoreFault = f.ID
	done := func() {
		if n.restoreFault == f.ID {
			n.restoreFault, w.onRestore = 0, ignoreRestore
		}
	}
	w.onRestore = func(step restoreStep, m *machine) {
		leader := w.leader
		if step != at || leader == nil || step == restoreApplied && m != leader || n.member(&Fault{Member: leader.Name}) == nil || leader.isForeign() {
			return
		}
		done()
		w.hit(f)
		w.log(leader.Name, "fault", fmt.Sprintf("%s #%d", f.Kind, f.ID))
		leader.cond.downUntil = w.Now() + f.For/8
		calls := f.N / 2
		if step == restoreApplied {
			calls %= 8
		}
		leader.KillAfter(calls, nil)
	}
	return [...]string{"when a member receives a restore request", "after it applies a restore"}[at], done
}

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
