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
	return c.possibleWriters(rev) != nil || c.mayBeElectionStep(rev)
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

// step is an input of the search. It is a read at revision at, or a write that may create any one of some revisions.
type step struct {
	at      int64
	creates []int64
	// optional marks a write that may never have taken effect. last marks the read that ends the search.
	optional, last bool
}

// position is the state of the search: a revision and the number of reads so far at that revision. Once finished, the
// search discards the remaining optional writes.
type position struct {
	revision int64
	reads    int
	finished bool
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
	ops := []porcupine.Operation{{Input: &step{at: last, last: true}, Call: never - 2, Return: never - 1}}
	reads := map[int64]int{}
	for _, o := range c.Ops {
		switch at := o.executedAt(); {
		case !o.linearizable() || at < first || o.Revision > last:
		case at < o.Revision:
			ops = append(ops, porcupine.Operation{
				Input:  &step{creates: []int64{o.Revision}},
				Call:   o.Call,
				Return: o.Return,
			})
		default:
			reads[at]++
			ops = append(ops, porcupine.Operation{Input: &step{at: at}, Call: o.Call, Return: o.Return})
		}
	}
	optional := map[*Op]*step{}
	for _, rev := range c.between(first+1, last) {
		if !c.unacknowledged(rev) {
			continue
		}
		if c.mayBeElectionStep(rev) {
			ops = append(ops, porcupine.Operation{Input: &step{creates: []int64{rev.number}}, Return: never})
			continue
		}
		if id := rev.endedLease(); id != 0 {
			if at := c.earliestEnd(c.lease(id), c.deletionOfKeys(rev)); at <= c.seen.first(rev.number) {
				ops = append(ops, porcupine.Operation{Input: &step{creates: []int64{rev.number}}, Call: at, Return: never})
				continue // requests remain available for other revisions
			}
		}
		for _, o := range c.possibleWriters(rev) {
			if optional[o] == nil {
				optional[o] = &step{optional: true}
				ops = append(ops, porcupine.Operation{Input: optional[o], Call: o.Call, Return: never})
			}
			optional[o].creates = append(optional[o].creates, rev.number)
		}
	}
	return porcupine.CheckOperationsTimeout(porcupine.Model{
		Init: func() any { return position{revision: first} },
		Step: func(state, input, _ any) (bool, any) {
			switch p, s := state.(position), input.(*step); {
			case p.finished:
				return s.optional, p
			case s.creates == nil:
				return s.at == p.revision, position{revision: p.revision, reads: p.reads + 1, finished: s.last}
			default: // waiting for all reads avoids most backtracking
				return p.reads == reads[p.revision] && slices.Contains(s.creates, p.revision+1), position{
					revision: p.revision + 1,
				}
			}
		},
	}, ops, c.SearchTimeout)
}
