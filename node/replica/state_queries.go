package replica

import (
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/node/health"
	"holdfast/node/watchv3"
)

// Cluster returns the applied cluster metadata, even if this member is not ready.
func (s *state) Cluster() (members []kernel.Member, version string, settings kernel.Settings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.kernel
	return k.Members(), k.ClusterVersion(), k.Settings()
}

// Applied returns the applied state, even if this member is not ready. After a restart it may be older than state that
// the member served earlier.
func (s *state) Applied() *kernel.View { return s.view() }

// Usage returns the size and the quota of the applied state. Unlike Applied, it does not trigger copy-on-write.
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

// HistoryHashAt returns the history hash at one of the last 4,096 applied log indices. Index 0 selects the latest.
func (s *state) HistoryHashAt(index kernel.LogIndex) (health.HistoryHash, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hashes.get(index)
}

// StateHash returns a digest of the client-visible state, and the history hash at the same log index. It reads the
// whole state without blocking writes.
func (s *state) StateHash() (string, health.HistoryHash) {
	s.mu.Lock()
	sn := s.kernel.Snapshot()
	history := s.kernel.HistoryHash()
	s.mu.Unlock()
	return sn.StateHash(), health.HistoryHash{Index: sn.AppliedIndex(), Hash: history}
}

// FeatureLevel returns the applied cluster feature level. Only operations up to that level may be proposed.
func (s *state) FeatureLevel() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kernel.ClusterFeatureLevel()
}

// MemberRemoved reports whether this member has applied the removal of a member.
func (s *state) MemberRemoved(id uint64) bool { return s.view().MemberRemoved(id) }

// Access returns the applied users and roles. They may be stale, and are empty on a joining member, so use them only
// for commands and watches, which are checked again later. Use [Replica.CurrentAccess] for all other decisions. The
// result must not be modified.
func (s *state) Access() *access.Access { return s.access.Load() }

// V3Hub returns the hub of the v3 watches.
func (s *state) V3Hub() *watchv3.Hub { return s.v3Hub }

// table returns the member table, and whether the cluster has been set up.
func (s *state) table() ([]kernel.Member, bool) {
	table, version, _ := s.Cluster()
	return table, version != ""
}

// reject returns the result for a command that the leader rejects without logging it.
func (s *state) reject(rejection *kernel.Error) (ProposeResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lastEntryTerm == 0 { // a snapshot was installed, so this member is no longer the leader
		return ProposeResult{}, ErrNoLeader
	}
	rejection.Index = s.kernel.Index()
	return ProposeResult{
		Result:   kernel.Result{Err: rejection},
		LogIndex: s.kernel.AppliedIndex(),
		Term:     s.lastEntryTerm,
		Unlogged: true,
	}, nil
}

// Login returns the login with the given token hash and its remaining lifetime in cluster time, or nil if there is
// none. Unlike Applied, it does not trigger copy-on-write.
func (s *state) Login(tokenHash string) (_ *access.Login, remaining clustertime.Time) {
	l := s.logins.Load().Get(tokenHash)
	if l == nil {
		return nil, 0
	}
	return l, l.Deadline - clustertime.Time(s.now.Load())
}
