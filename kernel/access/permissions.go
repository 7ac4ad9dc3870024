package access

import (
	"strings"

	"holdfast/kernel/mvcc"
)

// Scope is what a set of roles may access at a path. The pattern "/app" grants Self on /app, "/app/*" grants Below, and
// "/app*" grants both.
type Scope struct {
	// Self covers the key or directory at the path, and nothing in that directory.
	Self bool
	// Below covers every descendant of the path.
	Below bool
}

// MayRead returns what roles may read at a path.
func (a *Access) MayRead(roles []string, path string) Scope {
	return a.scope(roles, path, func(r *Role) []string { return r.Read })
}

// MayWrite returns what roles may write at a path.
func (a *Access) MayWrite(roles []string, path string) Scope {
	return a.scope(roles, path, func(r *Role) []string { return r.Write })
}

// scope returns what the roles together may access at a v2 path. patternsOf selects either the read or the write
// patterns of a role.
func (a *Access) scope(roles []string, path string, patternsOf func(*Role) []string) (granted Scope) {
	for _, name := range roles {
		if name == RootName {
			return Scope{Self: true, Below: true}
		}
		role := a.Role(name)
		if role == nil {
			continue
		}
		for _, pattern := range patternsOf(role) {
			prefix, wildcard := strings.CutSuffix(pattern, "*")
			if wildcard && strings.HasPrefix(path, prefix) {
				return Scope{Self: true, Below: true}
			}
			if pattern == path {
				granted.Self = true
			}
			// "/app/*" covers everything in /app, but not /app itself.
			if wildcard && path != "/" && prefix == path+"/" {
				granted.Below = true
			}
		}
	}
	return granted
}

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
		if r == nil {
			continue
		}
		for _, permission := range r.Ranges {
			if permission.Read {
				read = append(read, permission.Span)
			}
			if permission.Write {
				write = append(write, permission.Span)
			}
		}
	}
	return V3Scope{Read: mvcc.Union(read...), Write: mvcc.Union(write...)}
}

// Allows reports whether the scope covers an operation. As in etcd, a comparison is a read, and a transaction needs the
// permissions for both branches. The keys of leases are checked when a command is applied; see kernel.V3Header.
func (s V3Scope) Allows(op mvcc.Op) bool {
	_, denied := s.FirstDenied(op)
	return !denied
}

// FirstDenied returns the first span of an operation that the scope does not cover, if there is one.
func (s V3Scope) FirstDenied(op mvcc.Op) (first mvcc.Span, denied bool) {
	require := func(set mvcc.SpanSet, span mvcc.Span) {
		if !denied && !set.Covers(span) {
			first = span
			denied = true
		}
	}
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
	return first, denied
}
