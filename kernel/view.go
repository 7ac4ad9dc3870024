package kernel

import (
	"slices"
	"strings"
)

// View is an immutable copy of a state. Any number of goroutines may read it.
type View struct {
	tree tree
	// Index, AppliedIndex and ClockSession are those of the state when the view was made.
	Index        StoreIndex
	AppliedIndex LogIndex
	ClockSession ClockSession
	// Clock converts deadlines for clients.
	Clock Clock
	// Members are ordered by id. The slice is shared: do not modify it.
	Members []Member
	// ClusterVersion is the API version that all members support.
	ClusterVersion string
	// FeatureLevel and Lineage are those of the cluster: see State.ClusterFeatureLevel and State.Lineage.
	FeatureLevel int
	Lineage      Lineage
	// Restoring describes a restore that is under way, Restored is the id of the last one that was completed.
	Restoring Restoring
	Restored  string
	// Job is the last restore of several tables, nil without one.
	Job *RestoreJob
	// Secrets are ordered by name. The slice is shared: do not modify it.
	Secrets []Secret
	// Access says who may do what. It is shared: do not modify it.
	Access *Access
	// Labels are ordered by member and name. The slice is shared: do not modify it.
	Labels []Label
	// Usage is the size of the store and its quota.
	Usage Usage

	removed []uint64
}

// View returns a copy of the state in O(1). The copy shares pages with the state until the
// state writes to them.
func (s *State) View() *View {
	return &View{
		tree: s.tree.copy(), Index: s.index, AppliedIndex: s.appliedIndex, ClockSession: s.clock.session,
		Clock: s.clock.shown(), Members: s.cluster.members, ClusterVersion: s.version, FeatureLevel: s.level, Lineage: s.lineage,
		Restoring: s.Restoring(), Restored: s.swapped.id, Job: s.job, removed: s.cluster.removed, Secrets: s.secrets, Access: s.access, Labels: s.cluster.labels,
		Usage: s.Usage(),
	}
}

// Get returns the node at a canonical path. The root is a directory without indices. The error
// has code 100 or 104 and names the first missing name, or the key that is in the place of a
// directory.
func (v *View) Get(path string) (*Node, *Error) {
	if path == "/" {
		return &Node{Path: "/", Dir: true}, nil
	}
	return v.tree.resolve(path, v.Index)
}

// MemberRemoved is [State.MemberRemoved] at the time of the view.
func (v *View) MemberRemoved(id uint64) bool { return slices.Contains(v.removed, id) }

// Len returns the number of nodes, without the root.
func (v *View) Len() int { return v.tree.nodes.Len() }

// Keys returns the number of keys. It visits all nodes.
func (v *View) Keys() (n int) {
	v.tree.nodes.Scan(func(_ string, node *Node) bool {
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
func (v *View) Children(dir string, f func(*Node) bool) {
	prefix := dir + "/"
	if dir == "/" {
		prefix = "/"
	}
	it := v.tree.nodes.Iter()
	for ok := it.Seek(prefix); ok; {
		key := it.Key()
		if !strings.HasPrefix(key, prefix) {
			return
		}
		if i := strings.IndexByte(key[len(prefix):], '/'); i >= 0 {
			// This is a descendant of a child: skip that child's range.
			ok = it.Seek(key[:len(prefix)+i] + "0")
			continue
		}
		if key != prefix && !f(it.Value()) {
			return
		}
		ok = it.Next()
	}
}
