package etcdv3

import (
	"reflect"
	"slices"

	"holdfast/jepsen/anomaly"

	"github.com/anishathalye/porcupine"
)

// maxSearchRevisions bounds the length of one search, whose memory grows quadratically.
const maxSearchRevisions = 2000

// executedAt returns the revision on which an acknowledged operation was executed.
func (o *Op) executedAt() int64 {
	if o.CreatedRevision() {
		return o.Revision - 1
	}
	return o.Revision
}

// checkResponse compares the response and the effect of an acknowledged request on keys with those of the model, as far
// as the revisions are known.
func (c *checker) checkResponse(res *Result, o *Op) {
	rev := c.at(o.executedAt())
	if rev == nil || !o.Request.Kind.is(Range, RangeStream, Put, Delete, Txn) || o.Request.defects() != nil {
		return
	}
	res.Checked++
	want := rev.execute(&o.Request)
	got := executed(&o.Request, &o.Response)
	for i, e := range executed(&o.Request, &want.response) {
		if e.Revision > 0 && i < len(got) { // checkReads verifies these results
			e.response.KVs = got[i].response.KVs
			e.response.Count = got[i].response.Count
			e.response.More = got[i].response.More
		}
	}
	switch next := c.at(rev.number + 1); {
	case want.missesKey:
		res.add(anomaly.AtomicityViolation, o.Return, "%s succeeded, but it needs a key that is missing at revision %d",
			o, rev.number).Cite(c.origin(rev.number))
	case want.response.Succeeded != o.Response.Succeeded:
		compared := rev.filter(func(kv KV) bool {
			return slices.ContainsFunc(o.Request.If, func(condition Compare) bool { return condition.contains(kv.Key) })
		})
		res.add(o.mismatch(), o.Return,
			"%s took the wrong branch: its condition was %t at revision %d, on which it was executed (compared keys: %s)",
			o, want.response.Succeeded, rev.number, text(compared)).Cite(c.origin(rev.number))
	case !reflect.DeepEqual(want.response, o.Response):
		res.add(o.mismatch(), o.Return, "%s contradicts the keys at revision %d, on which it was executed: %s",
			o, rev.number, difference("response", o.Response, want.response)).Cite(c.origin(rev.number))
	case want.events != nil && next != nil && next.previous != nil && !slices.Equal(want.events, next.events):
		res.add(anomaly.AtomicityViolation, o.Return, "%s made the wrong changes in revision %d: %s",
			o, next.number, difference("events", next.events, want.events))
	case c.Quota > 0 && want.growth > 0 && rev.size()+want.growth > c.Quota:
		res.add(anomaly.QuotaViolation, o.Return, "%s added %d bytes to %d bytes, although the quota is %d bytes",
			o, want.growth, rev.size(), c.Quota)
	}
}

// mismatch returns the anomaly of an operation whose response differs from the model's.
func (o *Op) mismatch() anomaly.Kind {
	if o.Reads() {
		return anomaly.InconsistentRead
	}
	return anomaly.AtomicityViolation
}

// checkTxns checks that each acknowledged request on the current keys agrees with the model at its revision, and that
// each of the other revisions has a possible cause.
func (c *checker) checkTxns() Result {
	res := Result{Checker: TxnChecker}
	for _, o := range c.Ops {
		if o.linearizable() {
			c.checkResponse(&res, o)
		}
	}
	for _, rev := range c.revisions {
		if c.unacknowledged(rev) && rev.endedLease() == 0 && !c.mayBeRequested(rev) {
			res.add(anomaly.PhantomWrite, c.seen.first(rev.number),
				"neither a request nor the end of a lease explains revision %d, whose events are %s",
				rev.number, text(rev.events)).Cite(c.origin(rev.number))
		}
	}
	c.checkTableRestores(&res)
	return res
}

// unacknowledged reports whether the events of a revision are known, but no acknowledged write created it.
func (c *checker) unacknowledged(rev *revision) bool {
	return rev.previous != nil && c.writers[rev.number] == nil
}

// mayBeRequested reports whether an unacknowledged revision can have another cause than the end of a lease.
func (c *checker) mayBeRequested(rev *revision) bool {
	return c.possibleWriters(rev) != nil || c.mayBeElectionStep(rev) || c.mayBeRepairStep(rev)
}

