package etcdv3

import (
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/access"
)

// AccessSource specifies from where a member takes the users and roles for a request.
type AccessSource int

const (
	// Committed stands for the current users and roles of the cluster.
	Committed AccessSource = iota
	// Applied stands for the member's own, which may be stale.
	Applied
	// Logged is like Applied, but a restarted member also uses the uncommitted entries of its log.
	Logged
)

// accessSource returns the source that decided the result of an operation.
func (o *Op) accessSource() AccessSource {
	switch r := &o.Request; {
	case r.Kind == Login, r.Kind.ChangesAccess() && (o.Outcome == ok || o.rejectedByState()):
		return Committed
	case r.Kind.area() == adminArea, r.Kind == Compact && o.Outcome != ok:
		return Logged
	case r.readsLocally() || o.Outcome != ok:
		return Applied
	}
	return Committed
}

// caller is a client under one version of the users and roles.
type caller struct {
	*access.State
	name          string
	roles         []string
	authenticated bool
}

func newCaller(state *access.State, user string) caller {
	c := caller{State: state}
	c.name, _ = access.SplitUser(user)
	c.roles, c.authenticated = state.RolesOf(user, 0)
	return c
}

// describe returns a sentence about the caller's permissions.
func (c caller) describe() string {
	switch {
	case !c.Enabled:
		return "authentication is disabled"
	case !c.authenticated:
		return "the client has no valid credentials"
	case c.unrestricted():
		return fmt.Sprintf("%q has the root role", c.name)
	}
	var readable, writable []Span
	for _, role := range c.Roles {
		if !slices.Contains(c.roles, role.Name) {
			continue
		}
		for _, p := range role.Ranges {
			span := Span{Key: p.Key, End: p.End}
			if p.Read {
				readable = append(readable, span)
			}
			if p.Write {
				writable = append(writable, span)
			}
		}
	}
	return fmt.Sprintf("%q has the roles %q; readable keys: %s; writable keys: %s", c.name, c.roles, text(readable), text(writable))
}

func (c caller) unrestricted() bool { return !c.Enabled || slices.Contains(c.roles, root) }

func (c caller) may(s Span, write bool) bool {
	return c.unrestricted() || c.authenticated && c.Covers(c.roles, s.Key, s.End, write)
}

func (c caller) mayRead(s Span) bool  { return c.may(s, false) }
func (c caller) mayWrite(s Span) bool { return c.may(s, true) }

// mayCall reports whether the caller may send a request, apart from the keys of its leases.
func (c caller) mayCall(r *Request) bool {
	switch need := methods[r.Kind].need; {
	case need == public || c.unrestricted():
		return true
	case need == rootOnly || !c.authenticated:
		return false
	}
	switch r.Kind {
	case Alarm:
		return r.Action == int32(pb.AlarmRequest_GET)
	case UserGet:
		return r.User == c.name
	case RoleGet:
		return slices.Contains(c.roles, r.Role)
	case Lock, Campaign: // no permission begins or ends among the candidates
		return c.mayRead(directory(r.Election)) && c.mayWrite(directory(r.Election))
	}
	return !r.asKV().has(func(part *Request) bool {
		reads := part.Kind.is(Range, RangeStream) || part.PrevKV
		return reads && !c.mayRead(part.Span) || part.Kind.is(Put, Delete) && !c.mayWrite(part.Span) ||
			slices.ContainsFunc(part.If, func(test Compare) bool { return !c.mayRead(test.Span) })
	})
}

// usesLeasedKeys reports whether a request needs permissions for the keys of leases.
func (r *Request) usesLeasedKeys() bool {
	return r.Kind == Leases || r.leases() != nil && (r.Kind != TimeToLive || r.ListKeys)
}

// mayUseLeases reports whether the caller may access the keys that the leases of a request have in a store.
func (c caller) mayUseLeases(r *Request, s store) bool {
	ids := r.leases()
	return !slices.ContainsFunc(s, func(kv KV) bool {
		used := slices.Contains(ids, kv.Lease) || r.Kind == Leases && kv.Lease != 0
		return used && !c.may(Span{Key: kv.Key}, methods[r.Kind].writes)
	})
}

// checkPermissions checks that the permissions in effect allow every response and every event, and justify every denial. A
// token may be rejected at any time, because the model does not know when it expires. It also checks the responses of the
// Auth service.
func (c *checker) checkPermissions() Result {
	res := Result{Checker: permissionsChecker}
	if c.Access == nil {
		return res
	}
	for _, o := range c.Ops {
		res.Checked++
		if o.Request.Kind == Watch {
			c.checkWatchPermissions(&res, o)
		} else if kind, problem := c.checkPermission(o); problem != "" {
			res.add(kind, o.Return, "%s as %q %s, but %s",
				o, o.User, o.result(), problem).Cite(c.permissionsOf(o))
		}
	}
	return res
}

