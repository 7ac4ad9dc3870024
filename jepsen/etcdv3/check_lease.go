package etcdv3

import (
	"fmt"
	"math"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// expiryTolerance is the tolerance for late expiry. It covers a tick and the commit latency.
const expiryTolerance = int64(time.Second)

// lease collects the evidence about one lease. A restore can revive or remove a lease, so later evidence is ignored.
type lease struct {
	grant *Op
	// until is the earliest time at which the next restore may have happened.
	until int64
	// renewals holds the grant and the keepalives that may have taken effect.
	renewals []*Op
	// revoked is the time of the first revocation that may have taken effect.
	revoked int64
	// alive holds the operations that found the lease or its keys.
	alive []*Op
	// ended is the first time at which the lease is known to have ended, and proof describes the evidence.
	ended int64
	proof string
}

// beforeRestore reports whether a response certainly precedes the next restore. revision is 0 if it has none.
func (l *lease) beforeRestore(at, revision int64) bool {
	return at < l.until || revision != 0 && !restoredBetween(l.grant.Revision, revision)
}

func (l *lease) end(at, revision int64, proof string) {
	if at < l.ended && l.beforeRestore(at, revision) {
		l.ended = at
		l.proof = proof
	}
}

// leasesIn returns the leases that an acknowledged request on the current keys proves to exist.
func leasesIn(r *Request, resp *Response) (ids []int64) {
	if r.Revision == 0 {
		ids = convert(resp.KVs, func(kv KV) int64 { return kv.Lease })
	}
	branch := r.branch(resp.Succeeded)
	for i := range min(len(branch), len(resp.Responses)) {
		ids = append(ids, leasesIn(&branch[i], &resp.Responses[i])...)
	}
	return append(ids, r.Lease)
}

// usedLease returns the lease of a request, or 0. The workloads attach all keys of a transaction to the same lease.
func (r *Request) usedLease() int64 {
	if len(r.Then) > 0 {
		return r.Then[0].Lease
	}
	return r.Lease
}

// collectLeases fills c.leases, and checks grants and the keys of leases.
func (c *checker) collectLeases(res *Result) {
	for _, o := range c.Ops {
		r := &o.Request
		resp := &o.Response
		if r.Kind == Grant && o.Outcome == ok {
			if c.leaseByID[resp.Lease] != nil || resp.Lease == 0 || r.Lease != 0 && r.Lease != resp.Lease ||
				resp.TTL != r.TTL {
				res.add(o.Return, "%s returned %s; expected a new ID and the requested TTL", o, text(resp))
			}
			l := &lease{grant: o, renewals: []*Op{o}, until: math.MaxInt64, revoked: math.MaxInt64, ended: math.MaxInt64}
			if i := slices.IndexFunc(c.jumps, func(j jump) bool { return j.lowest > o.Revision }); i >= 0 {
				l.until = c.jumps[i].notBefore
			}
			c.leases = append(c.leases, l)
			c.leaseByID[resp.Lease] = l
			continue
		}
		id := r.usedLease()
		if l := c.leaseByID[id]; l != nil {
			if r.Kind == Revoke && o.Outcome != failed {
				l.revoked = min(l.revoked, o.Call)
			}
			if resp.Gone || o.failedWith(rpctypes.ErrLeaseNotFound) || r.Kind == Revoke && o.Outcome == ok {
				l.end(o.Return, o.Revision, o.String())
			} else if r.Kind == KeepAlive && o.Outcome != failed {
				l.renewals = append(l.renewals, o)
			}
		}
		if !o.linearizable() {
			continue
		}
		for _, id := range leasesIn(r, resp) {
			if l := c.leaseByID[id]; l != nil && !resp.Gone && l.beforeRestore(o.Return, o.Revision) {
				l.alive = append(l.alive, o)
			}
		}
		if rev := c.at(o.Revision); rev != nil && (r.Kind == TimeToLive || r.Kind == Revoke || resp.Gone) {
			want := convert(rev.attached(id), func(kv KV) KV { return KV{Key: kv.Key} })
			if !slices.Equal(slices.SortedFunc(slices.Values(resp.KVs), byKey), want) {
				res.add(o.Return, "%s returned %s, but at revision %d the lease has the keys %s",
					o, text(resp), o.Revision, text(want))
			}
		}
	}
	for _, rev := range c.revisions {
		if !c.unacknowledged(rev) {
			continue
		}
		if l := c.leaseByID[rev.endedLease()]; l != nil && c.possibleWriters(rev) == nil {
			l.end(c.seen.first(rev.number), rev.number, fmt.Sprintf("revision %d, which deleted its keys", rev.number))
		}
	}
}

// earliestEnd returns the earliest time at which a lease may expire or be revoked, if it ends at the given revision.
func (c *checker) earliestEnd(id, revision int64) (at int64) {
	l := c.leaseByID[id]
	if l == nil || restoredBetween(l.grant.Revision, revision) {
		return 0
	}
	for _, o := range l.renewals {
		if o.Outcome == ok && !restoredBetween(l.grant.Revision, o.Revision) {
			at = max(at, o.Call+int64(float64(l.grant.Response.TTL)*1e9/(1+c.Rho)))
		}
	}
	return min(at, l.revoked)
}

// checkLeases checks that a lease lasts for its TTL after each confirmed renewal, ends soon afterward, and stays gone.
// checkTxns verifies that its keys are deleted in one revision.
func (c *checker) checkLeases() Result {
	res := Result{Checker: leaseChecker}
	c.collectLeases(&res)
	for _, l := range c.leases {
		res.Checked++
		id, ttl := l.grant.Response.Lease, l.grant.Response.TTL
		if earliest := c.earliestEnd(id, l.grant.Revision); l.ended < earliest {
			res.add(l.ended,
				"lease %d with a TTL of %d s had ended by %s, as shown by %s; expected it to last until %s",
				id, ttl, sec(l.ended), l.proof, sec(earliest))
			continue
		}
		for _, o := range l.alive {
			if o.Call > l.ended {
				res.add(o.Return, "%s found lease %d or its keys, but it had ended by %s, as shown by %s",
					o, id, sec(l.ended), l.proof)
				break
			}
			renewed := l.renewedBy(o)
			left := int64(0)
			if o.Request.Kind == TimeToLive {
				left = max(0, o.Response.TTL-1) * 1e9 // the TTL is rounded
			}
			if passed := c.clusterTime(renewed, o); passed+left > ttl*1e9+expiryTolerance+c.CommitLatency {
				res.add(o.Return,
					"%s found lease %d with at least %s left, but its TTL is %d s, and the cluster had a leader for %s since the last renewal at %s",
					o, id, sec(left), ttl, sec(passed), sec(renewed))
				break
			}
		}
	}
	return res
}

// renewedBy returns the latest time at which a renewal that o may have observed took effect.
func (l *lease) renewedBy(o *Op) (at int64) {
	for _, renewal := range l.renewals {
		switch {
		case renewal == o || renewal.Call > o.Return:
		case renewal.Outcome == unknown:
			return math.MaxInt64
		default:
			at = max(at, renewal.Return)
		}
	}
	return at
}

// clusterTime returns a lower bound for the cluster time that was committed between the time since and the start of o.
// Cluster time advances between two writes of the same term. During the quiet period reads also count, because a leader
// that can confirm a read can then also commit.
func (c *checker) clusterTime(since int64, o *Op) (passed int64) {
	var term uint64
	var reached int64 // time up to which the current term has been counted
	for _, k := range c.calledAfter(since) {
		if k.Call > o.Call {
			break
		}
		committed := createdRevision(&k.Request, &k.Response) && k.Return < o.Call || k.Call > c.QuietAt+expiryTolerance
		if !k.linearizable() || !committed || k.Term < term {
			continue
		}
		if k.Term > term {
			term, reached = k.Term, k.Return
		} else if k.Call > reached {
			passed = passed + k.Call - reached
			reached = k.Call
		}
	}
	for _, s := range c.Stalls {
		if s.From < o.Call && s.To > since {
			passed -= s.To - s.From
		}
	}
	return max(0, int64(float64(passed)*(1-c.Rho)))
}
