package etcdv3

import (
	"slices"
	"testing"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/access"
	kernelaccess "holdfast/kernel/access"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

const milli = int64(time.Millisecond)

// sample is a correct history whose responses are written by hand, so that they also test the model.
type sample struct {
	History
	named map[string]*Op
}

// add adds an operation that is called at a time in milliseconds and takes one millisecond.
func (s *sample) add(name string, at, revision int64, r Request, resp Response) *Op {
	o := &Op{
		Call:     at * milli,
		Return:   (at + 1) * milli,
		Member:   "m1",
		User:     access.TokenPrefix + "t",
		Outcome:  ok,
		Request:  r,
		Response: resp,
		Header:   Header{ClusterID: 1, MemberID: 1, Revision: revision, Term: 1},
	}
	s.Ops = append(s.Ops, o)
	s.named[name] = o
	return o
}

func (o *Op) fail(outcome string, err error) {
	o.Outcome = outcome
	o.Error = err.Error()
	o.Revision = 0
	o.Response = Response{}
}

func newSample() *sample {
	s := &sample{named: map[string]*Op{}}
	s.forbid("", "")
	a := Span{Key: "a"}
	b := Span{Key: "b"}
	c := Span{Key: "c"}
	a2 := KV{Key: "a", Value: "1", Create: 2, Mod: 2, Version: 1, Lease: 0}
	a4 := KV{Key: "a", Value: "4", Create: 2, Mod: 4, Version: 2, Lease: 0}
	b3 := KV{Key: "b", Value: "2", Create: 3, Mod: 3, Version: 1, Lease: 7}
	c3 := KV{Key: "c", Value: "3", Create: 3, Mod: 3, Version: 1, Lease: 7}
	deleted := func(key string, revision int64, prev KV) Event {
		return Event{KV: KV{Key: key, Mod: revision}, Deleted: true, Prev: prev}
	}

	s.add("put", 10, 2, Request{Kind: Put, Span: a, Value: "1"}, Response{})
	s.add("grant", 20, 2, Request{Kind: Grant, TTL: 2}, Response{Lease: 7, TTL: 2})
	s.add("txn", 30, 3, Request{
		Kind: Txn, If: []Compare{{Span: a, Target: pb.Compare_MOD, Mod: 2}},
		Then: []Request{
			{Kind: Put, Span: b, Value: "2", Lease: 7},
			{
				Kind: Txn,
				If:   []Compare{{Span: b, Target: pb.Compare_VALUE, Result: pb.Compare_NOT_EQUAL}},
				Else: []Request{{Kind: Put, Span: c, Value: "3", Lease: 7}},
			},
			{Kind: Range, Span: allKeys, Limit: 2},
		},
	}, Response{
		Succeeded: true,
		Responses: []Response{
			{Header: Header{Revision: 3}},
			{Responses: []Response{{Header: Header{Revision: 3}}}},
			{Header: Header{Revision: 3}, KVs: []KV{a2, b3}, Count: 3, More: true},
		},
	})
	s.add("unknown put", 40, 0, Request{Kind: Put, Span: a, Value: "4"}, Response{}).fail(unknown, rpctypes.ErrTimeout)
	s.add("lost put", 45, 0, Request{Kind: Put, Span: a, Value: "5"}, Response{}).fail(unknown, rpctypes.ErrTimeout)
	s.add("read", 50, 4, Request{Kind: Range, Span: a}, Response{KVs: []KV{a4}, Count: 1})
	s.add("old read", 60, 4, Request{Kind: Range, Span: a, Revision: 3}, Response{KVs: []KV{a2}, Count: 1})
	s.add("local read", 70, 3, Request{Kind: Range, Span: a, Serializable: true}, Response{KVs: []KV{a2}, Count: 1})
	s.add("next local read", 75, 3, Request{Kind: Range, Span: a, Serializable: true}, Response{KVs: []KV{a2}, Count: 1})
	s.add("compact", 80, 4, Request{Kind: Compact, Revision: 3}, Response{})
	s.add("compacted read", 90, 0, Request{Kind: Range, Span: a, Revision: 2}, Response{}).fail(failed,
		rpctypes.ErrCompacted)
	s.add("keepalive", 1000, 4, Request{Kind: KeepAlive, Lease: 7}, Response{Lease: 7, TTL: 2})
	s.add("quiet read", 2100, 4, Request{Kind: Range, Span: a}, Response{KVs: []KV{a4}, Count: 1})
	s.add("ttl", 2900, 4, Request{Kind: TimeToLive, Lease: 7, ListKeys: true},
		Response{Lease: 7, GrantedTTL: 2, Keys: []string{"b", "c"}})
	s.add("gone", 6000, 5, Request{Kind: TimeToLive, Lease: 7}, Response{Lease: 7, TTL: -1})
	s.add("unknown delete", 6100, 0, Request{Kind: Delete, Span: a}, Response{}).fail(unknown, rpctypes.ErrTimeout)
	s.add("last read", 6200, 6, Request{Kind: Range, Span: allKeys}, Response{})
	s.Restores = []Restore{
		{Interval: Interval{From: 7000 * milli, To: 7001 * milli}, Saved: Interval{From: 12 * milli, To: 13 * milli}, Acknowledged: true},
	}
	s.add("restored", 7100, restoreGap+6, Request{Kind: Range, Span: allKeys, Revision: restoreGap + 6},
		Response{KVs: []KV{a2}, Count: 1}).Mirror = true
	s.add("hash", 62, 4, Request{Kind: HashKV, Revision: 3}, Response{Hash: 3, HashRevision: 3, Compacted: -1}).Member = "m2"
	s.add("other hash", 77, 3, Request{Kind: Hash}, Response{Hash: 3})
	s.add("leases", 200, 4, Request{Kind: Leases}, Response{Leases: []int64{7}})
	s.add("users", 210, 4, Request{Kind: UserList}, Response{})
	s.add("catch-up", 7200, 0, Request{Kind: CatchUp}, Response{})

	mirror := s.add("mirror", 0, 0, Request{Kind: Watch}, Response{})
	mirror.Mirror = true
	mirror.Request.Stream = []Request{{Kind: CreateWatch, WatchID: 1, Span: allKeys, Start: 2}}
	mirror.Messages = []Message{
		{At: 1, ID: 1, Revision: 1, Created: true},
		{At: 48 * milli, ID: 1, Revision: 4, Events: []Event{{KV: a2}, {KV: b3}, {KV: c3}, {KV: a4}}},
		{At: 5900 * milli, ID: 1, Revision: 5, Events: []Event{deleted("b", 5, KV{}), deleted("c", 5, KV{})}},
		{At: 6150 * milli, ID: 1, Revision: 6, Events: []Event{deleted("a", 6, KV{})}},
		{At: 7050 * milli, ID: 1, Canceled: true, Compacted: restoreGap + 6},
	}
	watch := s.add("watch", 100, 0, Request{Kind: Watch}, Response{})
	watch.Request.Stream = []Request{
		{Kind: CreateWatch, WatchID: 1, Span: Span{Key: "b", End: "d"}, Start: 3, PrevKV: true, Fragment: true},
		{Kind: CreateWatch, WatchID: 2, Span: a, Start: 2},
		{Kind: CreateWatch, WatchID: 3, Span: a, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE}},
		{Kind: RequestProgress},
	}
	watch.Messages = []Message{
		{At: 101 * milli, ID: 1, Revision: 4, Created: true},
		{At: 102 * milli, ID: 2, Revision: 4, Created: true},
		{At: 103 * milli, ID: 2, Canceled: true, Compacted: 3},
		{At: 104 * milli, ID: 1, Revision: 3, Events: []Event{{KV: b3}}, Fragment: true},
		{At: 105 * milli, ID: 1, Revision: 3, Events: []Event{{KV: c3}}},
		{At: 106 * milli, ID: 3, Revision: 4, Created: true},
		{At: 5901 * milli, ID: 1, Revision: 5, Events: []Event{deleted("b", 5, b3), deleted("c", 5, c3)}},
		{At: 6300 * milli, ID: allWatches, Revision: 6},
	}
	return s
}

