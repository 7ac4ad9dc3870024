package replica

import (
	"holdfast/kernel"
	"holdfast/node/health"
)

// Cluster returns what this member has applied of the cluster's own state, whether or not it serves
// clients.
func (s *state) Cluster() (members []kernel.Member, version string, settings kernel.Settings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.kernel
	return k.Members(), k.ClusterVersion(), k.Settings()
}

// Applied returns what this member has applied, whether or not it serves clients. After a start it may be
// older than what the member has served before.
func (s *state) Applied() *kernel.View { return s.view() }

// Usage returns the size and the quota of the applied state. Unlike Applied, it does not make later writes copy pages.
func (s *state) Usage() kernel.Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kernel.Usage()
}

// StoreStats returns the kernel's counters.
func (s *state) StoreStats() kernel.Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kernel.Stats()
}

// HistoryHashAt returns the history hash at a log index, if that is among the last 4,096 that this
// member has applied. Index 0 stands for the latest.
func (s *state) HistoryHashAt(index kernel.LogIndex) (health.HistoryHash, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hashes.get(index)
}

// StateHash returns a digest of everything that clients can see, and its log index. It reads the
// whole state, and does not block writes meanwhile.
func (s *state) StateHash() (string, kernel.LogIndex) {
	s.mu.Lock()
	sn := s.kernel.Snapshot()
	s.mu.Unlock()
	return sn.StateHash(), sn.AppliedIndex()
}

// FeatureLevel returns the cluster's feature level as this member has applied it. Only operations up to
// that level may be proposed.
func (s *state) FeatureLevel() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kernel.ClusterFeatureLevel()
}

// MemberRemoved reports whether this member has applied the removal of a member.
func (s *state) MemberRemoved(id uint64) bool { return s.view().MemberRemoved(id) }

// Access returns the users and roles that this member has applied. They may be stale, and are empty on a member that
// is joining, so they are only good for commands and watches, which are checked again. Use [Replica.CurrentAccess] for
// any other decision. The result is shared: do not modify it.
func (s *state) Access() *kernel.Access { return s.access.Load() }

// table returns the member table, and whether the cluster has been set up.
func (s *state) table() ([]kernel.Member, bool) {
	table, version, _ := s.Cluster()
	return table, version != ""
}

// reject returns the result of a command that the leader rejects without an entry.
func (s *state) reject(rejection *kernel.Error) (ProposeResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lastEntryTerm == 0 { // a snapshot was installed, so this member no longer leads
		return ProposeResult{}, ErrNoLeader
	}
	rejection.Index = s.kernel.Index()
	return ProposeResult{kernel.Result{Err: rejection}, s.kernel.AppliedIndex(), s.lastEntryTerm, true}, nil
}
