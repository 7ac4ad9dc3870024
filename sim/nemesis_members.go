package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/sim/operator"
)

// from returns the first machine for which is returns true, from the one that the fault names on, but not
// one of others.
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

// mostOutside is the highest number of machines without a member. Reading back waits for each.
const mostOutside = 3

// mayRemove reports whether so many members can be removed. While one has lost its disk no other may go:
// the leader knows only after a while that it is gone.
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
	return inside > count && outside+count <= mostOutside
}

// begin watches a change for the step at which something goes wrong.
func (n *nemesis) begin(f *Fault, m *machine, text string) (string, func()) {
	f.Member = m.Name
	c := &memberChange{fault: f, member: m, trouble: allTroubles[f.N%troubles], mend: func() {}}
	n.changes = append(n.changes, c)
	text += c.String()
	n.membersStep(stepAsked, nil)
	return text, func() {
		n.changes = slices.DeleteFunc(n.changes, func(one *memberChange) bool { return one == c })
		c.mend()
	}
}

func (n *nemesis) addMember(f *Fault) (string, func()) {
	m := n.from(f, isOutside)
	if m == nil || !n.s.operate(f, toAdd(m)) {
		return "", nil
	}
	return n.begin(f, m, "an operator adds the member")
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

func (n *nemesis) removeMember(f *Fault) (string, func()) {
	m := n.from(f, isMember)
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

// replaceDisk is replaceMember after the member has lost its disk. All others must be there.
func (n *nemesis) replaceDisk(f *Fault) (string, func()) {
	m, text := n.loseDisk(f, func(m *machine) bool { return n.s.operate(f, toRemove(m), toAdd(m)) })
	if m == nil {
		return "", nil
	}
	return n.begin(f, m, text)
}

// unsafeRemoval is replaceDisk by an operator who first tries to remove another member. If that would leave
// no majority the leader must refuse. It must know by then that the one without a disk does not answer.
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

// silentFor is how long a member has been silent when every leader knows it: more than two of the longest
// election timeouts.
const silentFor = 2 * time.Second

// loseDisk destroys the disk of a member if the cluster can afford it and begin finds an operator. All
// members must vote, so that the others are a majority. It returns nil if not.
func (n *nemesis) loseDisk(f *Fault, begin func(*machine) bool) (*machine, string) {
	m := n.from(f, isMember)
	inside := 0
	for _, one := range n.s.members {
		if isMember(one) {
			inside++
		}
	}
	if m == nil || inside < MinNodes || len(n.voters) != inside || !n.mayRemove(1) || !n.s.idle(operators) || n.s.up() < inside || len(n.undo) > 0 || !n.clocksRun() {
		return nil, ""
	}
	if n.member(&Fault{Member: m.Name}) == nil || !begin(m) {
		return nil, ""
	}
	m.cond.destroyed, m.cond.downUntil = wiped, 1<<62
	m.KillAfter(0, nil)
	return m, "the disk is lost; an operator removes the member and adds it back with an empty disk"
}

// pairsOfChanges is how many kinds of two changes at one time there are.
const pairsOfChanges = 5

// twoChanges lets two operators change members at the same time.
func (n *nemesis) twoChanges(f *Fault) (string, func()) {
	added, removed := n.from(f, isOutside), n.from(f, isMember)
	if added == nil || removed == nil || !n.s.idle(2) {
		return "", nil
	}
	var a, b operator.Change
	removals := 1
	switch f.N {
	case 0:
		a, b = toAdd(added), toRemove(removed)
	case 1:
		a, b, removals = toAdd(added), toAdd(added), 0
	case 2:
		a, b = toRemove(removed), toRemove(removed)
	case 3:
		other := n.from(f, isMember, removed)
		if other == nil {
			return "", nil
		}
		a, b, removals = toRemove(removed), toRemove(other), 2
	case 4:
		other := n.from(f, isOutside, added)
		if other == nil {
			return "", nil
		}
		a, b, removals = toAdd(added), toAdd(other), 0
	}
	if removals > 0 && !n.mayRemove(removals) || !n.s.operate(f, a) || !n.s.operate(f, b) {
		return "", nil
	}
	return fmt.Sprintf("two concurrent membership changes: %s %s and %s %s", a.Op, a.Addr, b.Op, b.Addr), nil
}
