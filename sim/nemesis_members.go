package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/sim/operator"
)

// from returns the first machine that satisfies is and is not in others, or nil. The search starts at the fault's
// target and wraps around.
func (n *nemesis) from(f *Fault, is func(*machine) bool, others ...*machine) *machine {
	first := slices.IndexFunc(n.s.members, func(m *machine) bool { return m.Name == f.Member })
	for i := range n.s.members {
		if m := n.s.members[(first+i)%len(n.s.members)]; is(m) && !slices.Contains(others, m) {
			return m
		}
	}
	return nil
}

func isMember(m *machine) bool  { return m.membership.id != "" }
func isOutside(m *machine) bool { return m.membership.outside }

// maxOutside limits the number of machines without a member, because the final read-back waits for each.
const maxOutside = 3

// mayRemove reports whether count members can be removed. It returns false while any member's disk is destroyed,
// because the leader takes time to detect the loss.
func (n *nemesis) mayRemove(count int) bool {
	inside, outside := 0, 0
	for _, m := range n.s.members {
		switch {
		case isOutside(m):
			outside++
		case m.cond.destroyed != "":
			return false
		default:
			inside++
		}
	}
	return inside > count && outside+count <= maxOutside
}

// begin registers a membership change, so that the failure selected by f.N is injected at the appropriate step.
func (n *nemesis) begin(f *Fault, m *machine, text string) (string, func()) {
	f.Member = m.Name
	c := &memberChange{fault: f, member: m, changeFailure: allChangeFailures[f.N%changeFailures], heal: func() {}}
	n.changes = append(n.changes, c)
	text += c.String()
	n.membersStep(stepRequested, nil)
	return text, func() {
		n.changes = slices.DeleteFunc(n.changes, func(one *memberChange) bool { return one == c })
		c.heal()
	}
}

// addMember adds a voter or, in half of the cases, a learner. Half of the learners are then promoted.
func (n *nemesis) addMember(f *Fault) (string, func()) {
	m := n.from(f, isOutside)
	if m == nil {
		return "", nil
	}
	changes := []operator.Change{toAdd(m)}
	text := "an operator adds the member"
	switch n.s.w.draws.at(forLearner, uint64(f.ID), 0) % 4 {
	case 0:
		changes[0].Learner = true
		text += " as a learner"
	case 1:
		changes[0].Learner = true
		changes = append(changes, operator.Change{Op: operator.Promote, Addr: peerAddr(m)})
		text += " as a learner, and promotes it"
	}
	if !n.s.operate(f, changes...) {
		return "", nil
	}
	return n.begin(f, m, text)
}

// strayMember adds a member whose machine first runs a member of another cluster.
func (n *nemesis) strayMember(f *Fault) (string, func()) {
	m := n.from(f, isOutside)
	if m == nil || !n.s.operate(f, toAdd(m)) {
		return "", nil
	}
	m.membership.strays = f.For / 2
	return n.begin(f, m, "an operator adds the member, but first starts a member of another cluster at its address")
}

// ofFollower is the value of Fault.N with which removeMember spares the leader. It selects no failure.
const ofFollower = 1

func (n *nemesis) removeMember(f *Fault) (string, func()) {
	m := n.from(f, isMember)
	if f.N == ofFollower {
		m = n.from(f, isMember, n.s.w.leader)
	}
	if m == nil || !n.mayRemove(1) || !n.s.operate(f, toRemove(m)) {
		return "", nil
	}
	return n.begin(f, m, "an operator removes the member")
}

func (n *nemesis) replaceMember(f *Fault) (string, func()) {
	m := n.from(f, isMember)
	if m == nil || !n.mayRemove(1) || !n.s.operate(f, toRemove(m), toAdd(m)) {
		return "", nil
	}
	return n.begin(f, m, "an operator removes the member and adds it back with an empty disk")
}

// replaceDisk is like replaceMember, but destroys the member's disk first. All other members must be running.
func (n *nemesis) replaceDisk(f *Fault) (string, func()) {
	m, text := n.loseDisk(f, func(m *machine) bool { return n.s.operate(f, toRemove(m), toAdd(m)) })
	if m == nil {
		return "", nil
	}
	return n.begin(f, m, text)
}

// unsafeRemoval is like replaceDisk, but the operator first tries to remove a different member. By then the leader has
// detected the lost member, and must reject the removal if it would break the quorum.
func (n *nemesis) unsafeRemoval(f *Fault) (string, func()) {
	m, text := n.loseDisk(f, func(m *machine) bool {
		other := n.from(f, isMember, m)
		wrong := toRemove(other)
		wrong.Once = true
		return n.s.operateLater(f, silentFor, wrong, toRemove(m), toAdd(m))
	})
	if m == nil {
		return "", nil
	}
	f.Member = m.Name
	return text + ", but tries to remove another member first", nil
}

// silentFor is the time after which any leader has detected an unresponsive member. It exceeds twice the longest
// election timeout.
const silentFor = 2 * time.Second

// loseDisk destroys a member's disk and returns its machine and a description for the timeline. It returns nil if the
// cluster cannot tolerate the loss, any member is a learner, or begin fails to start an operator.
func (n *nemesis) loseDisk(f *Fault, begin func(*machine) bool) (*machine, string) {
	m := n.from(f, isMember)
	inside := 0
	for _, one := range n.s.members {
		if isMember(one) {
			inside++
		}
	}
	if m == nil || inside < MinNodes || len(n.voters) != inside || !n.mayRemove(1) || !n.s.idle(operators) ||
		n.s.up() < inside || len(n.undo) > 0 || !n.clocksRun() {
		return nil, ""
	}
	if n.member(&Fault{Member: m.Name}) == nil || !begin(m) {
		return nil, ""
	}
	m.cond.destroyed = wiped
	m.cond.downUntil = 1 << 62
	m.KillAfter(0, nil)
	return m, "the disk is lost; an operator removes the member and adds it back with an empty disk"
}

// Values of Fault.N for twoChanges.
const (
	addAndRemove = iota
	addTwice
	removeTwice
	removeTwo
	addTwo
	pairsOfChanges
)

// twoChanges makes two operators change the membership concurrently.
func (n *nemesis) twoChanges(f *Fault) (string, func()) {
	added := n.from(f, isOutside)
	removed := n.from(f, isMember)
	if added == nil || removed == nil || !n.s.idle(2) {
		return "", nil
	}
	var a, b operator.Change
	removals := 1
	switch f.N {
	case addAndRemove:
		a = toAdd(added)
		b = toRemove(removed)
	case addTwice:
		a = toAdd(added)
		b = toAdd(added)
		removals = 0
	case removeTwice:
		a = toRemove(removed)
		b = toRemove(removed)
	case removeTwo:
		other := n.from(f, isMember, removed)
		if other == nil {
			return "", nil
		}
		a = toRemove(removed)
		b = toRemove(other)
		removals = 2
	case addTwo:
		other := n.from(f, isOutside, added)
		if other == nil {
			return "", nil
		}
		a = toAdd(added)
		b = toAdd(other)
		removals = 0
	}
	if removals > 0 && !n.mayRemove(removals) || !n.s.operate(f, a) || !n.s.operate(f, b) {
		return "", nil
	}
	return fmt.Sprintf("two concurrent membership changes: %s %s and %s %s", a.Op, a.Addr, b.Op, b.Addr), nil
}