// forbid lets all operations use all keys, except that the named one may not use key.
func (s *sample) forbid(name, key string) {
	restricted := &kernelaccess.Access{
		Enabled: true,
		Tokens:  []kernelaccess.Token{{ID: "t", Role: "r"}},
		Roles: []kernelaccess.Role{{Name: "r", Ranges: []kernelaccess.RangePermission{
			{Span: mvcc.Span{Key: lowestKey, End: key}, Read: true, Write: true},
			{Span: mvcc.Span{Key: key + "\x00", End: unbounded}, Read: true, Write: true},
		}}},
	}
	s.Access = func(o *Op, _ AccessSource, _ Interval) []*access.State {
		if name != "" && o == s.named[name] {
			return []*access.State{{Access: restricted}}
		}
		return []*access.State{{Access: new(kernelaccess.Access)}}
	}
}

func (s *sample) message(i int) *Message { return &s.named["watch"].Messages[i] }

func (s *sample) drop(stream string, i int) {
	s.named[stream].Messages = slices.Delete(s.named[stream].Messages, i, i+1)
}

func (s *sample) moveTo(name string, at int64) {
	s.named[name].Call = at * milli
	s.named[name].Return = (at + 1) * milli
}

func TestCorrectV3HistoryPassesCheckers(t *testing.T) {
	for _, res := range Check(newSample().History) {
		assert.Empty(t, res.Findings, res.Checker)
		assert.Equal(t, res.Checker != electionChecker && res.Checker != repairChecker, res.Checked > 0, res.Checker)
		assert.False(t, res.TimedOut, res.Checker)
	}
}

