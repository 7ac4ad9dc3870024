package sim

import (
	"fmt"
	"strings"
	"time"

	"holdfast/node/replica"
)

// A run of mixed versions has a guest of an earlier version beside the present one. Some members
// start with the earlier version and are upgraded, each at its own time, and keep their disks. Each
// version must understand what the other one writes to disk or sends.

// Never in Plan.Upgrades keeps a member at the earlier version.
const Never = -1

// The percentage of members that have the present version from the start, and of those that keep
// the earlier one in a run in which some do.
const (
	newShare  = 15
	keepShare = 35
)

// The time from the end of the old process to the start of the upgraded one.
const (
	upgradeShortest = 20_000_000
	upgradeLongest  = 1_000_000_000
)

// Counters for the draws of a member. Draws that concern all members use machine 0.
const (
	drawUpgradeShare = iota
	drawUpgradeAt
	drawUpgradePause
	drawUpgradeWho
	drawUpgradeKeeps
)

// drawUpgrades draws when members are upgraded. All upgrades come before the closing fault, which
// overlaps with nothing else. At least one member is upgraded. In every other run another member
// never is, so that the two versions also have to work together in the quiet period.
func drawUpgrades(d draws, p *Plan) []int64 {
	who := d.between(forUpgrades, 0, drawUpgradeWho, 0, int64(p.Nodes))
	keeps := int64(Never)
	if n := d.between(forUpgrades, 0, drawUpgradeKeeps, 0, 2*int64(p.Nodes-1)); n < int64(p.Nodes-1) {
		keeps = (who + 1 + n) % int64(p.Nodes)
	}
	out := make([]int64, p.Nodes)
	for i := range out {
		at := d.between(forUpgrades, uint64(i), drawUpgradeAt, firstFault, p.QuietAtNanos-closingLongest)
		switch share := d.between(forUpgrades, uint64(i), drawUpgradeShare, 0, 100); {
		case int64(i) == who:
			out[i] = at
		case int64(i) == keeps || keeps >= 0 && share < keepShare:
			out[i] = Never
		case share < 100-newShare:
			out[i] = at
		}
	}
	return out
}

// checkUpgrades returns an error for times that no run can have.
func (p *Plan) checkUpgrades() error {
	if n := len(p.Upgrades); n != 0 && n != p.Nodes {
		return fmt.Errorf("%w: plan: got %d upgrades; expected none or one per member (%d)", ErrDecisions, n, p.Nodes)
	}
	for i, at := range p.Upgrades {
		if at < Never || at > int64(MaxDuration) {
			return fmt.Errorf("%w: plan: upgrades: %d is out of range for %s; expected %d to %d", ErrDecisions, at, memberName(i), Never, int64(MaxDuration))
		}
	}
	return nil
}

// Upgraded describes when members are upgraded; empty: there is only one version.
func (p *Plan) Upgraded() string {
	parts := make([]string, 0, len(p.Upgrades))
	for i, at := range p.Upgrades {
		when := "at " + time.Duration(at).String()
		switch at {
		case 0:
			when = "before"
		case Never:
			when = "never"
		}
		parts = append(parts, memberName(i)+" "+when)
	}
	return strings.Join(parts, ", ")
}

// Mixed reports whether the plan has members of an earlier version.
func (d *Decisions) Mixed() bool { return len(d.Plan.Upgrades) > 0 }

// earlier reports whether a process that starts now on the machine is of the earlier version.
func (m *machine) earlier() bool {
	all := m.w.plan.Upgrades
	if m.Index >= len(all) { // there is no earlier version, or this is the machine of the clients
		return false
	}
	at := all[m.Index]
	return at == Never || m.w.Now() < at
}

// versionText describes the next process of the machine for the timeline: its version in a run that
// has two, or that it does not belong to the cluster.
func (m *machine) versionText() string {
	switch all := m.w.plan.Upgrades; {
	case m.isForeign():
		return ", in another cluster"
	case m.Index >= len(all):
		return ""
	case m.earlier():
		return ", earlier version"
	case m.earlierLives > 0 && m.earlierLives == m.Incarnation:
		return ", upgraded"
	}
	return ", current version"
}

// upgraded reports whether a process is the first one of the present version on a disk of the
// earlier one.
func (p *process) upgraded() bool {
	return !p.earlier && p.m.earlierLives > 0 && p.m.earlierLives == p.m.Incarnation-1
}

// planUpgrades plans when each member's last process of the earlier version ends.
func planUpgrades(n *nemesis) {
	for i, at := range n.s.w.plan.Upgrades {
		if at > 0 {
			n.s.w.At(at, func() { upgradeMember(n, n.s.members[i]) })
		}
	}
}

// upgradeMember ends a member's process of the earlier version. If the member is down there is nothing to
// do, because its next process is of the present version anyway.
func upgradeMember(n *nemesis, m *machine) {
	w := n.s.w
	switch {
	case w.Now() >= w.plan.QuietAtNanos: // the quiet period has no restarts
	case w.Now() < n.noFaultsUntil:
		w.At(n.noFaultsUntil, func() { upgradeMember(n, m) })
	case n.member(&Fault{Member: m.Name}) != nil && m.proc.earlier:
		down := w.draws.between(forUpgrades, uint64(m.Index), drawUpgradePause, upgradeShortest, upgradeLongest)
		down = min(down, w.plan.QuietAtNanos-w.Now())
		m.cond.downUntil = w.Now() + down
		m.KillAfter(0, nil)
		w.log(m.Name, "upgrade", fmt.Sprintf("the earlier version stops, and the current version starts %v later", time.Duration(down).Round(time.Microsecond)))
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

// MixedProbes lists the names of the probes that only runs with mixed versions can reach, in
// addition to [Probes].
func MixedProbes() []string {
	return []string{
		probeEarlierStart, probeUpgrade, probeVoteAcross, probeSnapshotAcross, probeUpgradedLeader, probeEarlierLeads, probePresentLeads,
		probeInstallForward, probeInstallBackward, string(replica.ProbeFeatureLevel),
	}
}

// mixedRole counts the probes that a reported role reaches.
func (w *world) mixedRole(p *process, state string) {
	if len(w.plan.Upgrades) == 0 {
		return
	}
	if !p.tookRole && p.upgraded() {
		w.reached(probeUpgrade)
	}
	if p.tookRole = true; state != "leader" {
		return
	}
	if !p.earlier && p.m.earlierLives > 0 {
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

// mixedVote counts the probes that a vote reaches. A vote that the first process of the present
// version reads back was written by the earlier version.
func (w *world) mixedVote(p *process, readBack bool) {
	if readBack && !p.tookRole && p.upgraded() {
		w.reached(probeVoteAcross)
	}
}

// mixedCommit counts the probes that a restored state reaches. Before a process has its first role
// the state comes from its own disk, later from the leader.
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

// mixedStart counts processes of the earlier version. An answer that one of them loses is no fault of the present one.
func (p *process) mixedStart() {
	if over := p.m.earlierOver; over != nil {
		over()
		p.m.earlierOver = nil
	}
	if p.earlier {
		p.m.earlierOver = p.m.w.outage(p.m, p.m.w.Now())
		p.m.earlierLives++
		p.m.w.reached(probeEarlierStart)
	}
}
