package etcdv3

import (
	"slices"

	"holdfast/jepsen/anomaly"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// checkErrors checks that invalid requests fail, and that the request or the state of the store justifies every
// rejection. checkLeases and checkPermissions verify the errors that depend on leases, users and roles.
func (c *checker) checkErrors() Result {
	res := Result{Checker: errorChecker}
	for _, o := range c.Ops {
		res.Checked++
		switch errs := o.Request.defects(); {
		case o.failedWith(errPanic):
			res.add(anomaly.Panic, o.Return, "%s caused a panic", o)
		case o.Outcome == ok && errs != nil:
			res.add(anomaly.InvalidResponse, o.Return, "%s succeeded, although it is invalid; expected the error %q",
				o, errs[0])
		case o.rejectedByState() && !c.justifies(o):
			res.add(anomaly.SpuriousError, o.Return, "%s failed with the unjustified error %q", o, o.Error)
		}
	}
	return res
}

// justifies reports whether the state of the store or the member can explain the error of an operation.
func (c *checker) justifies(o *Op) bool {
	r := &o.Request
	switch {
	case o.failedWith(rpctypes.ErrTooManyOps):
		return c.mayBeTooWide(o) || r.ranges() > minRangeLimit
	case r.Kind == Grant:
		return o.failedWith(rpctypes.ErrNoSpace) || r.Lease != 0 && o.failedWith(rpctypes.ErrLeaseExist)
	case r.defects() != nil:
		return false
	case r.Kind.service() == "Auth":
		return true
	case r.Kind == Revoke:
		return o.failedWith(rpctypes.ErrLeaseNotFound)
	case r.Kind == Snapshot: // the simulator's members cannot write etcd's format
		return o.failedWith(errUnimplemented)
	case r.Kind.is(Lock, Campaign):
		return o.failedWith(rpctypes.ErrNoSpace, rpctypes.ErrLeaseNotFound) ||
			o.failedWith(errSessionExpired, errNotElected) && c.mayHaveHeld(o, r.losesCandidateAt)
	case r.Kind == Leader:
		return o.failedWith(errNoCandidate) &&
			c.mayHaveHeld(o, func(rev *revision) bool { return rev.leader(r.Election) == KV{} })
	}
	return c.justifiesKVError(o, r.asKV())
}

// justifiesKVError is the part of justifies for an operation that is equivalent to the request r on keys.
func (c *checker) justifiesKVError(o *Op, r *Request) bool {
	// mayCause reports whether one part of r can cause the error, if it is executed.
	mayCause := func(part *Request) bool {
		switch {
		case o.failedWith(rpctypes.ErrCompacted):
			return (part.Revision > 0 || part.Kind == Compact) && c.mayBeCompacted(part.oldestNeeded(), o.Return)
		case o.failedWith(rpctypes.ErrFutureRev):
			return part.Revision > 1 && (r.readsLocally() || part.Revision > c.seen.before(o.Call).revision)
		}
		return part.Kind == Put && (o.failedWith(rpctypes.ErrNoSpace) ||
			o.failedWith(rpctypes.ErrLeaseNotFound) && part.Lease != 0 ||
			o.failedWith(rpctypes.ErrKeyNotFound) && part.needsKey() ||
			o.failedWith(errNotElected) && o.Request.Kind == Proclaim)
	}
	return r.has(mayCause) && c.mayHaveHeld(o, func(rev *revision) bool {
		x := rev.execute(r)
		switch {
		case o.failedWith(rpctypes.ErrNoSpace):
			return x.growth > 0
		case o.failedWith(rpctypes.ErrKeyNotFound):
			return x.missesKey
		case o.failedWith(errNotElected):
			return !x.response.Succeeded
		}
		return slices.ContainsFunc(executed(r, &x.response), func(e exchange) bool { return mayCause(e.Request) })
	})
}

// minRangeLimit is the lowest limit on [Request.ranges] that a member can have: three times the default of --max-txn-ops.
const minRangeLimit = 384

// ranges returns the number of ranges and of reads at old revisions in a request, including nested transactions.
func (r *Request) ranges() (count int) {
	for _, part := range r.all() {
		if part.End != "" || part.Revision > 0 {
			count++
		}
		for _, comparison := range part.If {
			if comparison.End != "" {
				count++
			}
		}
	}
	return count
}

// mayBeTooWide reports whether a request may exceed its member's limit on the operations of a transaction. The limit is
// unknown, but the member must not have accepted an equally wide transaction.
func (c *checker) mayBeTooWide(o *Op) bool {
	if o.Request.Kind != Txn {
		return o.Request.Kind.is(Lock, Campaign) // they use transactions
	}
	width := o.Request.width()
	return o.Proxied || !slices.ContainsFunc(c.Ops, func(other *Op) bool {
		return other.Outcome == ok && other.Member == o.Member && other.Request.width() >= width
	})
}