func TestV3CheckersDetectViolations(t *testing.T) {
	for _, c := range []struct {
		name, checker, finding string
		spoil                  func(*sample)
	}{
		{
			name:    "stale read",
			checker: revisionChecker,
			finding: "had already seen revision 4",
			spoil:   func(s *sample) { s.named["next local read"].Request.Serializable = false },
		},
		{
			name:    "local read goes back",
			checker: revisionChecker,
			finding: "had already seen revision 3",
			spoil:   func(s *sample) { s.named["next local read"].Revision = 2 },
		},
		{
			name:    "local read lacks a write from before the start",
			checker: revisionChecker,
			finding: "had seen revision 4 before m1 started",
			spoil:   func(s *sample) { s.named["next local read"].Started = 74 * milli },
		},
		{
			name:    "watch lacks a write from before the start",
			checker: watchChecker,
			finding: "had seen revision 4 before m2 started",
			spoil: func(s *sample) {
				s.named["watch"].Member = "m2"
				s.named["watch"].Started = 99 * milli
				s.message(0).Revision = 3
			},
		},
		{
			name:    "revision used twice",
			checker: revisionChecker,
			finding: "both created",
			spoil:   func(s *sample) { s.add("", 10, 2, Request{Kind: Put, Span: Span{Key: "x"}}, Response{}) },
		},
		{
			name:    "restore without a jump",
			checker: revisionChecker,
			finding: "although a restore",
			spoil:   func(s *sample) { s.add("", 7010, 6, Request{Kind: Range}, Response{}) },
		},
		{
			name:    "restore loses keys",
			checker: revisionChecker,
			finding: "no restored archive",
			spoil:   func(s *sample) { s.named["restored"].Response = Response{} },
		},

		{
			name:    "wrong branch",
			checker: TxnChecker,
			finding: "took the wrong branch",
			spoil:   func(s *sample) { s.named["txn"].Request.If[0].Mod = 1 },
		},
		{
			name:    "wrong effect",
			checker: TxnChecker,
			finding: "made the wrong changes",
			spoil:   func(s *sample) { s.named["put"].Request.Value = "other" },
		},
		{
			name:    "failed write applied",
			checker: TxnChecker,
			finding: "explains revision 4",
			spoil:   func(s *sample) { s.named["unknown put"].Outcome = failed },
		},
		{
			name:    "applied before its call",
			checker: TxnChecker,
			finding: "explains revision 6",
			spoil:   func(s *sample) { s.moveTo("unknown delete", 6160) },
		},
		{
			name:    "lease keys removed separately",
			checker: TxnChecker,
			finding: "explains revision 5",
			spoil: func(s *sample) {
				m := &s.named["mirror"].Messages[2]
				m.Events = m.Events[:1]
				s.named["last read"].Outcome = failed
			},
		},

		{
			name:    "wrong old read",
			checker: readChecker,
			finding: `kvs[0].value is "1"; expected "4"`,
			spoil:   func(s *sample) { s.named["old read"].Request.Revision = 4 },
		},
		{
			name:    "wrong local read",
			checker: readChecker,
			finding: `kvs[0].value is "1"; expected "4"`,
			spoil:   func(s *sample) { s.named["next local read"].Revision = 4 },
		},
		{
			name:    "false compaction",
			checker: errorChecker,
			finding: "unjustified",
			spoil:   func(s *sample) { s.named["compacted read"].Request.Revision = 3 },
		},
		{
			name:    "compaction ignored",
			checker: readChecker,
			finding: "had been compacted",
			spoil:   func(s *sample) { s.moveTo("old read", 95); s.named["old read"].Request.Revision = 2 },
		},
		{
			name:    "false future",
			checker: errorChecker,
			finding: "unjustified",
			spoil:   func(s *sample) { s.named["old read"].fail(failed, rpctypes.ErrFutureRev) },
		},
		{
			name:    "invalid request accepted",
			checker: errorChecker,
			finding: "it is invalid",
			spoil:   func(s *sample) { s.named["txn"].Request.Then[0].Key = "c" },
		},
		{
			name:    "wrong sort order",
			checker: TxnChecker,
			finding: "expected",
			spoil:   func(s *sample) { s.named["txn"].Request.Then[2].SortOrder = pb.RangeRequest_DESCEND },
		},
		{
			name:    "unexpected error",
			checker: errorChecker,
			finding: "unjustified",
			spoil:   func(s *sample) { s.named["old read"].fail(failed, rpctypes.ErrEmptyKey) },
		},

		{
			name:    "not created",
			checker: watchChecker,
			finding: "confirm the creation",
			spoil:   func(s *sample) { s.drop("watch", 0) },
		},
		{
			name:    "event at the compacted revision lost",
			checker: watchChecker,
			finding: "skipped revision 3",
			spoil:   func(s *sample) { s.drop("watch", 3); s.drop("watch", 3) },
		},
		{
			name:    "gap in the mirror",
			checker: watchChecker,
			finding: "skipped revision 5",
			spoil:   func(s *sample) { s.drop("mirror", 2) },
		},
		{
			name:    "duplicate",
			checker: watchChecker,
			finding: "after reaching",
			spoil:   func(s *sample) { *s.message(7) = *s.message(6) },
		},
		{
			name:    "split revision",
			checker: watchChecker,
			finding: "wrong events for revision 3",
			spoil:   func(s *sample) { s.message(3).Fragment = false },
		},
		{
			name:    "wrong previous value",
			checker: watchChecker,
			finding: "events[0].prev.value",
			spoil:   func(s *sample) { s.message(6).Events[0].Prev.Value = "x" },
		},
		{
			name:    "compaction takes the previous value from a running watch",
			checker: watchChecker,
			finding: "wrong events for revision 5",
			spoil: func(s *sample) {
				s.named["watch"].SnapshotLoads = []Interval{{From: 0, To: never}} // not even then
				s.add("", 5850, 5, Request{Kind: Compact, Revision: 5}, Response{})
				s.message(6).Events = s.named["mirror"].Messages[2].Events
			},
		},
		{
			name:    "compacted previous value",
			checker: watchChecker,
			finding: "wrong events for revision 5",
			spoil: func(s *sample) {
				s.add("", 6010, 5, Request{Kind: Compact, Revision: 5}, Response{})
				late := s.add("", 6020, 0, Request{Kind: Watch}, Response{})
				late.Request.Stream = []Request{{Kind: CreateWatch, WatchID: 1, Span: allKeys, Start: 5, PrevKV: true}}
				late.Messages = []Message{
					{At: 6021 * milli, ID: 1, Revision: 5, Created: true},
					{At: 6022 * milli, ID: 1, Revision: 5, Events: s.message(6).Events},
				}
			},
		},
		{
			name:    "filter ignored",
			checker: watchChecker,
			finding: "expected none",
			spoil:   func(s *sample) { *s.message(7) = s.named["mirror"].Messages[3]; s.message(7).ID = 3 },
		},
		{
			name:    "progress overtakes",
			checker: watchChecker,
			finding: "progress up to revision 6, but it skipped revision 5",
			spoil:   func(s *sample) { s.drop("watch", 6) },
		},
		{
			name:    "progress below the start",
			checker: watchChecker,
			finding: "below its start",
			spoil:   func(s *sample) { s.named["watch"].Request.Stream[2].Start = 7 },
		},
		{
			name:    "false compaction of a watch",
			checker: watchChecker,
			finding: "compaction",
			spoil:   func(s *sample) { s.message(2).Compacted = 4 },
		},
		{
			name:    "watch survives a restore",
			checker: watchChecker,
			finding: "restore",
			spoil:   func(s *sample) { s.message(7).Revision = restoreGap + 6 },
		},

		{
			name:    "forbidden key in an inner branch",
			checker: permissionsChecker,
			finding: "do not allow",
			spoil:   func(s *sample) { s.forbid("txn", "c") },
		},
		{
			name:    "forbidden key of a lease",
			checker: permissionsChecker,
			finding: "do not allow",
			spoil:   func(s *sample) { s.forbid("keepalive", "b") },
		},
		{
			name:    "forbidden event",
			checker: permissionsChecker,
			finding: "not been allowed to read",
			spoil:   func(s *sample) { s.forbid("watch", "b") },
		},
		{
			name:    "false denial",
			checker: permissionsChecker,
			finding: "in effect allow it",
			spoil:   func(s *sample) { s.named["read"].fail(failed, rpctypes.ErrPermissionDenied) },
		},

		{
			name:    "early expiry",
			checker: leaseChecker,
			finding: "to last until 3.0",
			spoil:   func(s *sample) { s.named["mirror"].Messages[2].At = 2950 * milli },
		},
		{
			name:    "lease returns",
			checker: leaseChecker,
			finding: "had ended by",
			spoil: func(s *sample) {
				s.add("", 6400, 6, Request{Kind: TimeToLive, Lease: 7}, Response{Lease: 7, GrantedTTL: 2})
			},
		},
		{
			name:    "keys outlive the lease",
			checker: leaseChecker,
			finding: "has the keys",
			spoil:   func(s *sample) { s.named["gone"].Revision = 4 },
		},
		{
			name:    "repeated ID",
			checker: leaseChecker,
			finding: "new ID",
			spoil:   func(s *sample) { s.add("", 6400, 6, Request{Kind: Grant, TTL: 2}, Response{Lease: 7, TTL: 2}) },
		},

		{
			name:    "quota exceeded",
			checker: TxnChecker,
			finding: "the quota is",
			spoil:   func(s *sample) { s.Quota = 200 },
		},
		{
			name:    "wrong inner header",
			checker: TxnChecker,
			finding: "expected",
			spoil:   func(s *sample) { s.named["txn"].Response.Responses[0].Header.Revision = 2 },
		},
		{
			name:    "missing key kept",
			checker: TxnChecker,
			finding: "is missing",
			spoil:   func(s *sample) { s.named["put"].Request.IgnoreLease = true },
		},
		{
			name:    "no space for an equal size",
			checker: errorChecker,
			finding: "unjustified",
			spoil:   func(s *sample) { s.named["lost put"].fail(failed, rpctypes.ErrNoSpace) },
		},
		{
			name:    "duplicate watch ID",
			checker: watchChecker,
			finding: "duplicate watch ID",
			spoil:   func(s *sample) { s.named["watch"].Request.Stream[2].WatchID = 1 },
		},
		{
			name:    "wrong automatic watch ID",
			checker: watchChecker,
			finding: "of watch 0",
			spoil:   func(s *sample) { s.named["watch"].Request.Stream[2].WatchID = 0 },
		},
		{
			name:    "unrequested progress",
			checker: watchChecker,
			finding: "did not request progress",
			spoil:   func(s *sample) { s.message(7).ID = 3 },
		},
		{
			name:    "lease not listed",
			checker: leaseChecker,
			finding: "omits",
			spoil:   func(s *sample) { s.named["leases"].Response.Leases = nil },
		},
		{
			name:    "unknown lease listed",
			checker: leaseChecker,
			finding: "not been granted",
			spoil:   func(s *sample) { s.named["leases"].Response.Leases = []int64{7, 8} },
		},
		{
			name:    "remaining TTL too low",
			checker: leaseChecker,
			finding: "only 0 s left",
			spoil:   func(s *sample) { s.moveTo("ttl", 1100) },
		},
		{
			name:    "members hash differently",
			checker: statusChecker,
			finding: "for the same keys",
			spoil:   func(s *sample) { s.named["hash"].Response.Hash++ },
		},
		{
			name:    "hash ignores a change",
			checker: statusChecker,
			finding: "for different keys",
			spoil:   func(s *sample) { s.named["other hash"].Revision = 4 },
		},
		{
			name:    "term decreases",
			checker: statusChecker,
			finding: "returned term 1",
			spoil:   func(s *sample) { s.named["read"].Term = 2 },
		},
		{
			name:    "root role not required",
			checker: permissionsChecker,
			finding: "do not allow",
			spoil:   func(s *sample) { s.forbid("users", "x") },
		},
		{
			name:    "wrong users",
			checker: permissionsChecker,
			finding: "does not match",
			spoil:   func(s *sample) { s.named["users"].Response.Names = []string{"x"} },
		},

		{name: "progress request ignored", checker: watchChecker, finding: "did not respond", spoil: func(s *sample) {
			watch := s.named["watch"]
			requests := watch.Request.Stream
			requests[2].Progress = true
			requests[2], requests[3] = requests[3], requests[2]
			s.message(7).ID = 3
			watch.Messages = append(watch.Messages, *s.message(7))
		}},
		{
			name:    "no catch-up",
			checker: ServiceChecker,
			finding: "did not serve",
			spoil:   func(s *sample) { s.named["catch-up"].Outcome = failed },
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSample()
			c.spoil(s)
			all := Check(s.History)
			findings := all[slices.IndexFunc(all, func(r Result) bool { return r.Checker == c.checker })].Findings
			require.NotEmpty(t, findings, "%+v", all)
			assert.Contains(t, findings[0].Detail, c.finding)
		})
	}
}

