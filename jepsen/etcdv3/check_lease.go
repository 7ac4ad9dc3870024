package etcdv3

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/access"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// clockTolerance is the error that is allowed when cluster time is inferred from the clients' writes.
const clockTolerance = int64(time.Second)

// TTLs in seconds.
const (
	// candidateTTL is the TTL of the lease that a member grants to a candidate without one.
	candidateTTL = 60
	// longTTL is the longest TTL with which a lease without keys outlives the user that granted it.
	longTTL = 3600
	// foreverTTL outlasts every run.
	foreverTTL = 10_000_000
)

// nanoseconds converts a TTL without overflowing.
func nanoseconds(ttl int64) int64 { return min(ttl, foreverTTL) * int64(time.Second) }

// moment is an instant at which something happened to a lease, or was observed. It lies within the interval.
type moment struct {
	Interval
	revision int64 // the revision at that instant, or 0 if it is unknown
	ttl      int64 // the lease's granted TTL, or 0 if it is unknown
	op       *Op   // nil for a restore, and for the deletion of the lease's keys
}

func momentOf(o *Op, ttl int64) moment {
	m := moment{Interval: o.interval(), revision: o.Revision, ttl: ttl, op: o}
	if o.Outcome == unknown {
		m.To = never
	}
	if o.Request.readsLocally() {
		m.From = 0
	}
	return m
}

// deletionOfKeys returns the moment at which a revision deleted the keys of a lease.
func (c *checker) deletionOfKeys(rev *revision) moment {
	return moment{Interval: Interval{From: c.notBefore(rev.number), To: c.seen.first(rev.number)}, revision: rev.number}
}

// precedes reports whether m is certainly earlier than other.
func (m moment) precedes(other moment) bool {
	return m.To < other.From || m.revision != 0 && m.revision < other.revision
}

func (m moment) String() string {
	if m.op == nil {
		return fmt.Sprintf("revision %d, which deleted its keys", m.revision)
	}
	return m.op.String()
}

// Evidence implements [anomaly.Witness].
func (m moment) Evidence() anomaly.Evidence {
	if m.op == nil {
		return anomaly.Event("", m.To, "Revision %d has deleted the keys of the lease", m.revision)
	}
	return m.op.Evidence()
}

// lease collects the evidence about one lease ID, which may be granted several times.
type lease struct {
	id int64
	// These lists hold the changes that may have taken effect. A restore counts as a grant and as a revocation.
	grants, keepAlives, revocations []moment
	// present and absent hold the observations of the lease.
	present, absent []moment
}

func (c *checker) lease(id int64) *lease {
	if c.leases[id] == nil {
		c.leases[id] = &lease{id: id}
	}
	return c.leases[id]
}

// splitRenewals returns an operation for each renewal if o is a successful KeepAlive stream, and o itself otherwise.
func splitRenewals(o *Op) (list []*Op) {
	if o.Request.Kind != KeepAlive || o.Request.Stream == nil || len(o.Request.Stream) != len(o.Response.Responses) {
		return []*Op{o}
	}
	for i, r := range o.Request.Stream {
		single := *o
		single.Request = r
		single.Response = o.Response.Responses[i]
		single.Header = single.Response.Header
		list = append(list, &single)
	}
	return list
}

// checkLeases checks that a lease lasts for its TTL after each confirmed renewal, is not forgotten, and stays gone
// until it is granted again. checkTxns verifies that its keys are deleted in one revision.
func (c *checker) checkLeases() Result {
	res := Result{Checker: leaseChecker}
	for _, o := range c.Ops {
		c.collectLeaseChanges(o)
		c.collectLeaseObservations(o)
		if problem := c.checkLeaseResponse(o); problem != "" {
			res.add(anomaly.InvalidResponse, o.Return, "%s returned %s, but %s", o, text(o.Response), problem)
		}
	}
	for _, rev := range c.revisions {
		if c.unacknowledged(rev) && rev.endedLease() != 0 && !c.mayBeRequested(rev) {
			l := c.lease(rev.endedLease())
			l.absent = append(l.absent, c.deletionOfKeys(rev))
		}
	}
	lists := slices.DeleteFunc(slices.Clone(c.Ops), func(o *Op) bool { return o.Request.Kind != Leases || o.Outcome != ok })
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(c.leases)), func(id int64) bool { return id == 0 })
	for _, id := range ids {
		l := c.leases[id]
		for _, o := range lists {
			if !slices.Contains(o.Response.Leases, id) {
				l.absent = append(l.absent, momentOf(o, 0))
			}
		}
		c.addImplicitChanges(l)
		c.noteExpiration(l)
	}
	for _, id := range ids { // a lease's verdict depends on the evidence about the others; see expiredLease
		res.Checked++
		c.checkLifetime(&res, c.leases[id])
		c.checkAbandonment(&res, c.leases[id])
	}
	return res
}

