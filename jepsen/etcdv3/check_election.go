package etcdv3

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"holdfast/jepsen/anomaly"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A lock is an election whose candidates have no value. Each candidate has a key that is attached to its lease, and the
// oldest key leads. If every response agrees with the keys, locks are therefore exclusive, granted in order of arrival,
// and released with their leases.

func candidateKey(election string, lease int64) string { return fmt.Sprintf("%s/%x", election, lease) }

// leader returns the leader of an election, or the zero KV.
func (s store) leader(election string) KV {
	candidates := s.in(directory(election))
	if candidates == nil {
		return KV{}
	}
	return slices.MinFunc(candidates, func(a, b KV) int { return cmp.Compare(a.Create, b.Create) })
}

// asKV returns the request of the KV service that has the same effect and needs the same permissions, or r itself.
func (r *Request) asKV() *Request {
	ifCandidateExists := func(write Request) *Request {
		exists := Compare{Span: r.Span, Target: pb.Compare_CREATE, Create: r.Create}
		return &Request{Kind: Txn, If: []Compare{exists}, Then: []Request{write}}
	}
	switch r.Kind {
	case Unlock:
		return &Request{Kind: Delete, Span: r.Span}
	case Resign:
		return ifCandidateExists(Request{Kind: Delete, Span: r.Span})
	case Proclaim:
		return ifCandidateExists(Request{Kind: Put, Span: r.Span, Value: r.Value, Lease: r.Lease})
	case Leader, Observe:
		return &Request{Kind: Range, Span: directory(r.Election)}
	}
	return r
}

// nominates reports whether a Lock or Campaign request writes this key, value and lease.
func (r *Request) nominates(kv KV) bool {
	lease := cmp.Or(r.Lease, kv.Lease)
	return kv.Lease == lease && kv.Value == r.Value && kv.Key == candidateKey(r.Election, lease)
}

// losesCandidateAt reports whether a revision may have deleted the key of a Lock or Campaign request.
func (r *Request) losesCandidateAt(rev *revision) bool {
	return slices.ContainsFunc(rev.events, func(e Event) bool {
		return e.Deleted && (r.Lease == 0 || e.Key == candidateKey(r.Election, r.Lease))
	}) || rev.previous == nil && rev.number > 1
}

// mayBeElectionStep reports whether one of c.electionWrites may have created a revision.
func (c *checker) mayBeElectionStep(rev *revision) bool {
	return len(rev.events) == 1 && slices.ContainsFunc(c.electionWrites, func(o *Op) bool {
		if !o.Request.Kind.is(Lock, Campaign) {
			return o.Revision == rev.number && rev.resultsFrom(o.Request.asKV())
		}
		return (o.Outcome != ok || rev.number <= o.Revision) && c.mayBeCampaignStep(o, rev)
	})
}

// mayBeCampaignStep reports whether a Lock or Campaign request may have caused the only event of a revision. The request
// writes its key, and writes it again on winning, with the current value, if another request has changed it. If it fails,
// it deletes the version that it wrote.
func (c *checker) mayBeCampaignStep(o *Op, rev *revision) bool {
	r := &o.Request
	e := rev.events[0]
	start := c.seen.before(o.Call).revision
	if e.Deleted {
		return o.Outcome != ok && e.Prev.Mod > start && r.nominates(e.Prev)
	}
	rewrite := e.KV
	rewrite.Value = r.Value
	put := &Request{Kind: Put, Span: Span{Key: e.Key}, Value: e.Value, Lease: e.Lease}
	rewritten := e.Prev.Mod > start && e.Value == e.Prev.Value && r.nominates(rewrite)
	return rev.number > start && (r.nominates(e.KV) || rewritten) && rev.resultsFrom(put)
}

// checkElections checks the responses of the Lock and Election services against the keys at their revisions.
func (c *checker) checkElections() Result {
	res := Result{Checker: electionChecker}
	for _, o := range c.Ops {
		rev := c.at(o.Revision)
		if o.Outcome != ok || o.Request.Kind.area() != electionArea || rev == nil {
			continue
		}
		res.Checked++
		if problem := c.checkElectionResponse(o, rev); problem != "" {
			res.add(anomaly.LockViolation, o.Return, "%s succeeded at revision %d, but %s", o, o.Revision, problem)
		}
	}
	return res
}