func TestMatchingReassignsEarlierRevisions(t *testing.T) {
	a, b := new(Op), new(Op)
	m := matching{candidates: map[int64][]*Op{1: {a, b}, 2: {a}, 3: {a, b}}, created: map[*Op]int64{}}
	require.True(t, m.assign(1, map[*Op]bool{}))
	require.True(t, m.assign(2, map[*Op]bool{}))
	assert.False(t, m.assign(3, map[*Op]bool{}))
	assert.Equal(t, map[*Op]int64{a: 2, b: 1}, m.created)
}

// A request with an unknown outcome can explain either of two revisions, but not both.
func TestCheckerAppliesWriteWithUnknownOutcomeAtMostOnce(t *testing.T) {
	s := &sample{named: map[string]*Op{}}
	a := Span{Key: "a"}
	mirror := s.add("", 0, 0, Request{Kind: Watch}, Response{})
	mirror.Mirror = true
	mirror.Request = watchOf(allKeys, 2).Request
	mirror.Messages = []Message{{At: 1, Revision: 1, Created: true}}
	for _, r := range []int64{2, 4} {
		s.add("", r*10, r, Request{Kind: Put, Span: a}, Response{})
		events := []Event{
			{KV: KV{Key: "a", Value: "", Create: r, Mod: r, Version: 1, Lease: 0}},
			{KV: KV{Key: "a", Mod: r + 1}, Deleted: true},
		}
		mirror.Messages = append(mirror.Messages, Message{At: (r*10 + 5) * milli, Revision: r + 1, Events: events})
	}
	findings := func() []*anomaly.Finding { return Check(s.History)[3].Findings }
	s.add("", 1, 0, Request{Kind: Delete, Span: a}, Response{}).fail(unknown, rpctypes.ErrTimeout)
	require.Len(t, findings(), 1)
	assert.Contains(t, findings()[0].Detail, "took effect twice")
	s.add("", 30, 0, Request{Kind: Delete, Span: allKeys}, Response{}).fail(unknown, rpctypes.ErrTimeout)
	assert.Empty(t, findings())
}
