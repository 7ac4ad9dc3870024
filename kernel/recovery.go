package kernel

import (
	"cmp"
	"fmt"
	"slices"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// Indices and revisions stay below 10^14, because some JSON libraries write numbers with only 14 significant digits.
// Lua's cjson, which APISIX uses, is one of them.
//
// A new lineage must nevertheless skip the indices of writes that were lost. It therefore continues no lower than the
// clock index, which starts at 0 in 2026 and grows by 50,000 a second, or about 1.6*10^12 a year. No cluster whose
// average write rate is lower overtakes it. The clock index stops at 9*10^13 in 2083, which leaves 10^13 indices for
// writes even if a clock is set far into the future. Apart from the clock, a restore or recovery adds only indexStep,
// so an hourly restore would take a century to reach 10^14.
const (
	// indexEpoch is the time at which the clock index is 0, in Unix microseconds: 2026-01-01T00:00:00Z.
	indexEpoch = 1_767_225_600_000_000
	// microsPerIndex is the time in which the clock index grows by one.
	microsPerIndex = 20
	// maxIndexClock is the highest clock index.
	maxIndexClock = 90_000_000_000_000
	// indexStep is the minimum increase of the store index in a new lineage. It skips the indices of lost writes even
	// if the wall clock is wrong. The clock index needs 2,000 seconds to grow by as much.
	indexStep = 100_000_000
	// maxIndexAge limits how much the age of a saved state adds to its index, in case its time is wrong.
	maxIndexAge = 100 * indexStep
)

// clockIndex returns the clock index at a time in Unix microseconds.
func clockIndex(unixMicro int64) tree.Index {
	elapsed := max(unixMicro, indexEpoch) - indexEpoch
	return tree.Index(min(elapsed/microsPerIndex, maxIndexClock))
}

// SuccessorIndex returns the store index at which a new lineage continues from a saved state. The old cluster may have
// issued any number of indices after index, and clients hold them as watch positions and fencing tokens.
//
// savedAt is the wall time of the state and now the current one, in Unix microseconds. The result is at least
// index + 10^8, and at least 50,000 times the seconds since the start of 2026. If index is ahead of the clock, the
// result still grows at that rate, for about two days. Clusters that continue from the same state at different times
// then share no indices, unless they apply more than 50,000 writes a second on average.
func SuccessorIndex(index tree.Index, savedAt, now int64) tree.Index {
	current := clockIndex(now)
	age := current - min(clockIndex(savedAt), current)
	return max(index+indexStep+min(age, maxIndexAge), current)
}

// MaxRecoveries is the number of recoveries that a state records. Older ones are dropped.
const MaxRecoveries = 64

// Recovery records a call of [State.KeepOnlyMember], so that members of the old cluster can recognize its successor.
type Recovery struct {
	// From is the lineage that the recovery has replaced, and Survivor the ID that the remaining member had in it.
	// Neither is zero.
	From     Lineage
	Survivor uint64
}

// Standalone reports whether the cluster has never had a second member, a recovery or a restore while it was running.
func (s *State) Standalone() bool {
	return len(s.cluster.members) <= 1 && len(s.cluster.removed) == 0 && len(s.recoveries) == 0 && s.swapped.id == ""
}

// KeepOnlyMember turns the state into that of a new single-member cluster, for disaster recovery. It removes all
// members but self, adding or promoting self if necessary, and sets a new lineage so that the logs of the lost members
// are rejected. Keys and leases are kept. The store index and the v3 revision continue at their [SuccessorIndex] for
// now (Unix microseconds), and both histories are cleared.
//
// self must not be a removed member. formerID is its ID in the old cluster if that differs, and otherwise 0. The
// result is the start of a new log, which continues after index.
func (s *State) KeepOnlyMember(self Member, formerID uint64, lineage Lineage, index LogIndex, now int64) {
	for _, m := range s.cluster.members {
		if m.ID != self.ID {
			s.cluster.remove(m.ID)
		}
	}
	if len(s.cluster.members) == 0 {
		s.cluster.add(self)
	}
	s.cluster.update(self.ID, func(m *Member) { m.Learner = false })

	if s.lineage != (Lineage{}) {
		excess := max(0, len(s.recoveries)+1-MaxRecoveries)
		s.recoveries = append(slices.Clip(s.recoveries[excess:]), Recovery{From: s.lineage, Survivor: cmp.Or(formerID, self.ID)})
	}
	s.level = BuildFeatureLevel
	s.lineage = lineage
	s.staging = nil

	s.skipIssuedIndices(s.UnixMicro(), now)
	s.Skip(index)
}

// skipIssuedIndices moves the store index and the v3 revision to their [SuccessorIndex], and clears both histories.
func (s *State) skipIssuedIndices(savedAt, now int64) {
	s.index = SuccessorIndex(s.index, savedAt, now)
	s.clearHistory()
	revision := SuccessorIndex(tree.Index(s.v3.Keys.Revision()), savedAt, now)
	s.v3.Keys.ResetHistory(int64(revision))
	s.v3.ResetUnixMilli = now / 1000
}

// UnixMicro returns the wall time of the last entry in Unix microseconds, or 0 before the first one.
func (s *State) UnixMicro() int64 { return max(s.clock.unixMicro(), 0) }

// RestoredIndex is the log index of the result of [State.Restored]. The log of a new cluster has no command up to that
// index either: only the initial configuration, and the empty entry of the first leader.
const RestoredIndex LogIndex = 2

// Restored returns the initial state of a new cluster with the given members and the contents of s: the keys, secrets,
// users and roles, the cluster's labels, and a quota set with [SetQuota]. As in etcd, each lease starts again with its
// whole TTL.
//
// The result depends on nothing else, so members that restore the same contents separately get identical states. It has no
// lineage yet; see [RaiseFeatureLevel].
func (s *State) Restored(members []Member) (*State, error) {
	base := New()
	base.Skip(RestoredIndex)
	base.secrets = s.secrets
	base.cluster.labels = s.cluster.labels
	base.settings.QuotaOverride = s.settings.QuotaOverride
	base.settings.QuotaBytes = s.settings.QuotaOverride

	data := ImportOf(s)
	for i, l := range data.Leases {
		data.Leases[i].Deadline = min(l.TTL, clustertime.MaxTTLSeconds) * int64(clustertime.Second)
	}
	initial, err := data.Replace(base)
	if err != nil {
		return nil, err
	}

	byID := func(a, b Member) int { return cmp.Compare(a.ID, b.ID) }
	for _, m := range slices.SortedFunc(slices.Values(members), byID) {
		// Encoding the member as a command checks every field.
		if _, err := AppendCommand(nil, &AddMember{Member: m}); err != nil {
			return nil, fmt.Errorf("member %q: %w", m.Name, err)
		}
		if err := initial.cluster.add(m); err != nil {
			return nil, fmt.Errorf("member %q: %w", m.Name, err)
		}
	}
	return initial, nil
}
