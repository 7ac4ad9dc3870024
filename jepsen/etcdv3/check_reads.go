package etcdv3

import (
	"cmp"
	"fmt"
	"slices"

	"holdfast/jepsen/anomaly"
)

// checkReads checks that serializable reads and reads of old revisions return the store at that revision, and that
// requests for unavailable revisions fail.
func (c *checker) checkReads() Result {
	res := Result{Checker: readChecker}
	for _, o := range c.Ops {
		if o.Outcome != ok || o.Request.defects() != nil {
			continue
		}
		if o.Request.readsLocally() {
			c.checkResponse(&res, o)
		}
		for _, e := range executed(&o.Request, &o.Response) {
			if e.Revision <= 0 {
				continue
			}
			res.Checked++
			if problem := c.checkOldRead(o, e); problem != "" {
				res.add(anomaly.InconsistentRead, o.Return, "%s succeeded at revision %d, but %s",
					o, o.Revision, problem)
			}
		}
	}
	return res
}

// oldestNeeded returns the revision that must not be compacted for a request that specifies a revision.
func (r *Request) oldestNeeded() int64 {
	if r.Kind == Compact {
		return r.Revision - 1 // compacting the same revision again is an error
	}
	return r.Revision
}

// checkOldRead checks a part of o that specifies a revision. It describes the violation, or returns "".
func (c *checker) checkOldRead(o *Op, e exchange) string {
	if e.Revision > o.executedAt() || restoredBetween(e.Revision, o.Revision) {
		return fmt.Sprintf("revision %d was not available", e.Revision)
	}
	if c.compactedBefore(o) > e.oldestNeeded() {
		return fmt.Sprintf("revision %d had been compacted", e.Revision)
	}
	rev := c.at(e.Revision)
	if rev == nil || !e.Kind.is(Range, RangeStream) {
		return ""
	}
	got := e.response
	if want := rev.read(e.Request); !slices.Equal(got.KVs, want.KVs) || got.Count != want.Count || got.More != want.More {
		return fmt.Sprintf("its read of revision %d is wrong: %s", rev.number, cmp.Or(
			difference("kvs", got.KVs, want.KVs), difference("count", got.Count, want.Count), difference("more", got.More, want.More)))
	}
	return ""
}

// compactedBefore returns the revision of the last compaction that certainly precedes an acknowledged operation, or 0.
func (c *checker) compactedBefore(o *Op) (revision int64) {
	at := momentOf(o, 0)
	for _, compaction := range c.compactions {
		if momentOf(compaction, 0).precedes(at) {
			revision = max(revision, compaction.Request.Revision)
		}
	}
	return revision
}
