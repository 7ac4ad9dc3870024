package kernel

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/btree"
)

// State is the state machine. It is not safe for concurrent use: its owner applies entries one
// after another and gives views to other goroutines.
type State struct {
	tree         tree
	deadlines    *btree.BTreeG[deadline] // of all nodes with a time to live
	eventHistory *eventHistory
	clock        clock

	index        StoreIndex // of the last change
	appliedIndex LogIndex   // of the last entry
	historyHash  uint64     // see HistoryHash

	settings Settings
	cluster  memberTable
	version  string
	secrets  []Secret // ordered by name; copied on write, because views share it
	access   *Access  // replaced as a whole, because views share it
	level    int      // see ClusterFeatureLevel
	lineage  Lineage

	otherSize int64 // of secrets and access; see Usage

	staging *staging // nil without a restore
	swapped swapped
	job     *RestoreJob // replaced as a whole, because views share it

	stats  Stats
	digest xxhash.Digest
	events []*Event // of the entry that is being applied
}

// New returns the state of a new cluster: empty, at store index 0.
func New() *State {
	settings := Settings{HistoryEvents: DefaultHistoryEvents}
	return &State{
		tree:         newTree(),
		deadlines:    newDeadlines(),
		eventHistory: newEventHistory(settings, 1),
		settings:     settings,
		access:       noAccess,
	}
}

// Index returns the store index: the number of changes so far.
func (s *State) Index() StoreIndex { return s.index }

// AppliedIndex returns the log index of the last applied entry.
func (s *State) AppliedIndex() LogIndex { return s.appliedIndex }

// ClockSession returns the current clock session, or the zero ClockSession before the first one.
func (s *State) ClockSession() ClockSession { return s.clock.session }

// Now returns the cluster time.
func (s *State) Now() Time { return s.clock.now }

// HistoryHash is a running hash of all applied entries, their log indices and their results.
// Members that applied the same log have the same hash at the same log index. Snapshots contain
// it.
func (s *State) HistoryHash() uint64 { return s.historyHash }

// Settings returns the replicated settings.
func (s *State) Settings() Settings { return s.settings }

// Members returns the members, ordered by id. The slice is shared: do not modify it.
func (s *State) Members() []Member { return s.cluster.members }

// ClusterVersion returns what the last SetClusterVersion set, or "".
func (s *State) ClusterVersion() string { return s.version }

// NextDeadline returns the cluster time at which the next node expires. ok is false if no node
// has a time to live.
func (s *State) NextDeadline() (Time, bool) {
	d, ok := s.deadlines.Min()
	return d.at, ok
}

// deadline is an entry of the expiry queue. The order is by time and then by path, so that all
// members expire nodes in the same order.
type deadline struct {
	at   Time
	path string
}

func newDeadlines() *btree.BTreeG[deadline] {
	return btree.NewBTreeGOptions(func(a, b deadline) bool {
		return a.at < b.at || a.at == b.at && a.path < b.path
	}, btree.Options{NoLocks: true})
}

// MemberRemoved reports whether id is among the last MaxRemovedMembers removed members.
func (s *State) MemberRemoved(id uint64) bool { return slices.Contains(s.cluster.removed, id) }

// Member returns the member with this id.
func (s *State) Member(id uint64) (Member, bool) {
	i, ok := s.cluster.find(id)
	if !ok {
		return Member{}, false
	}
	return s.cluster.members[i], true
}

// ClusterFeatureLevel returns the feature level of the cluster, which all members can apply. It can
// be lower than that of this build.
func (s *State) ClusterFeatureLevel() int { return s.level }

// Lineage returns the cluster's lineage. It is zero as long as the cluster's feature
// level is 0.
func (s *State) Lineage() Lineage { return s.lineage }
