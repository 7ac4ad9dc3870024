package kernel

import "slices"

// Copy returns an independent copy of the state, without its counters. Like Snapshot it copies the
// event history and shares the nodes until one side changes them.
func (s *State) Copy() *State {
	c := *s
	c.tree, c.deadlines = s.tree.copy(), s.deadlines.Copy()
	history := *s.eventHistory
	history.events = slices.Clone(history.events)
	c.eventHistory = &history
	c.removed = slices.Clip(s.removed) // both sides may append
	if s.staging != nil {
		st := *s.staging
		st.tree, st.deadlines = st.tree.copy(), st.deadlines.Copy()
		st.secrets = slices.Clip(st.secrets)
		c.staging = &st
	}
	c.stats, c.commands = Stats{}, nil
	return &c
}

// KeepOnlyMember makes the state that of a new cluster with one member, after the other members
// were lost. If it is none, it is added. The cluster gets a new lineage, so that the old logs of the others
// do not belong to it. Nodes, indices and the event history stay. It must not be called while a log is being
// applied: it is the start of a new one, after the entry at index.
func (s *State) KeepOnlyMember(self Member, lineage Lineage, index LogIndex) {
	for _, m := range s.members {
		if m.ID != self.ID {
			s.applyCommand(&Command{Op: OpMemberRemove, Member: Member{ID: m.ID}, AccessRevision: InternalRevision}, new([]*Event))
		}
	}
	if len(s.members) == 0 {
		s.applyCommand(&Command{Op: OpMemberAdd, Member: self, AccessRevision: InternalRevision}, new([]*Event))
	}
	s.level, s.lineage, s.staging = BuildFeatureLevel, lineage, nil
	s.Skip(index)
}
