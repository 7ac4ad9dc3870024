package etcdv3

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"holdfast/jepsen/anomaly"
)

// repair is the model of one attempt to apply a revert or an import.
type repair struct {
	*Op
	pattern *regexp.Regexp // nil if there is no Match
	// targets holds the wanted version of each selected key, which is zero for a deletion. It is nil unless the revisions
	// that determine it are known.
	targets map[string]KV
	// last is the highest revision that the attempt can have created.
	last int64
}

// separateRepairs removes the repairs from ops, because only checkRepairs models them. It adds the grants that they may have
// sent.
func separateRepairs(ops []*Op) (others, repairs []*Op) {
	for _, o := range ops {
		if o.Repair == nil {
			others = append(others, o)
			continue
		}
		repairs = append(repairs, o)
		for _, ttl := range o.Repair.TTLs {
			grant := *o
			grant.Request = Request{Kind: Grant, TTL: ttl}
			grant.Outcome = unknown
			grant.Error = ""
			others = append(others, &grant)
		}
	}
	return others, repairs
}

func (c *checker) indexRepairs(ops []*Op) {
	wildcards := strings.NewReplacer(`\*\*`, `.*`, `\*`, `[^/]*`)
	for _, o := range ops {
		r := &repair{Op: o, last: distantRevision}
		if o.Repair.Match != "" {
			r.pattern = regexp.MustCompile("^" + wildcards.Replace(regexp.QuoteMeta(o.Repair.Match)) + "$")
		}
		if after := c.firstAfter(o.Return); after != nil && o.Outcome != unknown {
			r.last = after.Revision
		}
		if o.Request.Kind == Revert {
			r.targets = c.revertTargets(r)
		} else if source := c.at(o.Repair.To); source != nil {
			r.targets = map[string]KV{}
			for _, kv := range source.filter(func(kv KV) bool { return r.selectsKey(kv.Key) }) {
				r.targets[kv.Key] = kv
			}
		}
		c.repairs = append(c.repairs, r)
	}
	slices.SortStableFunc(c.repairs, func(a, b *repair) int { return cmp.Compare(a.Call, b.Call) })
}

// eventsAfter returns the events after one revision and up to another, and whether all of them are known.
func (c *checker) eventsAfter(after, last int64) (events []Event, complete bool) {
	var known int64
	for _, rev := range c.between(after+1, last) {
		if rev.previous != nil {
			known++
			events = append(events, rev.events...)
		}
	}
	return events, known == last-after
}

// revertTargets takes each key back through its selected changes, as far as the last change that is not selected.
func (c *checker) revertTargets(r *repair) map[string]KV {
	events, complete := c.eventsAfter(r.Repair.To, r.Repair.From)
	if !complete || r.Repair.Author != "" && c.Authors == nil {
		return nil
	}
	targets := map[string]KV{}
	reachedEnd := map[string]bool{}
	for _, e := range slices.Backward(events) {
		if !r.selectsChange(e, c.Authors[e.Mod]) {
			reachedEnd[e.Key] = true
		}
		if !reachedEnd[e.Key] {
			targets[e.Key] = e.Prev
		}
	}
	return targets
}

func (r *repair) selectsKey(key string) bool {
	return strings.HasPrefix(key, r.Repair.Prefix) && (r.pattern == nil || r.pattern.MatchString(key))
}

func (r *repair) selectsChange(e Event, author string) bool {
	action := "update"
	if e.Deleted {
		action = "delete"
	} else if e.Version == 1 {
		action = "create"
	}
	s := r.Repair
	return r.selectsKey(e.Key) && cmp.Or(s.Action, action) == action && cmp.Or(s.Author, author) == author &&
		(s.First == 0 || s.First <= e.Mod && e.Mod <= s.Last)
}

// protection returns why the repair must not replace one version of a key with another, or "".
func (r *repair) protection(from, to KV) string {
	switch {
	case from.queued() || to.queued():
		return "is in the queue of a lock"
	case (from.Lease != 0 || to.Lease != 0) && !r.Repair.IncludeLeased:
		return "has a lease, then or now"
	}
	return ""
}

// matches reports whether a version has the contents of a target. An import replaces a lease that has ended.
func (r *repair) matches(kv, target KV) bool {
	sameLease := kv.Lease == target.Lease || r.Request.Kind == Import && kv.Lease != 0 && target.Lease != 0
	return kv.Key == target.Key && kv.Value == target.Value && sameLease
}

