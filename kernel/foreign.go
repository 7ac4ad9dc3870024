package kernel

import (
	"errors"
	"fmt"

	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
)

// Foreign is data from another store, with that store's indices and revisions. Deadlines are durations in nanoseconds,
// counted from the moment of the restore.
type Foreign struct {
	// Index and Revision are the other store's current v2 index and v3 revision.
	Index    StoreIndex
	Revision int64
	// Nodes is sorted by path, Keys by key, and Leases by ID.
	Nodes  []*Node
	Keys   []*mvcc.KeyValue
	Leases []lease.Lease
	// Access replaces the users and roles. If it is nil, the restore leaves them unchanged.
	Access *Access
}

// Replace builds a state from f's keys and leases and s's secrets, settings and cluster time. Restoring its snapshot
// imports f into s's cluster. The result has no lineage, so the restore continues at the [SuccessorIndex]. The error
// describes the first item that is invalid or exceeds a limit.
func (f *Foreign) Replace(s *State) (*State, error) {
	out := New()
	out.appliedIndex = s.appliedIndex
	out.clock = s.clock
	out.settings = s.settings
	out.secrets = s.secrets
	out.index = f.Index
	out.eventHistory = newEventHistory(s.settings, f.Index+1)
	if f.Access != nil {
		if _, err := AppendCommand(nil, f.Access.Replace()); err != nil { // checks the size and every field
			return nil, fmt.Errorf("users and roles: %w", err)
		}
		out.access = s.access.succeededBy(*f.Access)
	}
	nodes := newNodeLoader()
	for _, n := range f.Nodes {
		shifted := *n
		if n.Deadline != 0 {
			shifted.Deadline = s.clock.now + min(max(n.Deadline, 1), MaxTTLSeconds*Second)
		}
		if !ValidPath(n.Path) || len(n.Value) > MaxValueBytes {
			return nil, fmt.Errorf("v2 key %.200q: the path is invalid, or the value exceeds %d bytes: %w",
				n.Path, MaxValueBytes, ErrLimit)
		}
		if problem := nodes.add(&shifted); problem != "" {
			return nil, fmt.Errorf("v2 key %.200q: %s: %w", n.Path, problem, ErrMalformed)
		}
	}
	v3 := v3Loader{V3: V3{Keys: mvcc.NewAt(max(f.Revision, 1), 0), Leases: lease.New()}}
	for _, l := range f.Leases {
		l.TTL = max(l.TTL, lease.MinTTL)
		l.Deadline = int64(s.clock.now + min(Time(l.Deadline), MaxTTLSeconds*Second))
		if err := v3.Leases.Load(l); err != nil {
			return nil, fmt.Errorf("lease %x: %w", l.ID, err)
		}
	}
	for _, kv := range f.Keys {
		if err := errors.Join(mvcc.Validate(&mvcc.Put{Key: kv.Key, Value: kv.Value}), v3.addKey(kv)); err != nil {
			return nil, fmt.Errorf("v3 key %.200q: %w", kv.Key, err)
		}
	}
	out.tree = nodes.tree
	out.deadlines = nodes.deadlines
	out.v3 = v3.V3
	out.updateOtherSize()
	return out, nil
}
