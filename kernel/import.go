package kernel

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// Import is data from another store, with that store's indices and revisions. Deadlines are durations in nanoseconds,
// counted from the moment of the restore.
type Import struct {
	// Index and Revision are the other store's current v2 index and v3 revision.
	Index    tree.Index
	Revision int64
	// Nodes is sorted by path, Keys by key, and Leases by ID.
	Nodes  []*tree.Node
	Keys   []*mvcc.KeyValue
	Leases []lease.Lease
	// Access replaces the users and roles. If it is nil, the restore leaves them unchanged.
	Access *access.Access
}

// ImportOf returns the keys, leases, users and roles of a state. It shares the v3 keys, users and roles with s.
func ImportOf(s *State) Import {
	data := Import{Index: s.index, Revision: s.v3.Keys.Revision(), Keys: slices.Collect(s.v3.Keys.All())}
	s.tree.Scan(func(_ string, n *tree.Node) bool {
		data.Nodes = append(data.Nodes, resumeTTL(n, s.clock.now, 0))
		return true
	})
	for l := range s.v3.Leases.All() {
		l.Deadline = max(l.Deadline-int64(s.clock.now), 0)
		data.Leases = append(data.Leases, l)
	}
	if s.access.Revision != 0 {
		data.Access = s.access
	}
	return data
}

// Replace builds a state from the imported keys and leases and s's secrets, settings, cluster labels and cluster time.
// Restoring its snapshot imports them into s's cluster. The result has no lineage, so the restore continues at the
// [SuccessorIndex]. The error describes the first item that is invalid or exceeds a limit.
func (data *Import) Replace(s *State) (*State, error) {
	out := New()
	out.appliedIndex = s.appliedIndex
	out.clock = s.clock
	out.settings = s.settings
	out.secrets = s.secrets
	out.cluster.labels = slices.DeleteFunc(slices.Clone(s.cluster.labels), func(l Label) bool { return l.Member != 0 })
	out.index = data.Index
	out.clearHistory()

	if data.Access != nil {
		// Encoding the users and roles as a command checks their size and every field.
		if _, err := AppendCommand(nil, NewReplaceAccess(data.Access)); err != nil {
			return nil, fmt.Errorf("users and roles: %w", err)
		}
		out.access = s.access.Successor(*data.Access)
	}

	var err error
	if out.tree, err = data.buildTree(s.clock.now); err != nil {
		return nil, err
	}
	if out.v3, err = data.buildV3(s.clock.now); err != nil {
		return nil, err
	}
	out.updateOtherSize()
	return out, nil
}

// maxImportedTTL is the TTL to which longer imported ones are reduced.
const maxImportedTTL = clustertime.MaxTTLSeconds * clustertime.Second

// buildTree validates the imported v2 nodes and returns them as a tree. Their TTLs start at now.
func (data *Import) buildTree(now clustertime.Time) (tree.Tree, error) {
	nodes := tree.NewLoader()
	for _, imported := range data.Nodes {
		node := *imported
		if imported.Deadline != 0 {
			ttl := min(max(imported.Deadline, 1), maxImportedTTL) // a deadline of 0 would mean never
			node.Deadline = now + ttl
		}
		if !tree.ValidPath(node.Path) || len(node.Value) > tree.MaxValueBytes {
			return tree.Tree{}, fmt.Errorf("v2 key %.200q: the path is invalid, or the value exceeds %d bytes: %w",
				node.Path, tree.MaxValueBytes, ErrLimit)
		}
		if err := nodes.Add(&node); err != nil {
			return tree.Tree{}, fmt.Errorf("v2 key %.200q: %w: %w", node.Path, err, ErrMalformed)
		}
	}
	return nodes.Tree, nil
}

// buildV3 validates the imported leases and v3 keys and returns them as a key space. The time that remains on each lease
// is counted from now.
func (data *Import) buildV3(now clustertime.Time) (V3, error) {
	revision := max(data.Revision, 1) // an empty store is at revision 1
	v3 := v3Loader{V3: V3{Keys: mvcc.NewAt(revision, 0), Leases: lease.New()}}

	for _, l := range data.Leases {
		l.TTL = max(l.TTL, lease.MinTTL)
		remaining := min(clustertime.Time(l.Deadline), maxImportedTTL)
		l.Deadline = int64(now + remaining)
		if err := v3.Leases.Load(l); err != nil {
			return V3{}, fmt.Errorf("lease %x: %w", l.ID, err)
		}
	}

	for _, kv := range data.Keys {
		validateErr := mvcc.Validate(&mvcc.Put{Key: kv.Key, Value: kv.Value})
		if errors.Is(validateErr, mvcc.ErrTooLarge) {
			return V3{}, fmt.Errorf("v3 key %.200q: the key and its value have %d bytes, and the maximum is %d MiB: %w",
				kv.Key, len(kv.Key)+len(kv.Value), mvcc.MaxRequestBytes>>20, ErrLimit)
		}
		addErr := v3.addKey(kv)
		if err := errors.Join(validateErr, addErr); err != nil {
			return V3{}, fmt.Errorf("v3 key %.200q: %w", kv.Key, err)
		}
	}
	return v3.V3, nil
}