// permissionsOf describes the latest permissions that may have applied to an operation.
func (c *checker) permissionsOf(o *Op) anomaly.Evidence {
	states := c.Access(o, o.accessSource(), o.interval())
	if len(states) == 0 {
		return anomaly.Evidence{}
	}
	return anomaly.Event(o.Member, o.Return, "Under the latest permissions that may have applied, %s",
		newCaller(states[len(states)-1], o.User).describe())
}

// anyCaller reports whether a condition may have held for the client of o in a period.
func (c *checker) anyCaller(o *Op, source AccessSource, period Interval, condition func(caller) bool) bool {
	states := c.Access(o, source, period)
	return states == nil ||
		slices.ContainsFunc(states, func(s *access.State) bool { return condition(newCaller(s, o.User)) })
}

// checkPermission describes how the result of an operation contradicts the users and roles, or returns "".
func (c *checker) checkPermission(o *Op) (anomaly.Kind, string) {
	r := &o.Request
	possible := func(condition func(caller) bool) bool {
		return c.anyCaller(o, o.accessSource(), o.interval(), condition)
	}
	switch {
	case o.failedWith(rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty) && !o.failedWith(r.defects()...):
		if !possible(func(who caller) bool { return c.mayDeny(o, who) }) {
			return anomaly.SpuriousDenial, "all permissions in effect allow it"
		}
	case !o.passedAuthorization():
	case !possible(func(who caller) bool { return who.mayCall(r) && who.mayUseLeases(r, c.leasedKeys(o)) }):
		return anomaly.UnauthorizedAccess, "the permissions in effect do not allow it"
	case r.Kind.service() == "Auth" && r.defects() == nil && !o.failedWith(rpctypes.ErrNoSpace):
		if !possible(func(who caller) bool { return o.matchesAccess(who.State) }) {
			return anomaly.InconsistentRead, "that does not match the users and roles"
		}
	}
	return "", ""
}

// passedAuthorization reports whether the result of an operation is reserved for callers that have permission.
func (o *Op) passedAuthorization() bool {
	switch r := &o.Request; {
	case o.Outcome == ok || o.failedWith(rpctypes.ErrAuthFailed):
		return true
	case r.Kind.area() == adminArea: // these services authorize a request before they validate it
		return o.rejected() && !o.failedWith(memberErrors...) && !o.failedWith(denials...)
	case r.Kind.is(Lock, Campaign): // they may fail while they grant a lease
		return false
	}
	return o.rejectedByState() && !o.failedWith(rpctypes.ErrTooManyOps)
}

// mayDeny reports whether a member may deny the operation to a caller.
func (c *checker) mayDeny(o *Op, who caller) bool {
	r := &o.Request
	if !who.mayCall(r) {
		return true
	}
	return !who.unrestricted() && r.usesLeasedKeys() &&
		c.mayHaveHeld(o, func(rev *revision) bool { return !who.mayUseLeases(r, rev.store) })
}

// leasedKeys returns the store in which the leases of an acknowledged operation were authorized, or nil if it is unknown
// or irrelevant.
func (c *checker) leasedKeys(o *Op) store {
	r := &o.Request
	rev := c.at(o.executedAt())
	if rev == nil || !r.usesLeasedKeys() || r.Kind.is(Lock, Campaign) {
		return nil
	}
	// The revocation caused the deletion, unless another request did or the ID was granted again in between.
	if r.Kind == Revoke && c.unacknowledged(rev) && rev.endedLease() == r.Lease && !c.mayBeRequested(rev) &&
		len(c.lease(r.Lease).grants) == 1 {
		return rev.previous.store
	}
	return rev.store
}

// checkWatchPermissions checks the creation, the events and the denial of each watch of a stream.
func (c *checker) checkWatchPermissions(res *Result, o *Op) {
	s := newWatchStream(o)
	for _, m := range o.Messages {
		recipients, problem := s.route(&m)
		if problem != "" {
			return // checkWatches reports it
		}
		denied := isError(m.Reason, rpctypes.ErrPermissionDenied, rpctypes.ErrUserEmpty)
		allowed := m.Events != nil || m.Created && !m.Canceled
		if !denied && !allowed {
			continue
		}
		source := Applied
		period := Interval{From: o.Call, To: m.At}
		if m.Events != nil {
			if written := c.notBefore(m.Events[len(m.Events)-1].Mod); written >= o.Call {
				source = Committed
				period.From = written
			}
		}
		span := recipients[0].watched()
		switch {
		case c.anyCaller(o, source, period, func(who caller) bool { return who.mayRead(span) == allowed }):
		case allowed:
			res.add(anomaly.UnauthorizedAccess, m.At,
				"%s as %q received %.300s, but has not been allowed to read %s since %s",
				o, o.User, text(m), text(span), sec(period.From))
		default:
			res.add(anomaly.SpuriousDenial, m.At, "%s as %q was denied %s, but all permissions in effect allow it",
				o, o.User, text(span))
		}
	}
}
