package etcdv3

import (
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Scope reports whether a user may read, or write, all keys of a span. For the zero Span, it reports whether the user
// may use the API at all.
type Scope func(s Span, write bool) bool

// everything is covered only by the scope of the root role.
var everything = Span{Key: "\x00", End: "\xff"}

// allows reports whether the scope covers a request, including both branches of a transaction and the versions that it
// returns.
func (may Scope) allows(r Request) bool {
	writes := r.Kind == Put || r.Kind == Delete
	return may(r.Span, writes) && (!r.PrevKV || may(r.Span, false)) && (r.Kind != Compact || may(everything, true)) &&
		!slices.ContainsFunc(r.If, func(c Compare) bool { return !may(c.Span, false) }) &&
		!slices.ContainsFunc(slices.Concat(r.Then, r.Else), func(inner Request) bool { return !may.allows(inner) })
}

// checkPermissions checks that the permissions in effect allow every response and every event, and justify every denial. A
// token may be rejected at any time, because the model does not know when it expires.
func (c *checker) checkPermissions() Result {
	res := Result{Checker: permissionsChecker}
	for i := 0; i < len(c.Ops) && c.Scopes != nil; i++ {
		o := c.Ops[i]
		res.Checked++
		r := c.withImplied(o)
		switch {
		case o.Outcome == ok && o.Request.Kind != Stream && o.Request.Kind != CatchUp:
			if !slices.ContainsFunc(c.Scopes(o, r.Serializable, o.Call, o.Return),
				func(may Scope) bool { return may.allows(r) }) {
				res.add(o.Return, "%s as %q succeeded, but the permissions in effect do not allow %s", o, o.User, text(r))
			}
		case o.failedWith(denials...) && !o.failedWith(rpctypes.ErrInvalidAuthToken):
			if !slices.ContainsFunc(c.Scopes(o, true, o.Call, o.Return), func(may Scope) bool { return !may.allows(r) }) {
				res.add(o.Return, "%s as %q failed with %q, although all permissions in effect allow it",
					o, o.User, o.Error)
			}
		}
		for _, m := range o.Messages {
			if len(m.Events) == 0 || m.ID < 1 || m.ID > int64(len(o.Watches)) {
				continue
			}
			from := c.notBefore(m.Events[len(m.Events)-1].Mod)
			local := false
			span := o.Watches[m.ID-1].Span
			if from < o.Call {
				from, local = o.Call, true
			}
			if !slices.ContainsFunc(c.Scopes(o, local, from, m.At), func(may Scope) bool { return may(span, false) }) {
				res.add(m.At, "%s as %q delivered %.300s, but has not been allowed to read %s since %s",
					o, o.User, text(m.Events), text(span), sec(from))
			}
		}
	}
	return res
}

// withImplied returns the request of o, with the accesses added that its watches and its lease imply. The keys that a
// lease had when a request failed are unknown, so they are assumed to be all keys.
func (c *checker) withImplied(o *Op) Request {
	r := o.Request
	kind := Put
	at := c.at(o.executedAt())
	r.Else = slices.Concat(r.Else, convert(o.Watches, func(w Watch) Request { return Request{Kind: Range, Span: w.Span} }))
	if r.Kind == TimeToLive {
		kind = Range
	} else if r.Kind == Revoke && at != nil && at.previous != nil && at.endedLease() == r.Lease {
		at = at.previous
	}
	switch id := r.usedLease(); {
	case id == 0 || r.Kind == Grant:
	case o.Outcome != ok:
		r.Else = append(r.Else, Request{Kind: kind, Span: everything})
	case at != nil:
		r.Else = append(r.Else, convert(at.attached(id), func(kv KV) Request {
			return Request{Kind: kind, Span: Span{Key: kv.Key}}
		})...)
	}
	return r
}

// notBefore returns a time at which a revision did not exist yet.
func (c *checker) notBefore(revision int64) int64 {
	for _, o := range slices.Backward(c.Ops) {
		if o.linearizable() && o.executedAt() < revision {
			return o.Call
		}
	}
	return 0
}