// possibleWriters returns the requests with an unknown outcome, and the table restores, that may have created a revision.
func (c *checker) possibleWriters(rev *revision) (list []*Op) {
	for _, o := range c.unknown {
		if o.Call > c.seen.first(rev.number) {
			break
		}
		if rev.resultsFrom(o.Request.asKV()) {
			list = append(list, o)
		}
	}
	for _, r := range c.tableRestores {
		if r.mayHaveCreated(rev) && r.From <= c.seen.first(rev.number) {
			list = append(list, r.op)
		}
	}
	return list
}

// step is an input of the search: a read at a revision, or the write that creates that revision.
type step struct {
	revision int64
	creates  bool
}

// position is the state of the search: a revision and the number of reads so far at that revision.
type position struct {
	revision int64
	reads    int
}

// matching assigns a different request to each revision that only requests with unknown outcomes can have created. Leaving
// this choice to the search could take exponential time.
type matching struct {
	candidates map[int64][]*Op
	created    map[*Op]int64
}

// assign finds a request for a revision, and reassigns other revisions if necessary (Kuhn's algorithm). It reports
// whether that is possible without the requests in tried.
func (m *matching) assign(revision int64, tried map[*Op]bool) bool {
	for _, o := range m.candidates[revision] {
		if tried[o] {
			continue
		}
		tried[o] = true
		if other, taken := m.created[o]; !taken || m.assign(other, tried) {
			m.created[o] = revision
			return true
		}
	}
	return false
}

// linearize checks strict serializability. It searches for an order of all requests and lease expirations that respects
// real time, in which each takes effect at most once and together they create every revision. The model is not part of
// the search, because the other checks have already determined the revisions at which each request is valid.
func (c *checker) linearize(res *Result) {
	for rest := c.revisions; len(rest) > 0; {
		n := 1
		for n < min(len(rest), maxSearchRevisions) && rest[n].previous != nil {
			n++
		}
		switch first, last := rest[0].number, rest[n-1].number; c.search(first, last) {
		case porcupine.Illegal:
			res.add(anomaly.NotLinearizable, c.seen.first(last),
				"no order of the requests explains revisions %d to %d; a request took effect twice, or before it was sent",
				first, last)
		case porcupine.Unknown:
			res.TimedOut = true
		}
		if n < len(rest) && rest[n].previous != nil {
			n-- // the next search starts where this one ended
		}
		rest = rest[n:]
	}
}

// search linearizes the operations between two revisions. All revisions between them must be known.
func (c *checker) search(first, last int64) porcupine.CheckResult {
	var ops []porcupine.Operation
	addWrite := func(revision, call, ret int64) {
		ops = append(ops, porcupine.Operation{Input: step{revision: revision, creates: true}, Call: call, Return: ret})
	}
	reads := map[int64]int{}
	for _, o := range c.Ops {
		switch at := o.executedAt(); {
		case !o.linearizable() || at < first || o.Revision > last:
		case at < o.Revision:
			addWrite(o.Revision, o.Call, o.Return)
		default:
			reads[at]++
			ops = append(ops, porcupine.Operation{Input: step{revision: at}, Call: o.Call, Return: o.Return})
		}
	}
	writers := matching{candidates: map[int64][]*Op{}, created: map[*Op]int64{}}
	for _, rev := range c.between(first+1, last) {
		if !c.unacknowledged(rev) {
			continue
		}
		if c.mayBeElectionStep(rev) || c.mayBeRepairStep(rev) {
			addWrite(rev.number, 0, never)
			continue
		}
		if id := rev.endedLease(); id != 0 {
			if at := c.earliestEnd(c.lease(id), c.deletionOfKeys(rev)); at <= c.seen.first(rev.number) {
				addWrite(rev.number, at, never)
				continue // requests remain available for other revisions
			}
		}
		// Every candidate was sent before any client saw the revision, so the choice does not affect the order.
		writers.candidates[rev.number] = c.possibleWriters(rev)
		if !writers.assign(rev.number, map[*Op]bool{}) {
			return porcupine.Illegal
		}
	}
	for o, revision := range writers.created { // iteration order does not matter
		addWrite(revision, o.Call, never)
	}
	return porcupine.CheckOperationsTimeout(porcupine.Model{
		Init: func() any { return position{revision: first} },
		Step: func(state, input, _ any) (bool, any) {
			p, s := state.(position), input.(step)
			if s.creates { // waiting for all reads avoids backtracking
				return s.revision == p.revision+1 && p.reads == reads[p.revision], position{revision: s.revision}
			}
			return s.revision == p.revision, position{revision: p.revision, reads: p.reads + 1}
		},
	}, ops, c.SearchTimeout)
}
