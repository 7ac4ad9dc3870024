package kernel

import "slices"

const (
	// indexStep is the minimum increase of the store index in a new lineage. It skips the indices of lost writes even
	// if the wall clock is wrong.
	indexStep = 1_000_000_000
	// maxIndexClock and maxIndexAge limit the effect of an incorrect wall clock, so that indices stay below 2^53 and are
	// exact in JSON.
	maxIndexClock = 1 << 52
	maxIndexAge   = 100 * indexStep
)

// SuccessorIndex returns the store index at which a new lineage continues from a saved state. The old cluster may have
// issued any number of indices after index, and clients hold them as watch positions and fencing tokens.
//
// savedAt is the wall time of the state and now the current one, in Unix microseconds. The result is at least now and at least
// index + 10^9. If index is ahead of the clock, the result still grows with now, for up to maxIndexAge. Clusters that continue
// from the same state at different times then share no indices, unless they apply more than one write per microsecond.
func SuccessorIndex(index StoreIndex, savedAt, now int64) StoreIndex {
	now = min(max(now, 0), maxIndexClock)
	age := min(now-min(max(savedAt, 0), now), maxIndexAge)
	return max(index+indexStep+StoreIndex(age), StoreIndex(now))
}

// Copy returns an independent copy of the state, with Stats reset. Nodes are shared copy-on-write.
func (s *State) Copy() *State {
	c := *s
	c.tree, c.deadlines, c.v3 = s.tree.copy(), s.deadlines.Copy(), s.v3.copy()
	c.logins = s.logins.copy()
	history := *s.eventHistory
	history.events = slices.Clone(history.events)
	c.eventHistory = &history
	if s.staging != nil {
		st := *s.staging
		st.tree, st.deadlines, st.v3 = st.tree.copy(), st.deadlines.Copy(), st.v3.copy()
		st.secrets = slices.Clip(st.secrets)
		c.staging = &st
	}
	c.stats = Stats{}
	return &c
}

// KeepOnlyMember turns the state into that of a new single-member cluster, for disaster recovery. It removes all
// members but self, adding self if necessary, and sets a new lineage so that the logs of the lost members are rejected.
// Keys and leases are kept. The store index and the v3 revision continue at their [SuccessorIndex] for now (Unix
// microseconds), and both histories are cleared.
//
// self must not be a removed member. The result is the start of a new log, which continues after index.
func (s *State) KeepOnlyMember(self Member, lineage Lineage, index LogIndex, now int64) {
	for _, m := range s.cluster.members {
		if m.ID != self.ID {
			s.cluster.remove(m.ID)
		}
	}
	if len(s.cluster.members) == 0 {
		s.cluster.add(self)
	}
	s.level, s.lineage, s.staging = BuildFeatureLevel, lineage, nil
	s.index = SuccessorIndex(s.index, s.clock.unixMicro(), now)
	s.eventHistory = newEventHistory(s.settings, s.index+1)
	s.v3.Keys.ResetHistory(int64(SuccessorIndex(StoreIndex(s.v3.Keys.Revision()), s.clock.unixMicro(), now)))
	s.Skip(index)
}