// collectLeaseChanges records the effects that an operation may have had. Grants whose ID is unknown go to lease 0.
func (c *checker) collectLeaseChanges(o *Op) {
	switch r := &o.Request; {
	case o.Outcome == failed || o.leaseGone():
	case r.Kind == Grant:
		l := c.lease(cmp.Or(r.Lease, o.Response.Lease))
		l.grants = append(l.grants, momentOf(o, max(r.TTL, minTTL)))
	case r.Kind.is(Lock, Campaign) && r.Lease == 0:
		l := c.lease(0)
		l.grants = append(l.grants, moment{Interval: Interval{From: o.Call, To: never}, ttl: candidateTTL, op: o})
	case r.Kind == Revoke:
		l := c.lease(r.Lease)
		l.revocations = append(l.revocations, momentOf(o, 0))
	case r.Kind == KeepAlive:
		for _, id := range r.leases() {
			l := c.lease(id)
			l.keepAlives = append(l.keepAlives, momentOf(o, o.Response.TTL))
		}
	}
}

// collectLeaseObservations records the leases that an operation shows to exist or to be missing.
func (c *checker) collectLeaseObservations(o *Op) {
	r := &o.Request
	at := momentOf(o, o.Response.GrantedTTL)
	at.To = o.Return
	var present, absent []int64
	switch {
	case o.leaseGone(), o.failedWith(rpctypes.ErrLeaseNotFound) && len(r.leases()) == 1:
		absent = r.leases()
	case o.failedWith(rpctypes.ErrLeaseExist):
		present = []int64{r.Lease}
	case o.Outcome != ok:
	case r.Kind == Grant:
		absent = []int64{o.Response.Lease}
	case r.Kind == Revoke:
		present = r.leases()
		absent = present
	case r.Kind == KeepAlive:
		present = r.leases()
		at.ttl = o.Response.TTL
	default:
		present = leasesShownBy(o)
	}
	for _, l := range convert(present, c.lease) {
		l.present = append(l.present, at)
	}
	for _, l := range convert(absent, c.lease) {
		l.absent = append(l.absent, at)
	}
}

