package sim

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/jepsen"
)

// memberStep is a step of a change of members.
type memberStep int

const (
	// stepAsked: an operator is about to ask for the change.
	stepAsked memberStep = iota + 1
	// stepTable: a member has applied a change of the table.
	stepTable
	// stepStored: a leader is about to store a new configuration.
	stepStored
	// stepApplied: a member has applied a new configuration.
	stepApplied
	// stepPublished: the new member has published its client URLs, and is still a learner.
	stepPublished
)

// memberChange is a change of members in progress, with what may go wrong at one of its steps.
type memberChange struct {
	fault  *Fault
	member *machine // that is added, removed or replaced
	trouble
	mend func()
}

// trouble is a fault at a step of a change.
type trouble struct {
	at     memberStep // 0: nothing goes wrong
	victim victim
	way    way
}

// victim is the member that a trouble affects.
type victim string

const (
	theLeader     victim = "the leader"
	changedMember victim = "the affected member"
	otherVoter    victim = "another voter"
)

type way int

const (
	killed way = iota
	withoutPower
	cutOff
	turnsStale // see staleLeader
)

// allTroubles has the meaning of N for most changes of members.
var allTroubles = [...]trouble{
	{}, {}, {},
	{stepTable, theLeader, killed}, {stepTable, theLeader, cutOff},
	{stepStored, theLeader, killed}, {stepStored, theLeader, withoutPower}, {stepStored, theLeader, cutOff}, {stepStored, theLeader, cutOff},
	{stepStored, changedMember, killed}, {stepStored, changedMember, cutOff},
	{stepApplied, theLeader, killed}, {stepApplied, changedMember, killed}, {stepApplied, changedMember, cutOff},
	{stepAsked, theLeader, cutOff}, {stepAsked, theLeader, cutOff}, {stepAsked, theLeader, cutOff},
	{stepAsked, otherVoter, cutOff}, {stepAsked, otherVoter, cutOff}, {stepAsked, otherVoter, cutOff},
	{stepTable, otherVoter, cutOff}, {stepTable, otherVoter, cutOff},
	{stepPublished, theLeader, turnsStale}, {stepPublished, theLeader, turnsStale}, {stepPublished, changedMember, cutOff},
}

const troubles = int64(len(allTroubles))

// String describes what goes wrong.
func (t trouble) String() string {
	if t.at == 0 {
		return ""
	}
	how := map[way]string{killed: "is killed", withoutPower: "loses power", cutOff: "is isolated", turnsStale: "is isolated with a stopped clock"}[t.way]
	when := map[memberStep]string{
		stepAsked: "when the operator sends the request", stepTable: "when the member table changes",
		stepStored: "when the leader stores a configuration", stepApplied: "when a configuration is committed",
		stepPublished: "when the new member has published its URLs",
	}[t.at]
	return fmt.Sprintf("; %s %s %s", t.victim, how, when)
}

// membersStep lets go wrong what is to go wrong at a step.
func (n *nemesis) membersStep(step memberStep, c *jepsen.Configuration) {
	n.countSteps(step, c)
	if step == stepStored {
		n.endBelievedClone(c)
	}
	for _, change := range n.changes {
		m := change.member
		reached := change.at == step || change.at == stepPublished && step == stepTable && n.isPublishedLearner(m)
		switch change.victim {
		case theLeader:
			m = n.s.w.leader
		case otherVoter:
			m = n.from(change.fault, n.isVoter, m, n.s.w.leader)
		}
		if !reached || m == nil || n.member(&Fault{Member: m.Name}) == nil || m.isForeign() {
			continue
		}
		n.s.w.log(m.Name, "fault", fmt.Sprintf("%s #%d", strings.TrimPrefix(change.String(), "; "), change.fault.ID))
		n.goWrong(change, m)
		change.at = 0
	}
}

func (n *nemesis) isVoter(m *machine) bool { return slices.Contains(n.voters, m.membership.id) }

func (n *nemesis) isPublishedLearner(m *machine) bool {
	return !n.isVoter(m) && slices.ContainsFunc(n.s.w.table.Servers, func(s jepsen.Server) bool { return s.ID == m.membership.id && s.Votes })
}

func (n *nemesis) goWrong(c *memberChange, m *machine) {
	if c.way == turnsStale {
		stallClock(n, m, c.fault.At+c.fault.For-n.s.w.Now())
		c.mend = n.cutAll(n.minorityPartition(c.fault, m))
		return
	}
	if c.way == cutOff {
		c.mend = n.cutAll(func(from, to int) bool { return from == m.Index || to == m.Index })
		return
	}
	m.cond.downUntil = n.s.w.Now() + c.fault.For/2
	chance, calls := n.chance(c.fault), int64(0)
	if c.at == stepStored {
		calls = int64(chance(1) % 8) // some before, some after the entry is written
	}
	var dies func()
	if c.way == withoutPower {
		dies = func() { m.powerCut(chance) }
	}
	m.KillAfter(calls, dies)
}

// countSteps counts the probes that a step reaches.
func (n *nemesis) countSteps(step memberStep, c *jepsen.Configuration) {
	w := n.s.w
	switch {
	case step == stepTable:
		if ids := idsOf(w.table.Servers); !slices.Equal(ids, n.inTable) {
			n.inTable, n.tableTerm = ids, w.highestTerm()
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
		n.voters = idsOf(slices.DeleteFunc(slices.Clone(c.Servers), func(s jepsen.Server) bool { return !s.Votes }))
	}
}

func idsOf(servers []jepsen.Server) []string {
	ids := make([]string, len(servers))
	for i, s := range servers {
		ids[i] = s.ID
	}
	return ids
}
