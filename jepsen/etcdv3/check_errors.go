package etcdv3

import (
	"slices"
	"time"

	"holdfast/jepsen/anomaly"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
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

// A method is considered to hang after minHangs timeouts, each at least hangMargin after a later write had succeeded.
const (
	minHangs   = 3
	hangMargin = int64(500 * time.Millisecond)
)

// checkMethodsRespond reports the methods that never succeed, and time out on members that are available. The other
// checkers accept any number of timeouts.
func (c *checker) checkMethodsRespond(res *Result) {
	// A serializable read is no evidence for a linearizable one, so they count as different methods.
	type method struct {
		kind  Kind
		local bool
	}
	methodOf := func(o *Op) method { return method{kind: o.Request.Kind, local: o.Request.readsLocally()} }
	succeeded := map[method]bool{}
	for _, o := range c.Ops {
		succeeded[methodOf(o)] = succeeded[methodOf(o)] || o.Outcome == ok
	}
	hangs := map[method]int{}
	for _, o := range c.Ops {
		kind := o.Request.Kind
		timedOut := o.Code == codes.DeadlineExceeded || o.failedWith(timeouts...)
		if succeeded[methodOf(o)] || !timedOut || o.Proxied || kind.is(Watch, Lock, Campaign, Observe) {
			continue
		}
		if !c.wasOvertaken(o) || c.waitedForAccessChanges(o) {
			continue
		}
		hangs[methodOf(o)]++
		if hangs[methodOf(o)] == minHangs {
			res.add(anomaly.Unavailability, o.Return,
				"%s timed out while its member served other requests, and this method never succeeded",
				o)
		}
	}
}

// wasOvertaken reports whether later requests show that o's member could have served it. That takes a write, and also a
// linearizable read if o begins with one. Reads are confirmed over another connection, which packet loss can stall alone.
// That is no excuse if no such read has ever succeeded.
func (c *checker) wasOvertaken(o *Op) bool {
	isConfirmedRead := func(o *Op) bool { return o.Reads() && o.linearizable() }
	var wrote, read bool
	for _, later := range c.Ops {
		if later.Outcome == ok && later.Member == o.Member && later.Call > o.Call &&
			later.Return < o.Return-hangMargin-c.CommitLatency {
			wrote = wrote || !later.Reads()
			read = read || isConfirmedRead(later)
		}
	}
	needsRead := o.Reads() && !o.Request.readsLocally() || o.Request.Kind.ChangesAccess()
	mayHaveStalled := needsRead && !read && slices.ContainsFunc(c.Ops, isConfirmedRead)
	return wrote && !mayHaveStalled
}

// waitedForAccessChanges reports whether o changes users or roles, and another such change was applied during the call.
// These changes are serialized, so each one can take much longer than a write.
func (c *checker) waitedForAccessChanges(o *Op) bool {
	if !o.Request.Kind.ChangesAccess() || c.Access == nil {
		return false
	}
	changes := len(c.Access(o, Committed, Interval{From: o.Call, To: o.Return})) - 1
	return changes > 1 // one of them may be o itself
}