// omitted returns the keys that a repair still has to write at the revision last, although they have not changed since the
// revision first. It returns nil if that is unknown. A target with a lease does not count, because the lease may have ended.
func (c *checker) omitted(r *repair, first, last int64) (keys []string) {
	events, complete := c.eventsAfter(first, last)
	rev := c.at(last)
	if !complete || rev == nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(r.targets)) {
		current, target := rev.get(key), r.targets[key]
		required := target.Lease == 0 && r.protection(current, target) == "" && !r.matches(current, target)
		if required && !slices.ContainsFunc(events, func(e Event) bool { return e.Key == key }) {
			keys = append(keys, key)
		}
	}
	return keys
}

// changedAfterPlan reports whether the key of an event had certainly changed since the repair was planned.
func (c *checker) changedAfterPlan(r *repair, e Event) bool {
	if r.Request.Kind == Import { // a transaction cannot detect that a key was created and deleted again
		return e.Prev.Mod != 0 && c.notBefore(e.Prev.Mod) > r.Call
	}
	events, _ := c.eventsAfter(r.Repair.From, e.Mod-1)
	return e.Prev.Mod > r.Repair.From || slices.ContainsFunc(events, func(other Event) bool { return other.Key == e.Key })
}

// checkRepairedKey describes why a repair must not have caused an event, or returns "".
func (c *checker) checkRepairedKey(r *repair, e Event) string {
	written := e.KV
	if e.Deleted {
		written = KV{}
	}
	target, selected := r.targets[e.Key]
	switch {
	case !r.selectsKey(e.Key), r.targets != nil && !selected:
		return "is not selected"
	case c.changedAfterPlan(r, e):
		return "had changed after the preview"
	case r.targets != nil && !r.matches(written, target):
		return "had to become " + text(target)
	}
	return cmp.Or(r.protection(e.Prev, written), r.protection(e.Prev, target))
}

// checkRepairStep describes why a repair must not have created a revision whose events are known, or returns "".
func (c *checker) checkRepairStep(r *repair, rev *revision) string {
	for _, e := range rev.events {
		if problem := c.checkRepairedKey(r, e); problem != "" {
			return fmt.Sprintf("the key %q %s", e.Key, problem)
		}
	}
	if r.Outcome == failed {
		return fmt.Sprintf("it was rejected with %q", r.Error)
	}
	if r.Request.Kind == Revert {
		if left := c.omitted(r, r.Repair.From, rev.number); left != nil {
			return "a revert must be atomic, and that revision omits " + text(left)
		}
	}
	return ""
}

// concurrentRepairs returns the repairs that may have been in progress when a revision was created.
func (c *checker) concurrentRepairs(rev *revision) (list []*repair) {
	seen := c.seen.first(rev.number)
	for _, r := range c.repairs {
		if r.Call <= seen && rev.number <= r.last && rev.number > max(r.Repair.From, r.Repair.To) {
			list = append(list, r)
		}
	}
	return list
}

// mayBeRepairStep reports whether a correct repair may have created a revision whose events are known.
func (c *checker) mayBeRepairStep(rev *revision) bool {
	return slices.ContainsFunc(c.concurrentRepairs(rev), func(r *repair) bool { return c.checkRepairStep(r, rev) == "" })
}

// explained reports whether a revision, whose events must be known, has a legitimate cause.
func (c *checker) explained(rev *revision) bool {
	return !c.unacknowledged(rev) || rev.endedLease() != 0 || c.mayBeRequested(rev)
}

// checkRepairs checks that the locks stay exclusive, that repairs write exactly what they select, and that repeating a repair
// finishes it.
func (c *checker) checkRepairs() Result {
	res := Result{Checker: repairChecker}
	c.checkHolders(&res, func(o *Op) bool { return o.Request.Kind == Lock && o.Request.Election == repairLock })
	c.checkHolders(&res, (*Op).showsLeadership)
	for _, r := range c.repairs {
		res.Checked++
		c.checkRepairOutcome(&res, r)
	}
	for _, rev := range c.revisions {
		suspects := slices.DeleteFunc(c.concurrentRepairs(rev), func(r *repair) bool {
			return !slices.ContainsFunc(rev.events, func(e Event) bool { return r.selectsKey(e.Key) })
		})
		if len(suspects) > 0 && !c.explained(rev) {
			c.addRepairStep(&res, suspects[len(suspects)-1], rev)
		}
	}
	return res
}

// addRepairStep reports a revision if the repair must not have created it.
func (c *checker) addRepairStep(res *Result, r *repair, rev *revision) {
	if problem := c.checkRepairStep(r, rev); problem != "" {
		res.add(anomaly.IncorrectRepair, c.seen.first(rev.number), "%s %s created revision %d with the events %s, but %s",
			r.Op, text(r.Repair), rev.number, text(rev.events), problem)
	}
}

