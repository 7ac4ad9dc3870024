package sim

import (
	"cmp"
	"slices"

	"holdfast/sim/fault"
)

// targets returns the machines that a fault affects now. source and previous may be nil.
func (s *scenario) targets(t fault.Target, source, previous *machine) []*machine {
	var selected *machine
	switch t.Role {
	case fault.All:
		return s.presentExcept(nil)
	case fault.Followers:
		return s.presentExcept(s.w.leader)
	case fault.Others:
		return s.presentExcept(source)
	case fault.Leader:
		selected = s.w.leader
	case fault.Follower:
		selected = s.find(t.Member, isPresent, s.w.leader)
	case fault.Source:
		selected = source
	case fault.Previous:
		selected = previous
	}
	return []*machine{cmp.Or(selected, s.find(t.Member, isPresent), s.members[t.Member-1])}
}

// find returns the first machine that satisfies a condition and is not excluded, or nil. The search starts at the given
// machine number and wraps around.
func (s *scenario) find(number int, condition func(*machine) bool, excluded ...*machine) *machine {
	for i := range s.members {
		m := s.members[(max(number-1, 0)+i)%len(s.members)]
		if condition(m) && !slices.Contains(excluded, m) {
			return m
		}
	}
	return nil
}

// servers returns the machines that are expected to run a member.
func (s *scenario) servers() []*machine {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *machine) bool {
		return m.absent() || m.node != nil && m.node.flags.Client
	})
}

func (s *scenario) presentExcept(excluded *machine) []*machine {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *machine) bool { return m == excluded || !isPresent(m) })
}

// isPresent reports whether a machine belongs to the cluster, or still runs a member that was removed.
func isPresent(m *machine) bool { return !m.absent() || m.membership.outside && m.proc != nil }
func isMember(m *machine) bool  { return m.membership.id != "" }
func isOutside(m *machine) bool { return m.membership.outside }

// running reports whether the machine has an intact disk and a process that is not about to be killed.
func (m *machine) running() bool {
	return m.proc != nil && !m.proc.KillPending() && m.hasIntactDisk()
}

func (m *machine) hasIntactDisk() bool { return m.cond.destroyed == "" && m.cond.damage == nil }
