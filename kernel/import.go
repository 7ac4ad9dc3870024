package kernel

import (
	"errors"
	"fmt"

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

// Replace builds a state from the imported keys and leases and s's secrets, settings and cluster time. Restoring its
// snapshot imports them into s's cluster. The result has no lineage, so the restore continues at the [SuccessorIndex].
// The error describes the first item that is invalid or exceeds a limit.
func (data *Import) Replace(s *State) (*State, error) {
	out := New()
	out.appliedIndex = s.appliedIndex
	out.clock = s.clock
	out.settings = s.settings
	out.secrets = s.secrets
	out.index = data.Index
	out.clearHistory()
	if data.Access != nil {
		if _, err := AppendCommand(nil, NewReplaceAccess(data.Access)); err != nil { // checks the size and every field
			return nil, fmt.Errorf("users and roles: %w", err)
		}
		out.access = s.access.Successor(*data.Access)
	}
	const maxTTL = clustertime.MaxTTLSeconds * clustertime.Second
	nodes := tree.NewLoader()
	for _, n := range data.Nodes {
		shifted := *n
		if n.Deadline != 0 {
			ttl := min(max(n.Deadline, 1), maxTTL) // a deadline of 0 would mean never
			shifted.Deadline = s.clock.now + ttl
		}
		if !tree.ValidPath(n.Path) || len(n.Value) > tree.MaxValueBytes {
			return nil, fmt.Errorf("v2 key %.200q: the path is invalid, or the value exceeds %d bytes: %w",
				n.Path, tree.MaxValueBytes, ErrLimit)
		}
		if err := nodes.Add(&shifted); err != nil {
			return nil, fmt.Errorf("v2 key %.200q: %w: %w", n.Path, err, ErrMalformed)
		}
	}
	v3 := v3Loader{V3: V3{Keys: mvcc.NewAt(max(data.Revision, 1), 0), Leases: lease.New()}}
	for _, l := range data.Leases {
		l.TTL = max(l.TTL, lease.MinTTL)
		remaining := min(clustertime.Time(l.Deadline), maxTTL)
		l.Deadline = int64(s.clock.now + remaining)
		if err := v3.Leases.Load(l); err != nil {
			return nil, fmt.Errorf("lease %x: %w", l.ID, err)
		}
	}
	for _, kv := range data.Keys {
		validateErr := mvcc.Validate(&mvcc.Put{Key: kv.Key, Value: kv.Value})
		if err := errors.Join(validateErr, v3.addKey(kv)); err != nil {
			return nil, fmt.Errorf("v3 key %.200q: %w", kv.Key, err)
		}
	}
	out.tree = nodes.Tree
	out.v3 = v3.V3
	out.updateOtherSize()
	return out, nil
}