// checkRepairOutcome checks that an acknowledged repair is complete, and that the rejection of a revert is justified.
func (c *checker) checkRepairOutcome(res *Result, r *repair) {
	s := r.Repair
	for _, rev := range convert(s.Revisions, c.at) {
		if rev != nil && rev.previous != nil && c.explained(rev) { // checkRepairs reports the others
			c.addRepairStep(res, r, rev)
		}
	}
	planned := cmp.Or(s.From, max(1, c.seen.before(s.Compared).revision))
	left := c.omitted(r, planned, r.last)
	switch {
	case r.Outcome == ok && left != nil:
		res.add(anomaly.IncorrectRepair, r.Return, "%s %s succeeded, but it omitted %s", r.Op, text(s), text(left))
	case r.Outcome != failed || r.Request.Kind != Revert:
	case s.Status == http.StatusGone && left != nil && c.partlyApplied(r):
		res.add(anomaly.UnfinishedRepair, r.Return,
			"%s %s cannot be finished: an earlier attempt reverted only some keys, and the old values of %s are now compacted",
			r.Op, text(s), text(left))
	case s.Status == http.StatusGone && !c.mayBeCompacted(s.To, r.Return),
		s.Status == http.StatusConflict && !c.mayLackSpace(r),
		s.Status == http.StatusBadRequest:
		res.add(anomaly.SpuriousError, r.Return, "%s %s failed with the unjustified error %q", r.Op, text(s), r.Error)
	}
}

// partlyApplied reports whether a revision that nothing else explains has reverted some keys of a revert.
func (c *checker) partlyApplied(r *repair) bool {
	return slices.ContainsFunc(c.between(r.Repair.From+1, r.last), func(rev *revision) bool {
		return !c.explained(rev) && slices.ContainsFunc(rev.events, func(e Event) bool { return c.checkRepairedKey(r, e) == "" })
	})
}

// mayLackSpace reports whether a revert may have exceeded the quota. The size of the v2 keys is unknown, so any growth counts.
func (c *checker) mayLackSpace(r *repair) bool {
	base := c.at(r.Repair.From)
	if base == nil || r.targets == nil {
		return true
	}
	for key, target := range r.targets { // iteration order does not matter
		if target.size() > base.get(key).size() {
			return true
		}
	}
	return false
}

// claim is a response that showed a client to hold a lock. The creation of its key is the fencing token.
type claim struct {
	op  *Op
	key KV
}

// checkHolders checks one lock, given the requests that claim it. A client holds the lock until it lets go, or until its key
// changes for a legitimate reason. The next holder must have a higher fencing token, unless an operator has moved the key.
func (c *checker) checkHolders(res *Result, claims func(*Op) bool) {
	var list []claim
	for _, o := range c.ordered {
		if rev := c.at(o.Revision); rev != nil && claims(o) {
			list = append(list, claim{op: o, key: rev.get(cmp.Or(o.Response.Key, leaderKey))})
		}
	}
	slices.SortStableFunc(list, func(a, b claim) int { return cmp.Compare(a.op.Revision, b.op.Revision) })
	for i := 1; i < len(list); i++ {
		old, next := list[i-1], list[i]
		events, complete := c.eventsAfter(old.op.Revision, next.op.Revision)
		if !complete || old.key.Lease == next.key.Lease {
			continue
		}
		res.Checked++
		ends := slices.DeleteFunc(events, func(e Event) bool { return e.Key != old.key.Key || !c.explained(c.at(e.Mod)) })
		moved := old.key.Key == leaderKey && slices.ContainsFunc(ends, func(e Event) bool { return e.Version > 1 })
		switch {
		case len(ends) == 0 && !c.letGo(old, next.op.Return):
			res.add(anomaly.LockViolation, next.op.Return,
				"%s got the lock with %q at revision %d, while client %d still held it with %q since revision %d",
				next.op, next.key.Key, next.op.Revision, old.op.Client, old.key.Key, old.op.Revision).Cite(old.op)
		case next.key.Create <= old.key.Create && !moved:
			res.add(anomaly.LockViolation, next.op.Return,
				"%s got the lock with %q and the fencing token %d, but client %d had held it with the token %d",
				next.op, next.key.Key, next.key.Create, old.op.Client, old.key.Create).Cite(old.op)
		}
	}
}

// letGo reports whether the client of a claim had begun to release the lock by a time.
func (c *checker) letGo(held claim, by int64) bool {
	return slices.ContainsFunc(c.Ops, func(o *Op) bool {
		return o.Process == held.op.Process && o.Call >= held.op.Return && o.Call <= by &&
			o.Request.has(func(r *Request) bool { return r.Kind.is(Unlock, Delete) && r.Key == held.key.Key })
	})
}
