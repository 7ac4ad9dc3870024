package sim

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/jepsen"
)

// memberStep is a step of a membership change.
type memberStep int

const (
	// stepRequested occurs just before an operator requests the change.
	stepRequested memberStep = iota + 1
	// stepTable occurs when a member has applied a change to the member table.
	stepTable
	// stepStored occurs just before a leader stores a new configuration.
	stepStored
	// stepApplied occurs when a member has applied a new configuration.
	stepApplied
	// stepPublished occurs when the new member has published its client URLs but is still a learner.
	stepPublished
	// stepProposed occurs when a leader stores any entry after the request, which may be the change of the member
	// table.
	stepProposed
)

// memberChange is a membership change in progress and the failure to inject during it.
type memberChange struct {
	fault  *Fault
	member *machine // machine being added, removed or replaced
	changeFailure
	heal func()
}

// A changeFailure is a failure injected at one step of a membership change.
type changeFailure struct {
	at     memberStep // 0 means no failure
	victim victim
	mode   failureMode
}

// victim is the member that a changeFailure affects.
type victim string

const (
	currentLeader victim = "the leader"
	changedMember victim = "the affected member"
	otherVoter    victim = "another voter"
)

type failureMode int

const (
	killed failureMode = iota
	withoutPower
	cutOff
	turnsStale // see staleLeader
)

// allChangeFailures is indexed by Fault.N for most membership faults.
var allChangeFailures = [...]changeFailure{
	{},
	{},
	{},
	{at: stepTable, victim: currentLeader, mode: killed},
	{at: stepTable, victim: currentLeader, mode: cutOff},
	{at: stepStored, victim: currentLeader, mode: killed},
	{at: stepStored, victim: currentLeader, mode: withoutPower},
	{at: stepStored, victim: currentLeader, mode: cutOff},
	{at: stepStored, victim: currentLeader, mode: cutOff},
	{at: stepStored, victim: changedMember, mode: killed},
	{at: stepStored, victim: changedMember, mode: cutOff},
	{at: stepApplied, victim: currentLeader, mode: killed},
	{at: stepApplied, victim: changedMember, mode: killed},
	{at: stepApplied, victim: changedMember, mode: cutOff},
	{at: stepRequested, victim: currentLeader, mode: cutOff},
	{at: stepRequested, victim: currentLeader, mode: cutOff},
	{at: stepRequested, victim: currentLeader, mode: cutOff},
	{at: stepRequested, victim: otherVoter, mode: cutOff},
	{at: stepRequested, victim: otherVoter, mode: cutOff},
	{at: stepRequested, victim: otherVoter, mode: cutOff},
	{at: stepTable, victim: otherVoter, mode: cutOff},
	{at: stepTable, victim: otherVoter, mode: cutOff},
	{at: stepPublished, victim: currentLeader, mode: turnsStale},
	{at: stepPublished, victim: currentLeader, mode: turnsStale},
	{at: stepPublished, victim: changedMember, mode: cutOff},
	{at: stepProposed, victim: currentLeader, mode: cutOff},
}

const changeFailures = int64(len(allChangeFailures))

// String describes the failure as a suffix for the timeline.
func (t changeFailure) String() string {
	if t.at == 0 {
		return ""
	}
	how := map[failureMode]string{
		killed:       "is killed",
		withoutPower: "loses power",
		cutOff:       "is isolated",
		turnsStale:   "is isolated with a stopped clock",
	}[t.mode]
	when := map[memberStep]string{
		stepRequested: "when the operator sends the request", stepTable: "when the member table changes",
		stepStored: "when the leader stores a configuration", stepApplied: "when a configuration is committed",
		stepPublished: "when the new member has published its URLs", stepProposed: "when it stores the next entry",
	}[t.at]
	return fmt.Sprintf("; %s %s %s", t.victim, how, when)
}

// membersStep injects the failures that are waiting for the given step.
func (n *nemesis) membersStep(step memberStep, c *jepsen.Configuration) {
	n.countSteps(step, c)
	if step == stepStored {
		n.endAcceptedClone(c)
	}
	for _, change := range n.changes {
		m := change.member
		reached := change.at == step || change.at == stepPublished && step == stepTable && n.isPublishedLearner(m)
		switch change.victim {
		case currentLeader:
			m = n.s.w.leader
		case otherVoter:
			m = n.from(change.fault, n.isVoter, m, n.s.w.leader)
		}
		if !reached || m == nil || n.member(&Fault{Member: m.Name}) == nil || m.isForeign() {
			continue
		}
		n.s.w.log(m.Name, "fault", fmt.Sprintf("%s #%d", strings.TrimPrefix(change.String(), "; "), change.fault.ID))
		n.injectChangeFailure(change, m)
		change.at = 0
	}
}

func (n *nemesis) isVoter(m *machine) bool { return slices.Contains(n.voters, m.membership.id) }

func (n *nemesis) isPublishedLearner(m *machine) bool {
	return !n.isVoter(m) &&
		slices.ContainsFunc(n.s.w.table.Servers, func(s jepsen.MemberInfo) bool { return s.ID == m.membership.id && s.Votes })
}

func (n *nemesis) injectChangeFailure(c *memberChange, m *machine) {
	if c.mode == turnsStale {
		stallClock(n, m, c.fault.At+c.fault.For-n.s.w.Now())
		c.heal = n.cutAll(n.minorityPartition(c.fault, m))
		return
	}
	if c.mode == cutOff {
		c.heal = n.cutAll(func(from, to int) bool { return from == m.Index || to == m.Index })
		return
	}
	m.cond.downUntil = n.s.w.Now() + c.fault.For/2
	chance := n.chance(c.fault)
	calls := int64(0)
	if c.at == stepStored {
		calls = int64(chance(1) % 8) // kill either before or after the entry is written
	}
	var dies func()
	if c.mode == withoutPower {
		dies = func() { m.powerCut(chance) }
	}
	m.KillAfter(calls, dies)
}

// countSteps updates the membership probes and the tracked voters for a step.
func (n *nemesis) countSteps(step memberStep, c *jepsen.Configuration) {
	w := n.s.w
	switch {
	case step == stepTable:
		if ids := idsOf(w.table.Servers); !slices.Equal(ids, n.inTable) {
			n.inTable = ids
			n.tableTerm = w.highestTerm()
		}
	case step == stepStored:
		if n.tableTerm > 0 && c.Term > n.tableTerm {
			w.reached(probeCompletedByNext)
		}
		n.tableTerm = 0
	case step == stepApplied:
		for _, s := range c.Servers {
			if s.Votes && !slices.Contains(n.voters, s.ID) && len(n.voters) > 0 && n.partitioned() {
				w.reached(probePromotedCut)
			}
		}
		n.voters = idsOf(slices.DeleteFunc(slices.Clone(c.Servers), func(s jepsen.MemberInfo) bool { return !s.Votes }))
	}
}

func idsOf(servers []jepsen.MemberInfo) []string {
	ids := make([]string, len(servers))
	for i, s := range servers {
		ids[i] = s.ID
	}
	return ids
}
