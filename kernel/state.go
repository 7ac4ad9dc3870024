package kernel

import (
	"fmt"
	"slices"

	"holdfast/kernel/access"
	"holdfast/kernel/author"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// State is the state machine. It is not safe for concurrent use: its owner applies entries sequentially, and passes
// views to other goroutines.
type State struct {
	tree    tree.Tree
	history tree.History
	v3      V3
	clock   clock

	index        tree.Index // store index of the last change
	appliedIndex LogIndex   // log index of the last applied entry
	historyHash  uint64     // see HistoryHash
	unixMilli    int64      // see UnixMilli

	settings Settings
	cluster  memberTable
	version  string
	secrets  []Secret       // ordered by name; copied on write, because views share it
	access   *access.Access // replaced as a whole, because views share it
	logins   *access.LoginTable
	level    int // see ClusterFeatureLevel
	lineage  Lineage

	recoveries []Recovery // oldest first; copied on write, because views share it

	otherSize int64 // size of secrets and access; see Usage

	staging *staging // nil unless a restore is in progress
	swapped swapped
	job     *RestoreJob // replaced as a whole, because views share it

	dropped bool // see DropData

	stats    Stats
	events   []*tree.Event  // events of the entry being applied
	changes  []mvcc.Event   // its v3 events
	activity V3Activity     // its v3 operations
	scanned  int            // its scan cost so far
	author   *author.Author // see envOf
}

// New returns the state of a new cluster: empty, at store index 0.
func New() *State {
	settings := Settings{HistoryEvents: DefaultHistoryEvents}
	return &State{
		tree:     tree.New(),
		history:  tree.NewHistory(settings.historyLimits(), 0),
		v3:       newV3(),
		settings: settings,
		access:   new(access.Access),
		logins:   access.NewLoginTable(),
	}
}

// Index returns the store index of the last change.
func (s *State) Index() tree.Index { return s.index }

// AppliedIndex returns the log index of the last applied entry.
func (s *State) AppliedIndex() LogIndex { return s.appliedIndex }

// ClockSession returns the current clock session, or the zero ClockSession before the first one.
func (s *State) ClockSession() ClockSession { return s.clock.session }

// Now returns the cluster time as of the last entry.
func (s *State) Now() clustertime.Time { return s.clock.now }

// UnixMilli returns the leader's wall clock in the last entry, in Unix milliseconds, or 0 before the first one.
// The v3 revisions of that entry are stamped with it.
func (s *State) UnixMilli() int64 { return s.unixMilli }

// HistoryHash returns a running hash of all applied entries, their log indices and their results. Members that have
// applied the same log have the same hash at the same log index. It survives snapshots.
func (s *State) HistoryHash() uint64 { return s.historyHash }

// Settings returns the replicated settings.
func (s *State) Settings() Settings { return s.settings }

// MemberSettings returns the settings that the members have published, sorted by ID. The caller must not modify the slice.
func (s *State) MemberSettings() []MemberSettings { return s.cluster.settings }

// Members returns the members, sorted by ID. The caller must not modify the slice.
func (s *State) Members() []Member { return s.cluster.members }

// ClusterVersion returns the etcd API version of the cluster, or "" until the cluster is initialized.
func (s *State) ClusterVersion() string { return s.version }

// MemberRemoved reports whether id is among the last MaxRemovedMembers removed members.
func (s *State) MemberRemoved(id uint64) bool { return slices.Contains(s.cluster.removed, id) }

// Member returns the member with this ID, or false if there is none.
func (s *State) Member(id uint64) (Member, bool) {
	i, ok := s.cluster.find(id)
	if !ok {
		return Member{}, false
	}
	return s.cluster.members[i], true
}

// ClusterFeatureLevel returns the feature level that all members support, from 0 to [BuildFeatureLevel].
func (s *State) ClusterFeatureLevel() int { return s.level }

// Lineage returns the cluster's lineage. It is zero as long as the cluster's feature
// level is 0.
func (s *State) Lineage() Lineage { return s.lineage }

// Access returns the users and roles. The caller must not modify them.
func (s *State) Access() *access.Access { return s.access }

// Logins returns the logins that have not expired, in O(1). The result is safe for concurrent use.
func (s *State) Logins() *access.Logins { return s.logins.View() }

// Job returns the latest table restore job, or nil. The caller must not modify it.
func (s *State) Job() *RestoreJob { return s.job }

// Stats returns this member's operation counters.
func (s *State) Stats() Stats { return s.stats }

// Usage returns the size of the store and its quota in O(1).
func (s *State) Usage() Usage {
	usage := s.settings.usage()
	usage.Size = s.tree.Size() + s.v3.size() + s.otherSize
	if s.staging != nil {
		usage.Staged = s.staging.bytes
	}
	return usage
}

// updateOtherSize recomputes otherSize. It must be called after secrets, users, roles or tokens have changed.
func (s *State) updateOtherSize() { s.otherSize = secretsSize(s.secrets) + s.access.Size() }

// Restoring returns the status of the restore in progress, or the zero value if there is none.
func (s *State) Restoring() Restoring {
	if s.staging == nil {
		return Restoring{}
	}
	nodes := s.staging.nodes.Tree.Len() + s.staging.v3.Keys.Len()
	return Restoring{ID: s.staging.id, Chunks: s.staging.chunks, Nodes: nodes}
}

// StagingIdle returns the cluster time since the restore in progress last staged a chunk, or 0 if there is none.
func (s *State) StagingIdle() clustertime.Time {
	if s.staging == nil {
		return 0
	}
	return s.clock.now - s.staging.touched
}

// Replay calls f for each event with an index of at least since, oldest first, until f returns false. It fails with
// CodeEventCleared if since is older than the history. As in etcd, the cause contains the oldest available index and
// the requested index.
func (s *State) Replay(since tree.Index, f func(*tree.Event) bool) *Error {
	events, failure := EventsSince(&s.history, since)
	for _, e := range events {
		if !f(e) {
			break
		}
	}
	return failure
}

// History returns the recent v2 events in O(1). The result is a copy, which later entries do not change.
func (s *State) History() tree.History { return s.history.Copy() }

// EventsSince returns the events of a history with an index of at least since, oldest first, in O(1). It fails like
// [State.Replay].
func EventsSince(history *tree.History, since tree.Index) ([]*tree.Event, *Error) {
	events, ok := history.Since(since)
	if !ok {
		return nil, HistoryCleared(since, history.First(), history.Last())
	}
	return events, nil
}

// HistoryCleared returns the error for a watch from the index since, if only the events from first to last are available.
func HistoryCleared(since, first, last tree.Index) *Error {
	return &Error{
		Code:  CodeEventCleared,
		Cause: fmt.Sprintf("the requested history has been cleared [%d/%d]", first, since),
		Index: last,
	}
}

// clearHistory discards all events, so that watches can only start after the current store index.
func (s *State) clearHistory() {
	s.history = tree.NewHistory(s.settings.historyLimits(), s.index)
}

// Copy returns an independent copy of the state, with Stats reset. Nodes are shared copy-on-write.
func (s *State) Copy() *State {
	copied := *s
	copied.tree = s.tree.Copy()
	copied.v3 = s.v3.copy()
	copied.logins = s.logins.Copy()
	copied.history = s.history.Copy()
	if s.staging != nil {
		staged := *s.staging
		staged.nodes.Tree = staged.nodes.Tree.Copy()
		staged.v3 = staged.v3.copy()
		staged.secrets = slices.Clip(staged.secrets) // so that appends do not write to the shared array
		copied.staging = &staged
	}
	copied.stats = Stats{}
	return &copied
}
