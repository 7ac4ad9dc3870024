package access

import "holdfast/kernel/mvcc"

// Scope is what a set of roles may access at a path. The pattern "/app" grants Self on /app, "/app/*" grants Below, and
// "/app*" grants both.
type Scope struct {
	// Self covers the key or directory at the path, and nothing in that directory.
	Self bool
	// Below covers every descendant of the path.
	Below bool
}

// MayRead returns what roles may read at a path.
func (a *Access) MayRead(roles []string, path string) Scope { return a.Readable(roles).At(path) }

// Readable returns the v2 paths that roles may read. It is faster than [Access.MayRead] for many paths.
func (a *Access) Readable(roles []string) Paths {
	g := a.grantsOf(roles)
	return Paths{exact: g.set(readPaths), prefixes: g.set(readPrefixes)}
}

// MayWrite returns what roles may write at a path.
func (a *Access) MayWrite(roles []string, path string) Scope {
	g := a.grantsOf(roles)
	return Paths{exact: g.set(writePaths), prefixes: g.set(writePrefixes)}.At(path)
}

// Paths holds the v2 paths that patterns without and with a wildcard match.
type Paths struct{ exact, prefixes mvcc.SpanSet }

// At returns what the patterns grant at a path.
func (p Paths) At(path string) Scope {
	if p.prefixes.Contains(path) {
		return Scope{Self: true, Below: true}
	}
	// "/app/*" covers everything in /app, but not /app itself.
	return Scope{Self: p.exact.Contains(path), Below: path != "/" && p.prefixes.Contains(path+"/")}
}

// RangePermission grants access to v3 keys. Span selects at least one key, and at least one of Read and Write is set.
type RangePermission struct {
	mvcc.Span
	Read, Write bool
}

// V3Scope is the set of v3 keys that some roles may read and write. The zero value allows nothing.
type V3Scope struct {
	Read, Write mvcc.SpanSet
	// Root is set if one of the roles is the root role.
	Root bool
}

// FullV3Scope is the scope of the root role.
var FullV3Scope = V3Scope{Read: everything, Write: everything, Root: true}

// V3Scope returns the union of the roles' permissions for v3 keys.
func (a *Access) V3Scope(roles []string) V3Scope {
	g := a.grantsOf(roles)
	if len(g) == 1 && g[0] == &rootGrants {
		return FullV3Scope
	}
	return V3Scope{Read: g.set(readKeys), Write: g.set(writeKeys)}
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
