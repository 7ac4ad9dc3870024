package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/sim/fault"
	"holdfast/sim/operator"
)

// changeMembers makes one or two operators change the membership.
func changeMembers(n *nemesis, f *injection) (string, func()) {
	switch f.Variant {
	case fault.Add, fault.AddLearner, fault.AddAndPromote, fault.AddStray:
		return addMember(n.s, f), nil
	case fault.Remove, fault.Replace:
		return removeMember(n.s, f), nil
	case fault.ReplaceDisk, fault.UnsafeRemoval:
		return replaceDisk(n, f), nil
	}
	return changeConcurrently(n.s, f), nil
}

func addMember(s *scenario, f *injection) string {
	m := s.find(f.Target.Member, isOutside)
	if m == nil {
		return ""
	}
	changes := []operator.Change{toAdd(m)}
	effect := "an operator adds " + m.Name
	if f.Variant == fault.AddLearner || f.Variant == fault.AddAndPromote {
		changes[0].Learner = true
		effect += " as a learner"
	}
	if f.Variant == fault.AddAndPromote {
		changes = append(changes, operator.Change{Op: operator.Promote, Addr: peerAddr(m)})
		effect += ", and promotes it"
	}
	if !s.operate(f, changes...) {
		return ""
	}
	if f.Variant == fault.AddStray {
		m.membership.strays = int64(f.For)
		effect += ", but first starts a member of another cluster at its address"
	}
	f.target = m
	return effect
}

func removeMember(s *scenario, f *injection) string {
	m := f.target
	changes := []operator.Change{toRemove(m)}
	effect := "an operator removes " + m.Name
	if f.Variant == fault.Replace {
		changes = append(changes, toAdd(m))
		effect += " and adds it back with an empty disk"
	}
	if !isMember(m) || !s.mayRemove(1) || !s.operate(f, changes...) {
		return ""
	}
	return effect
}

// silentFor is the time after which any leader has detected an unresponsive member. It exceeds twice the longest
// election timeout.
const silentFor = 2 * time.Second

// replaceDisk destroys a member's disk and replaces the member, if the cluster can tolerate the loss. With
// fault.UnsafeRemoval, the leader must first reject the removal of another member if that would break the quorum.
func replaceDisk(n *nemesis, f *injection) string {
	m := f.target
	if !isMember(m) || !n.healthy() || len(n.voters) < minRedundantVoters || !n.s.mayRemove(1) {
		return ""
	}
	changes := []operator.Change{toRemove(m), toAdd(m)}
	effect := m.Name + " loses its disk, and an operator replaces it"
	var wait time.Duration
	if f.Variant == fault.UnsafeRemoval {
		other := n.s.find(f.Target.Peer, isMember, m)
		mistake := toRemove(other)
		mistake.Once = true
		changes = slices.Insert(changes, 0, mistake)
		effect += " after trying to remove " + other.Name
		wait = silentFor
	}
	if !n.s.operateLater(f, wait, changes...) {
		return ""
	}
	m.cond.destroyed = wiped
	m.cond.downUntil = 1 << 62
	m.KillAfter(0, nil)
	return effect
}

// changeConcurrently makes two operators request one change each.
func changeConcurrently(s *scenario, f *injection) string {
	spare := s.find(f.Target.Member, isOutside)
	member := s.find(f.target.Index+1, isMember)
	var added, removed []*machine
	switch f.Variant {
	case fault.AddAndRemove:
		added = []*machine{spare}
		removed = []*machine{member}
	case fault.AddTwice:
		added = []*machine{spare, spare}
	case fault.AddTwo:
		added = []*machine{spare, s.find(f.Target.Peer, isOutside, spare)}
	case fault.RemoveTwice:
		removed = []*machine{member, member}
	case fault.RemoveTwo:
		removed = []*machine{member, s.find(f.Target.Peer, isMember, member)}
	}
	removals := len(slices.Compact(slices.Clone(removed)))
	if slices.Contains(slices.Concat(added, removed), nil) || removals > 0 && !s.mayRemove(removals) || !s.idle(2) {
		return ""
	}
	var changes []operator.Change
	for _, m := range added {
		changes = append(changes, toAdd(m))
	}
	for _, m := range removed {
		changes = append(changes, toRemove(m))
	}
	a, b := changes[0], changes[1]
	if !s.operate(f, a) || !s.operate(f, b) {
		return ""
	}
	return fmt.Sprintf("two operators concurrently %s %s and %s %s", a.Op, s.w.nameOf(a.Addr), b.Op, s.w.nameOf(b.Addr))
}

// maxOutside limits the number of machines without a member, because the final read-back waits for each.
const maxOutside = 3

// mayRemove reports whether count members can be removed. It returns false while any member's disk is destroyed,
// because the leader takes time to detect the loss.
func (s *scenario) mayRemove(count int) bool {
	var inside, outside int
	for _, m := range s.members {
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
