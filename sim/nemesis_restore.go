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

// awaitRestore calls strike at each step of a restore until strike returns true or the returned function is called.
// Only one fault can wait at a time; for any other, the result is nil.
func (n *nemesis) awaitRestore(f *Fault, strike func(restoreStep, *machine) bool) (cancel func()) {
	w := n.s.w
	if n.restoreFault != 0 {
		return nil
	}
	n.restoreFault = f.ID
	done := func() {
		if n.restoreFault == f.ID {
			n.restoreFault = 0
			w.onRestore = ignoreRestore
		}
	}
	w.onRestore = func(step restoreStep, m *machine) {
		if strike(step, m) {
			done()
			w.hit(f)
			w.log(f.Member, "fault", fmt.Sprintf("%s #%d", f.Kind, f.ID))
		}
	}
	return done
}

// restoreKill kills the leader during the next restore, either shortly after the request arrives or just after the
// leader applies it.
func restoreKill(n *nemesis, f *Fault) (string, func()) {
	w := n.s.w
	at := restoreStep(f.N % 2)
	cancel := n.awaitRestore(f, func(step restoreStep, m *machine) bool {
		leader := w.leader
		if step != at || leader == nil || step == restoreApplied && m != leader ||
			n.member(&Fault{Member: leader.Name}) == nil || leader.isForeign() {
			return false
		}
		f.Member = leader.Name
		leader.cond.downUntil = w.Now() + f.For/8
		calls := f.N / 2
		if step == restoreApplied {
			calls %= 8
		}
		leader.KillAfter(calls, nil)
		return true
	})
	if cancel == nil {
		return "", nil
	}
	return [...]string{"when a member receives a restore request", "after it applies a restore"}[at], cancel
}

// restoreAlone is how long restoreCut isolates a member, in nanoseconds. It exceeds a short request timeout, and is
// less than the time for which a client waits for a restore.
const restoreAlone = 2_000_000_000

// restoreCut isolates the follower that is serving a restore when the leader applies that restore. The follower retries
// a step that has already succeeded, while other restores may follow.
func restoreCut(n *nemesis, f *Fault) (string, func()) {
	var serving *machine
	heal := func() {}
	cancel := n.awaitRestore(f, func(step restoreStep, m *machine) bool {
		if step == restoreArrives {
			serving = m
		}
		if serving == nil || serving == m || m != n.s.w.leader {
			return false
		}
		f.Member = serving.Name
		n.s.w.net.ResetConns(m.Index, serving.Index, false)
		_, heal = n.isolate(f)
		n.s.w.At(n.s.w.Now()+restoreAlone, func() { n.end(f) })
		return true
	})
	if cancel == nil {
		return "", nil
	}
	return "the next follower to serve a restore is isolated when the leader applies it", func() { cancel(); heal() }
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
