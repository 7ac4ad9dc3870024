package kernel

import (
	"errors"

	"holdfast/kernel/mvcc"
)

// ErrLeaseDenied is the V3Result.Err of a command that would attach a key to a lease, renew it or revoke it without
// write permission for all of the lease's keys.
var ErrLeaseDenied = errors.New("the lease has keys that the caller may not write")

// RangePermission grants access to v3 keys. Span selects at least one key, and at least one of Read and Write is set.
type RangePermission struct {
	mvcc.Span
	Read, Write bool
}

// V3Scope is the set of v3 keys that some roles may read and write. The zero value allows nothing.
type V3Scope struct{ Read, Write mvcc.SpanSet }

// FullV3Scope is the scope of the root role.
var FullV3Scope = V3Scope{Read: mvcc.Union(mvcc.All), Write: mvcc.Union(mvcc.All)}

// V3Scope returns the union of the roles' permissions for v3 keys.
func (a *Access) V3Scope(roles []string) V3Scope {
	var read, write []mvcc.Span
	for _, name := range roles {
		if name == RootName {
			return FullV3Scope
		}
		r := a.Role(name)
		for i := 0; r != nil && i < len(r.Ranges); i++ {
			if r.Ranges[i].Read {
				read = append(read, r.Ranges[i].Span)
			}
			if r.Ranges[i].Write {
				write = append(write, r.Ranges[i].Span)
			}
		}
	}
	return V3Scope{Read: mvcc.Union(read...), Write: mvcc.Union(write...)}
}

// Allows reports whether the scope covers an operation. As in etcd, a comparison is a read, and a transaction needs the
// permissions for both branches. The keys of leases are checked when a command is applied; see [V3Header].
func (s V3Scope) Allows(op mvcc.Op) bool {
	allowed := true
	require := func(set mvcc.SpanSet, span mvcc.Span) { allowed = allowed && set.Covers(span) }
	mvcc.Walk(op, func(op mvcc.Op) {
		switch op := op.(type) {
		case *mvcc.Range:
			require(s.Read, op.Span)
		case *mvcc.Put:
			require(s.Write, mvcc.Span{Key: op.Key})
		case *mvcc.Delete:
			require(s.Write, op.Span)
		case *mvcc.Txn:
			for i := range op.If {
				require(s.Read, op.If[i].Span)
			}
		}
	})
	return allowed
}

// leasesOf returns the IDs of the leases that a command refers to, excluding any lease that it grants.
func leasesOf(c V3Command) (ids []int64) {
	switch c := c.(type) {
	case *V3Write:
		mvcc.Walk(c.Op, func(op mvcc.Op) {
			if p, ok := op.(*mvcc.Put); ok && p.Lease != 0 {
				ids = append(ids, p.Lease)
			}
		})
	case *RenewLeases:
		ids = c.IDs
	case *RevokeLease:
		ids = []int64{c.ID}
	}
	return ids
}

// mayUseLeases reports whether the proposer of a command may write the keys of every lease that it uses. Otherwise a
// client could delete other clients' keys, or keep them alive.
func (a *Access) mayUseLeases(c V3Command, keys *mvcc.Store) bool {
	h := c.Header()
	if !h.Restricted || !a.Enabled {
		return true
	}
	ids := leasesOf(c)
	if len(ids) == 0 {
		return true
	}
	writable := a.V3Scope(h.Roles).Write
	for _, id := range ids {
		if !writable.CoversLease(keys, id) {
			return false
		}
	}
	return true
}
