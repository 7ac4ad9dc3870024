package sim

import (
	"fmt"
	"time"

	"holdfast/node"
	"holdfast/sim/plan"
)

// In a mixed-version run, some members start on an earlier version of the guest and are upgraded in place at different
// times. Each version must be able to read the other's files and messages.

// Bounds on a member's downtime during an upgrade.
const (
	upgradeShortest = 20_000_000
	upgradeLongest  = 1_000_000_000
)

// Mixed reports whether the plan has members of an earlier version.
func (d *Decisions) Mixed() bool { return len(d.Plan.Upgrades) > 0 }

// earlier reports whether a process started now would run the earlier version.
func (m *machine) earlier() bool {
	all := m.w.plan.Upgrades
	if m.Index >= len(all) { // a single-version run, or not a member
		return false
	}
	at := all[m.Index]
	return at == plan.Never || m.w.Now() < at
}

// versionText returns a timeline suffix for the machine's next process, giving its version in a mixed-version run or
// marking it as part of another cluster.
func (m *machine) versionText() string {
	switch all := m.w.plan.Upgrades; {
	case m.isForeign():
		return ", in another cluster"
	case m.Index >= len(all):
		return ""
	case m.earlier():
		return ", earlier version"
	case m.earlierIncarnations > 0 && m.earlierIncarnations == m.Incarnation:
		return ", upgraded"
	}
	return ", current version"
}

// upgraded reports whether p is the machine's first process after an upgrade.
func (p *process) upgraded() bool {
	return !p.earlier && p.m.earlierIncarnations > 0 && p.m.earlierIncarnations == p.m.Incarnation-1
}

// planUpgrades schedules the upgrade of each member.
func planUpgrades(n *nemesis) {
	for i, at := range n.s.w.plan.Upgrades {
		if at > 0 {
			n.s.w.At(at, func() { upgradeMember(n, n.s.members[i]) })
		}
	}
}

// upgradeMember kills a member that is running the earlier version. It does nothing if the member is down, because it
// will restart on the current version anyway.
func upgradeMember(n *nemesis, m *machine) {
	w := n.s.w
	switch {
	case w.Now() >= w.plan.QuietAtNanos: // no restarts during the quiet period
	case w.Now() < w.noFaultsUntil:
		w.At(w.noFaultsUntil, func() { upgradeMember(n, m) })
	case m.running() && m.proc.earlier:
		down := w.draws.between(forUpgrades, uint64(m.Index), 0, upgradeShortest, upgradeLongest)
		down = min(down, w.plan.QuietAtNanos-w.Now())
		m.cond.downUntil = w.Now() + down
		m.KillAfter(0, nil)
		w.log(m.Name, "upgrade", fmt.Sprintf("the earlier version stops, and the current version starts %v later",
			time.Duration(down).Round(time.Microsecond)))
	}
}

// Probes of runs with mixed versions.
const (
	probeEarlierStart    = "start of the earlier version"
	probeUpgrade         = "upgrade with data from the earlier version"
	probeVoteAcross      = "vote from the earlier version read back"
	probeSnapshotAcross  = "snapshot from the earlier version read back"
	probeUpgradedLeader  = "upgraded member becomes leader"
	probeEarlierLeads    = "earlier version leads the current version"
	probePresentLeads    = "current version leads the earlier version"
	probeInstallForward  = "cross-version snapshot install by the current version"
	probeInstallBackward = "cross-version snapshot install by the earlier version"
)

// MixedProbes returns the names of the probes that only mixed-version runs can reach. They are not included in
// [Probes].
func MixedProbes() []string {
	return []string{
		probeEarlierStart, probeUpgrade, probeVoteAcross, probeSnapshotAcross, probeUpgradedLeader, probeEarlierLeads,
		probePresentLeads,
		probeInstallForward, probeInstallBackward, string(node.ProbeFeatureLevel),
	}
}

// mixedRole updates the mixed-version probes for a reported role.
func (w *world) mixedRole(p *process, state string) {
	if len(w.plan.Upgrades) == 0 {
		return
	}
	if !p.tookRole && p.upgraded() {
		w.reached(probeUpgrade)
	}
	p.tookRole = true
	if state != "leader" {
		return
	}
	if !p.earlier && p.m.earlierIncarnations > 0 {
		w.reached(probeUpgradedLeader)
	}
	for _, m := range w.machines[:w.plan.Nodes] {
		if m.proc == nil || m.proc.earlier == p.earlier {
			continue
		}
		probe := probePresentLeads
		if p.earlier {
			probe = probeEarlierLeads
		}
		w.reached(probe)
		return
	}
}

// mixedVote updates the mixed-version probes for a vote. A vote read from disk by the first process after an upgrade
// was written by the earlier version.
func (w *world) mixedVote(p *process, readBack bool) {
	if readBack && !p.tookRole && p.upgraded() {
		w.reached(probeVoteAcross)
	}
}

// mixedCommit updates the mixed-version probes for a restored snapshot. A snapshot restored before the process reports
// its first role comes from its own disk; later ones come from the leader.
func (w *world) mixedCommit(p *process, restored bool) {
	switch {
	case !restored || len(w.plan.Upgrades) == 0:
	case !p.tookRole:
		if p.upgraded() {
			w.reached(probeSnapshotAcross)
		}
	case w.leader == nil || w.leader == p.m || w.leader.proc.earlier == p.earlier:
	case p.earlier:
		w.reached(probeInstallBackward)
	default:
		w.reached(probeInstallForward)
	}
}

// mixedStart counts starts of the earlier version. Its uptime is recorded as an outage, so that responses it drops are
// not blamed on the current version.
func (p *process) mixedStart() {
	if over := p.m.earlierOver; over != nil {
		over()
		p.m.earlierOver = nil
	}
	if p.earlier {
		p.m.earlierOver = p.m.w.outage(p.m, p.m.w.Now())
		p.m.earlierIncarnations++
		p.m.w.reached(probeEarlierStart)
	}
}