// leasesShownBy returns the leases that an acknowledged request has used or returned. They may include 0.
func leasesShownBy(o *Op) []int64 {
	ids := slices.Clone(o.Response.Leases)
	for _, e := range executed(&o.Request, &o.Response) {
		if e.Kind.is(Put, Proclaim, TimeToLive) {
			ids = append(ids, e.Lease)
		}
		if e.Revision <= 0 {
			ids = append(ids, convert(e.response.KVs, func(kv KV) int64 { return kv.Lease })...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// addImplicitChanges adds the changes that may affect a lease without specifying its ID.
func (c *checker) addImplicitChanges(l *lease) {
	originKnown := l.id < maxChosenLease || slices.ContainsFunc(l.grants, func(g moment) bool { return g.op.Request.Lease == 0 })
	if !originKnown {
		l.grants = append(l.grants, c.lease(0).grants...)
	}
	for _, r := range c.tableRestores {
		// A table restore grants only new IDs.
		if originKnown || len(r.sources) > 0 && r.sources[0].attached(l.id) != nil {
			continue
		}
		if !r.Acknowledged {
			r.To = never
		}
		l.grants = append(l.grants, moment{Interval: r.Interval})
	}
	for _, j := range c.jumps {
		restore := moment{Interval: Interval{From: j.notBefore, To: c.seen.first(j.lowest)}, revision: j.lowest - 1}
		l.grants = append(l.grants, restore)
		l.revocations = append(l.revocations, restore)
	}
}

// checkLeaseResponse checks the fields of a response of the Lease service. It describes the violation, or returns "".
func (c *checker) checkLeaseResponse(o *Op) string {
	r := &o.Request
	resp := &o.Response
	switch {
	case o.Outcome != ok || r.Kind.area() != leaseArea:
		return ""
	case r.Stream != nil:
		return "each renewal needs exactly one response"
	case r.Kind == Grant && r.Lease == 0 && (resp.Lease <= 0 || len(c.lease(resp.Lease).grants) > 1):
		return "a new ID must be positive and unused"
	case r.Kind == Grant && resp.TTL != max(r.TTL, minTTL):
		return "that is not the requested TTL"
	case r.Kind != Revoke && r.Lease != 0 && resp.Lease != r.Lease:
		return "that is not the requested ID"
	case r.Kind.is(Revoke, KeepAlive, TimeToLive) && r.Lease == 0 && !o.leaseGone():
		return "no lease has the ID 0"
	case r.Kind == TimeToLive && (resp.TTL > resp.GrantedTTL || resp.TTL < -1 || o.leaseGone() != (resp.TTL == -1)):
		return "the remaining TTL is out of range"
	case resp.Keys != nil && !r.ListKeys:
		return "the keys were not requested"
	}
	return c.checkLeaseKeys(o)
}

// checkLeaseKeys compares a response of the Lease service with the keys at its revision.
func (c *checker) checkLeaseKeys(o *Op) string {
	r := &o.Request
	rev := c.at(o.Revision)
	switch {
	case rev == nil:
	case r.Kind == Leases:
		orphans := rev.filter(func(kv KV) bool { return kv.Lease != 0 && !slices.Contains(o.Response.Leases, kv.Lease) })
		if orphans != nil {
			return "that omits the leases of the keys " + text(orphans)
		}
	case r.ListKeys || r.Kind.is(Grant, Revoke) || o.leaseGone():
		want := convert(rev.attached(r.Lease), func(kv KV) string { return kv.Key })
		if !slices.Equal(slices.Sorted(slices.Values(o.Response.Keys)), want) {
			return fmt.Sprintf("at revision %d the lease has the keys %q", o.Revision, want)
		}
	}
	return ""
}

// checkLifetime reports the first observation of a lease that its changes cannot explain.
func (c *checker) checkLifetime(res *Result, l *lease) {
	for _, absent := range l.absent {
		if earliest := c.earliestEnd(l, absent); absent.To < earliest {
			res.add(anomaly.PrematureExpiry, absent.To,
				"lease %d had ended by %s, as shown by %s; expected it to last until %s",
				l.id, sec(absent.To), absent, sec(earliest)).Cite(l.lastRenewal(absent))
			return
		}
	}
	for _, present := range l.present {
		if kind, problem := c.checkPresence(l, present); problem != "" {
			res.add(kind, present.To, "%s found lease %d or its keys, but %s", present, l.id, problem).Cite(l.lastRenewal(present))
			return
		}
	}
}

// checkAbandonment checks that a long lease that never had keys has ended with the user who granted it.
func (c *checker) checkAbandonment(res *Result, l *lease) {
	if c.Access == nil || len(l.grants) != 1 || l.grants[0].ttl <= longTTL {
		return
	}
	grant := l.grants[0].op
	mayAttach := func(o *Op) bool {
		return o.Request.Kind.area() != leaseArea && o.Outcome != failed && slices.Contains(o.Request.leases(), l.id)
	}
	if grant.Outcome != ok || c.anyCaller(grant, Committed, grant.interval(), caller.unrestricted) || slices.ContainsFunc(c.Ops, mayAttach) {
		return
	}
	owner, _ := access.SplitUser(grant.User)
	for _, o := range c.Ops {
		if o.Request.Kind != UserDelete || o.Request.User != owner || o.Outcome != ok || o.Call < grant.Return {
			continue
		}
		if i := slices.IndexFunc(l.present, func(m moment) bool { return o.Return < m.From }); i >= 0 {
			res.add(anomaly.PhantomLease, l.present[i].To, "%s found lease %d, but %s had deleted its owner", l.present[i], l.id, o).Cite(grant)
			return
		}
	}
}

// earliestEnd returns the time until which a lease must last, given the changes that can precede a moment.
func (c *checker) earliestEnd(l *lease, at moment) (earliest int64) {
	for _, renewal := range slices.Concat(l.grants, l.keepAlives) {
		// A long lease ends with its owner, unless it has keys. Keys can also belong to a later grant of the same ID.
		mayBeAbandoned := renewal.ttl > longTTL && (at.op != nil || len(l.grants) > 1) && l.mayHaveOwner()
		if renewal.op == nil || !renewal.precedes(at) || mayBeAbandoned {
			continue
		}
		end := renewal.From + int64(float64(nanoseconds(renewal.ttl))/(1+c.Rho))
		for _, s := range c.OverdueSyncs {
			end += max(min(s.To, at.To)-max(s.From, renewal.From), 0)
		}
		for _, revocation := range l.revocations {
			if !revocation.precedes(renewal) && !at.precedes(revocation) {
				end = min(end, revocation.From)
			}
		}
		earliest = max(earliest, end)
	}
	return earliest
}

// mayHaveOwner reports whether the lease may have been granted by a user other than root.
func (l *lease) mayHaveOwner() bool {
	return slices.ContainsFunc(l.grants, func(g moment) bool {
		return g.op == nil || g.op.User != "" && g.op.User != root
	})
}

// checkPresence checks that a lease can have existed at a moment. It describes the violation, or returns "".
func (c *checker) checkPresence(l *lease, at moment) (kind anomaly.Kind, problem string) {
	kind = anomaly.PhantomLease
	problem = "it had not been granted"
	for _, grant := range l.grants {
		if at.precedes(grant) {
			continue
		}
		i := slices.IndexFunc(l.absent, func(m moment) bool { return grant.precedes(m) && m.precedes(at) })
		switch {
		case i >= 0:
			kind = anomaly.PhantomLease
			problem = fmt.Sprintf("it had ended by %s, as shown by %s", sec(l.absent[i].To), l.absent[i])
		case grant.ttl != 0 && at.ttl != 0 && grant.ttl != at.ttl:
			kind = anomaly.WrongTTL
			problem = fmt.Sprintf("its TTL was %d s instead of %d s", at.ttl, grant.ttl)
		default:
			kind, problem = c.checkRemainingTime(l, grant, at)
		}
		if problem == "" {
			break
		}
	}
	return kind, problem
}

// checkRemainingTime checks that a lease from a grant was not overdue at a moment, and any remaining TTL that was reported.
func (c *checker) checkRemainingTime(l *lease, grant, at moment) (anomaly.Kind, string) {
	o := at.op
	ttl := cmp.Or(grant.ttl, at.ttl)
	if ttl == 0 || o.Request.readsLocally() {
		return "", ""
	}
	var left int64
	if o.Request.Kind == TimeToLive {
		left = nanoseconds(o.Response.TTL) // rounded down
		if earliest := c.earliestEnd(l, at); o.Return+left+int64(time.Second) < earliest {
			return anomaly.PrematureExpiry, fmt.Sprintf("it had only %d s left; expected it to last until %s", o.Response.TTL, sec(earliest))
		}
	}
	renewed := grant.To
	for _, keepAlive := range l.keepAlives {
		if keepAlive.op != o && !at.precedes(keepAlive) {
			renewed = max(renewed, keepAlive.To)
		}
	}
	allowed := nanoseconds(ttl) - left + clockTolerance
	if ttl >= foreverTTL || o.Call-renewed <= allowed {
		return "", ""
	}
	if left > 0 && c.clusterTime(renewed, o.Call) > allowed {
		return anomaly.WrongTTL, fmt.Sprintf("it had %s of its %d s left, and the cluster had a leader for %s since the last renewal at %s",
			sec(left), ttl, sec(c.clusterTime(renewed, o.Call)), sec(renewed))
	}
	other := c.lastExpired
	if renewed < other.grant.From && other.end.precedes(at) &&
		c.clusterTime(renewed, other.grant.From)+nanoseconds(other.grant.ttl) > allowed {
		return anomaly.LateExpiry, fmt.Sprintf("its deadline was before that of lease %d, which had expired in %s", other.id, other.end)
	}
	return "", ""
}

// expiredLease is a lease that can have ended only by expiring. Faults can delay an expiration for any time, but leases
// expire in the order of their deadlines. After end, all leases with earlier deadlines must therefore be gone.
type expiredLease struct {
	id         int64
	grant, end moment
}

// noteExpiration keeps the most recently granted of the expired leases in c.lastExpired.
func (c *checker) noteExpiration(l *lease) {
	deletion := slices.IndexFunc(l.absent, func(m moment) bool { return m.op == nil })
	if deletion < 0 || len(l.grants) == 0 {
		return
	}
	grant := l.grants[0]
	end := l.absent[deletion]
	mayInterfere := func(m moment) bool { return !m.precedes(grant) }
	expired := grant.precedes(end) && !slices.ContainsFunc(slices.Concat(l.grants[1:], l.revocations), mayInterfere)
	if expired && grant.From > c.lastExpired.grant.From {
		c.lastExpired = expiredLease{id: l.id, grant: grant, end: end}
	}
}

// clusterTime returns a lower bound for the cluster time that was committed between two times.
// Cluster time advances between two writes of the same term, except during stalls.
func (c *checker) clusterTime(since, until int64) (passed int64) {
	var term uint64
	var reached int64 // time up to which the current term has been counted
	for _, k := range c.calledAfter(since) {
		if k.Call > until {
			break
		}
		committed := createdRevision(&k.Request, &k.Response) && k.Return < until
		if !committed || k.Term < term {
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
		if s.From < until && s.To > since {
			passed -= s.To - s.From
		}
	}
	return max(0, int64(float64(passed)*(1-c.Rho)))
}

// lastRenewal returns the last grant or renewal that certainly precedes a moment, or nil.
func (l *lease) lastRenewal(at moment) (last *Op) {
	for _, renewal := range slices.Concat(l.grants, l.keepAlives) {
		if renewal.op != nil && renewal.precedes(at) && (last == nil || renewal.op.Call > last.Call) {
			last = renewal.op
		}
	}
	return last
}
