package kernel

import (
	"slices"

	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// View is an immutable copy of a state, safe for concurrent use. Its slices and pointers are shared, and must not be
// modified.
type View struct {
	tree tree.Tree
	// History holds the recent v2 events, up to Index.
	History tree.History
	// V3 is the v3 key space.
	V3 V3
	// Index and AppliedIndex are the state's values when the view was created.
	Index        tree.Index
	AppliedIndex LogIndex
	// Clock converts deadlines from cluster time to TTLs and wall-clock times.
	Clock clustertime.Clock
	// Members is sorted by ID.
	Members []Member
	// ClusterVersion is the API version that all members support.
	ClusterVersion string
	// FeatureLevel and Lineage are the results of [State.ClusterFeatureLevel] and [State.Lineage].
	FeatureLevel int
	Lineage      Lineage
	// Recoveries lists the latest recoveries that have led to Lineage, oldest first.
	Recoveries []Recovery
	// Restoring describes the restore in progress, and Restored is the ID of the last completed one.
	Restoring Restoring
	Restored  string
	// Job is the latest table restore job, or nil.
	Job *RestoreJob
	// Secrets is sorted by name.
	Secrets []Secret
	// Access holds the users, roles and tokens. It is never nil.
	Access *access.Access
	// Labels is sorted by member and name.
	Labels []Label
	// MemberSettings is sorted by ID, and omits the members that have not published any.
	MemberSettings []MemberSettings
	Settings       Settings
	Usage          Usage
	// DataDropped reports that the keys and leases are missing, and must not be read; see [State.DropData].
	DataDropped bool

	removed []uint64
}

// View returns a copy of the state in O(1). The copy shares pages with the state until the
// state writes to them.
func (s *State) View() *View {
	return &View{
		tree:           s.tree.View(),
		History:        s.history.Copy(),
		Index:          s.index,
		AppliedIndex:   s.appliedIndex,
		Clock:          s.clock.export(),
		Members:        s.cluster.members,
		ClusterVersion: s.version,
		FeatureLevel:   s.level,
		Lineage:        s.lineage,
		Recoveries:     s.recoveries,
		Restoring:      s.Restoring(),
		Restored:       s.swapped.id,
		Job:            s.job,
		removed:        s.cluster.removed,
		Secrets:        s.secrets,
		Access:         s.access,
		Labels:         s.cluster.labels,
		MemberSettings: s.cluster.settings,
		Settings:       s.settings,
		Usage:          s.Usage(),
		DataDropped:    s.dropped,
		V3:             s.v3.view(),
	}
}

// Get returns the node at a canonical path. The root is a directory without indices. It fails with CodeKeyNotFound if a
// component is missing, and with CodeNotDir if an ancestor is a key. The cause is that component's path.
func (v *View) Get(path string) (*tree.Node, *Error) {
	if path == "/" {
		return &tree.Node{Path: "/", Dir: true}, nil
	}
	return resolve(&v.tree, path, v.Index)
}

// MemberRemoved is like [State.MemberRemoved].
func (v *View) MemberRemoved(id uint64) bool { return slices.Contains(v.removed, id) }

// Len returns the number of nodes, without the root.
func (v *View) Len() int { return v.tree.Len() }

// Keys returns the number of v2 and v3 keys, excluding directories. It takes O(n).
func (v *View) Keys() int {
	n := v.V3.Keys.Len()
	v.tree.Scan(func(_ string, node *tree.Node) bool {
		if !node.Dir {
			n++
		}
		return true
	})
	return n
}

// Children calls f for each direct child of the directory dir, in name order, until f returns
// false. It includes hidden nodes. The cost is one step in the tree per child, and one more per
// child directory that is not empty.
func (v *View) Children(dir string, f func(*tree.Node) bool) { v.ChildrenFrom(dir, "", f) }

// ChildrenFrom is like Children, but skips the children whose paths are less than from.
func (v *View) ChildrenFrom(dir, from string, f func(*tree.Node) bool) { v.tree.Children(dir, from, f) }

// Ascend calls f for each node whose path is not less than from, in path order, until f returns false.
func (v *View) Ascend(from string, f func(*tree.Node) bool) { v.tree.Ascend(from, f) }

// Descendants calls f for each node below the directory dir, in path order, until f returns false.
func (v *View) Descendants(dir string, f func(*tree.Node) bool) { v.tree.Descendants(dir, f) }