// checkElectionResponse describes how a response contradicts its revision, or returns "".
func (c *checker) checkElectionResponse(o *Op, rev *revision) string {
	switch r := &o.Request; r.Kind {
	case Lock, Campaign:
		return c.checkWinner(o, rev)
	case Observe:
		return c.checkObserver(o)
	case Leader:
		if leader := rev.leader(r.Election); !slices.Equal(o.Response.KVs, []KV{leader}) {
			return "the leader is " + text(leader)
		}
	case Proclaim:
		if rev.previous != nil && !rev.resultsFrom(r.asKV()) {
			return "it cannot have caused the events " + text(rev.events)
		}
	case Unlock, Resign:
		if rev.execute(r.asKV()).events != nil {
			return "the key still exists"
		}
	}
	return ""
}

// checkWinner checks that a Lock or Campaign request has written its key, and that the key leads.
func (c *checker) checkWinner(o *Op, rev *revision) string {
	r := &o.Request
	own := rev.get(o.Response.Key)
	// A table restore can create several keys here at once, if they were detached from their leases.
	if leader := rev.leader(r.Election); own.Version == 0 || own.Create != leader.Create {
		return "the leader is " + text(leader)
	}
	want := Response{Key: own.Key}
	if r.Kind == Campaign {
		want = Response{Key: own.Key, Election: r.Election, Create: own.Create, Lease: own.Lease}
	}
	if own.Key != candidateKey(r.Election, own.Lease) || !reflect.DeepEqual(o.Response, want) {
		return "its key is " + text(own)
	}
	wroteKey := func(at *revision) bool {
		kv := at.get(own.Key)
		return kv.Mod == at.number && kv.Create == own.Create && r.nominates(kv)
	}
	if !c.mayHaveHeld(o, wroteKey) {
		return "it did not write the key " + text(own)
	}
	return ""
}

// checkObserver checks that an Observe stream reports each new leader and value once, in order. Only a compaction allows
// it to skip any.
func (c *checker) checkObserver(o *Op) string {
	election := o.Request.Election
	position := c.seen.before(o.Call).revision - 1
	var last KV
	for i, m := range o.Response.Responses {
		number := m.Header.Revision
		if number <= position || len(m.KVs) != 1 || m.KVs[0] == last {
			return fmt.Sprintf("the message for revision %d is outdated, repeated or empty", number)
		}
		if rev := c.at(number); rev != nil && rev.leader(election) != m.KVs[0] {
			return fmt.Sprintf("at revision %d the leader is %s", number, text(rev.leader(election)))
		}
		for _, rev := range c.between(position+1, number-1) {
			leader := rev.leader(election)
			if i > 0 && leader.Version != 0 && leader != last && !c.mayBeCompacted(position, o.Return) {
				return fmt.Sprintf("it skipped the leader %s of revision %d", text(leader), rev.number)
			}
		}
		position = number
		last = m.KVs[0]
	}
	return ""
}

// checkMissedVictories checks that a request does not miss the time in which its key leads.
func (c *checker) checkMissedVictories(service *Result) {
	for _, o := range c.electionWrites {
		if c.missedVictory(o) {
			service.add(anomaly.SpuriousError, o.Return,
				"%s failed with %q, although its key had led while its member was available",
				o, o.Error)
		}
	}
}

// A member that completes availableWrites successive writes, over at least availableTime, has had time to notice a change.
const (
	availableWrites = 5
	availableTime   = int64(time.Second)
)

// missedVictory reports whether a Campaign request waited until its key was deleted, although the key had led for long.
func (c *checker) missedVictory(o *Op) bool {
	r := &o.Request
	if !o.failedWith(errNotElected) || r.Value == "" || o.Proxied {
		return false
	}
	var writes []*Op
	previous := o.Call
	for _, other := range c.calledAfter(o.Call) {
		rev := c.at(other.Revision)
		if rev == nil || other.Member != o.Member || other.Call < previous || c.writers[rev.number] != other {
			continue
		}
		if leader := rev.leader(r.Election); leader.Version == 1 && r.nominates(leader) && other.Return < o.Return {
			writes = append(writes, other)
			previous = other.Return
		}
	}
	return len(writes) >= availableWrites && writes[len(writes)-1].Call-writes[0].Return >= availableTime &&
		len(c.jumps) == 0 // a snapshot restore can re-create the key
}
