package migrate

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
	"holdfast/node/backup/archive"
)

// Download returns the current state of a Holdfast cluster. Unlike a listing, it includes hidden keys, and is
// consistent across both key spaces. It requires the root role.
func Download(ctx context.Context, c *client.Client) (state *kernel.State, _ error) {
	snapshot, err := c.Snapshot(ctx, false /* stale */)
	if err != nil {
		return nil, err
	}
	defer snapshot.Close()
	state, _, err = archive.Load(snapshot)
	return state, err
}

// contents returns all keys and leases. Deadlines remain in cluster time.
func contents(view *kernel.View) (result kernel.Import) {
	view.Descendants("/", func(n *tree.Node) bool {
		result.Nodes = append(result.Nodes, n)
		return true
	})
	result.Keys = slices.Collect(view.V3.Keys.All())
	result.Leases = slices.Collect(view.V3.Leases.All())
	return result
}

// Prepare builds the target's new state from c, and returns it with warnings about data that is not imported. It fails
// if the target cannot store the copy.
func (c *Copy) Prepare(target *kernel.State) (_ *kernel.State, warnings []string, _ error) {
	imported := c.Import
	imported.Access, warnings = mergeAccess(target.Access(), &c.access)
	state, err := imported.Replace(target)
	if err != nil {
		return nil, nil, err
	}
	u := state.Usage()
	if u.Quota != 0 && u.Size > u.Quota {
		return nil, nil, fmt.Errorf("the data needs %d bytes, and the target's quota is %d bytes", u.Size, u.Quota)
	}
	return state, slices.Concat(c.Warnings, warnings), nil
}

// describeDifferences describes how other differs from the copy, or returns "". Items that may have expired since the
// copy was read can be missing.
func (c *Copy) describeDifferences(other kernel.Import, withLeases bool) string {
	expiredLeases, expiredNodes := c.possiblyExpired()

	var parts []string
	report := func(what string, names []string) {
		if len(names) > 0 {
			parts = append(parts, what+" "+formatNames(names))
		}
	}
	describeNode := func(n *tree.Node) (name string, value tree.Node, optional bool) {
		compared := *n
		compared.Deadline = min(n.Deadline, 1) // compare only whether a TTL is set
		return n.Path, compared, expiredNodes[n.Path]
	}
	describeKey := func(kv *mvcc.KeyValue) (name string, value mvcc.KeyValue, optional bool) {
		return kv.Key, kv.WithoutStamp(), expiredLeases[kv.Lease]
	}
	describeLease := func(l lease.Lease) (name string, value int64, optional bool) {
		return fmt.Sprintf("%x", l.ID), l.TTL, expiredLeases[l.ID]
	}

	report("v2 keys", differences(c.Nodes, other.Nodes, describeNode))
	report("v3 keys", differences(c.Keys, other.Keys, describeKey))
	if withLeases {
		report("leases", differences(c.Leases, other.Leases, describeLease))
	}
	return strings.Join(parts, ", ")
}

// possiblyExpired returns the IDs of the leases and the paths of the v2 nodes that may have expired since the copy was
// read. A node also expires with its parent.
func (c *Copy) possiblyExpired() (map[int64]bool, map[string]bool) {
	elapsed := clustertime.Time(time.Since(c.read)) + clustertime.Second // TTLs were rounded up
	expiredLeases := map[int64]bool{}
	expiredNodes := map[string]bool{}
	for _, l := range c.Leases {
		expiredLeases[l.ID] = clustertime.Time(l.Deadline) <= elapsed
	}
	for _, n := range c.Nodes {
		expired := n.Deadline != 0 && n.Deadline <= elapsed
		if expired || expiredNodes[path.Dir(n.Path)] {
			expiredNodes[n.Path] = true
		}
	}
	return expiredLeases, expiredNodes
}

// differences returns the sorted names of the items that differ. describe returns an item's name, the value to compare,
// and whether the item may be missing from got.
func differences[T any, V comparable](
	want, got []T, describe func(T) (name string, value V, optional bool),
) (names []string) {
	unmatched := make(map[string]V, len(got))
	for _, item := range got {
		name, value, _ := describe(item)
		unmatched[name] = value
	}
	for _, item := range want {
		name, value, optional := describe(item)
		found, ok := unmatched[name]
		changed := ok && found != value
		missing := !ok && !optional
		if changed || missing {
			names = append(names, name)
		}
		delete(unmatched, name)
	}
	for name := range unmatched {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
