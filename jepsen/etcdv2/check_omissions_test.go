package etcdv2

import (
	"testing"

	"holdfast/jepsen"

	"github.com/stretchr/testify/require"
)

// Tests for responses that omit fields but contain no wrong values.

func omitsFields(s *runBuilder) {
	everything(s)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/o/k", Arg: "o-1"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/o/k", Arg: "o-2"})
	s.do(jepsen.Operation{Op: jepsen.Delete, Key: "/o/k"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/o/d/x", Arg: "o-3"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/o/d"})
	s.do(jepsen.Operation{Op: jepsen.List, Key: "/o/d"})
	s.do(jepsen.Operation{Op: jepsen.Refresh, Key: "/o/d", TTL: 100})
	s.do(jepsen.Operation{Op: jepsen.Refresh, Key: "/o/d/x", TTL: 90})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/o/d/x"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/o/d"})
	s.do(jepsen.Operation{Op: jepsen.List, Key: "/o"})
	s.do(jepsen.Operation{Op: jepsen.CAD, Key: "/o/d/x", Condition: jepsen.Condition{PrevIndex: 1}}) // 101
	s.do(jepsen.Operation{Op: jepsen.List, Key: "/"})
	s.do(jepsen.Operation{Op: jepsen.RemoveAll, Key: "/o"})
}

// last returns the last operation of kind k on key.
func last(s *runBuilder, k jepsen.Kind, key string) *jepsen.Operation {
	for i := len(s.Run.History) - 1; i >= 0; i-- {
		if o := &s.Run.History[i]; o.Op == k && o.Key == key {
			return o
		}
	}
	s.T.Fatalf("no %s of %s", k, key)
	return nil
}

func TestOrderCheckerDetectsMissingResponseFields(t *testing.T) {
	shows := func(o *jepsen.Operation, v string) { o.Echoed = &v }
	requireDetects(t, "order", omitsFields, []corruption{
		{
			name:     "a write has no createdIndex",
			describe: func(s *runBuilder) { find(s, jepsen.Write, jepsen.OK).CreatedIndex = 0 },
			want:     "createdIndex 0",
		},
		{
			name:     "an in-order create has no createdIndex",
			describe: func(s *runBuilder) { find(s, jepsen.InOrder, jepsen.OK).CreatedIndex = 0 },
			want:     "createdIndex 0",
		},
		{
			name:     "a delete has no createdIndex",
			describe: func(s *runBuilder) { last(s, jepsen.Delete, "/o/k").CreatedIndex = 0 },
			want:     "createdIndex 0",
		},
		{name: "a write over a key has no prevNode", describe: func(s *runBuilder) {
			o := last(s, jepsen.Write, "/o/k")
			o.PrevModified = 0
			o.Result = ""
		}, want: "replacing index 0"},
		{
			name:     "its prevNode has no value",
			describe: func(s *runBuilder) { last(s, jepsen.Write, "/o/k").Result = "" },
			want:     `reports replacing ""`,
		},
		{
			name:     "its prevNode has another value",
			describe: func(s *runBuilder) { last(s, jepsen.Write, "/o/k").Result = "o-0" },
			want:     `reports replacing "o-0"`,
		},
		{
			name:     "an update has no prevNode",
			describe: func(s *runBuilder) { find(s, jepsen.Update, jepsen.OK).PrevModified = 0 },
			want:     "replacing index 0",
		},
		{
			name:     "a swap has no prevNode",
			describe: func(s *runBuilder) { find(s, jepsen.CAS, jepsen.OK).PrevModified = 0 },
			want:     "replacing index 0",
		},
		{
			name:     "a delete has no prevNode",
			describe: func(s *runBuilder) { last(s, jepsen.Delete, "/o/k").PrevModified = 0 },
			want:     "replacing index 0",
		},
		{
			name:     "a compare-and-delete has no prevNode",
			describe: func(s *runBuilder) { find(s, jepsen.CAD, jepsen.OK).PrevModified = 0 },
			want:     "replacing index 0",
		},
		{
			name:     "a refresh has no prevNode",
			describe: func(s *runBuilder) { find(s, jepsen.Refresh, jepsen.OK).PrevModified = 0 },
			want:     "replacing index 0",
		},
		{
			name:     "the removal of a directory has no prevNode",
			describe: func(s *runBuilder) { find(s, jepsen.RemoveAll, jepsen.OK).PrevModified = 0 },
			want:     "replacing index 0",
		},
		{
			name:     "a write shows another value",
			describe: func(s *runBuilder) { shows(last(s, jepsen.Write, "/o/k"), "o-1") },
			want:     `has the value "o-1"`,
		},
		{
			name:     "a write shows no value",
			describe: func(s *runBuilder) { shows(find(s, jepsen.Write, jepsen.OK), "") },
			want:     `has the value ""`,
		},
		{
			name:     "a refresh shows another value",
			describe: func(s *runBuilder) { shows(last(s, jepsen.Refresh, "/o/d/x"), "") },
			want:     `has the value ""`,
		},
		{
			name:     "a delete shows a value",
			describe: func(s *runBuilder) { shows(last(s, jepsen.Delete, "/o/k"), "o-2") },
			want:     `has the value "o-2"`,
		},
		{
			name:     "a directory has no dir flag",
			describe: func(s *runBuilder) { find(s, jepsen.MakeDir, jepsen.OK).Dir = false },
			want:     "the response has dir=false",
		},
		{
			name:     "a change has no action",
			describe: func(s *runBuilder) { find(s, jepsen.Write, jepsen.OK).Action = "" },
			want:     `has action ""`,
		},
		{name: "a change has no key", describe: func(s *runBuilder) { find(s, jepsen.Write, jepsen.OK).Node = "/" }, want: "has key /"},
		{
			name:     "an in-order create shows the directory",
			describe: func(s *runBuilder) { find(s, jepsen.InOrder, jepsen.OK).Node = "" },
			want:     "has key /q",
		},
		{
			name:     "a change has no X-Etcd-Index",
			describe: func(s *runBuilder) { find(s, jepsen.Write, jepsen.OK).EtcdIndex = 0 },
			want:     "has X-Etcd-Index 0",
		},
		{
			name:     "a change has no modifiedIndex",
			describe: func(s *runBuilder) { find(s, jepsen.Write, jepsen.OK).ModifiedIndex = 0 },
			want:     "acknowledged without an index",
		},
		{
			name:     "a read has no X-Etcd-Index",
			describe: func(s *runBuilder) { find(s, jepsen.Read, jepsen.OK).EtcdIndex = 0 },
			want:     "a response without an index",
		},
		{
			name:     "a rejection has no index",
			describe: func(s *runBuilder) { find(s, jepsen.Create, jepsen.Fail).EtcdIndex = 0 },
			want:     "a response without an index",
		},
		{
			name:     "a read has no modifiedIndex",
			describe: func(s *runBuilder) { find(s, jepsen.Read, jepsen.OK).ModifiedIndex = 0 },
			want:     "from index 0 (created",
		},
		{
			name:     "a read has no createdIndex",
			describe: func(s *runBuilder) { find(s, jepsen.LocalRead, jepsen.OK).CreatedIndex = 0 },
			want:     "(created at 0)",
		},
		{
			name:     "a read shows another key",
			describe: func(s *runBuilder) { find(s, jepsen.Read, jepsen.OK).Node = "/o" },
			want:     "a different node",
		},
		{
			name:     "a listing has no dir flag",
			describe: func(s *runBuilder) { last(s, jepsen.List, "/o/d").Dir = false },
			want:     "returned dir=false",
		},
		{
			name:     "a failed swap omits the actual value",
			describe: func(s *runBuilder) { find(s, jepsen.CAS, jepsen.Fail).Result = "" },
			want:     "reported the current value as",
		},
		{
			name:     "a failed delete omits the actual value",
			describe: func(s *runBuilder) { last(s, jepsen.CAD, "/o/d/x").PrevModified = 0 },
			want:     "reported the current value as",
		},
		{
			name:     "a permanent directory reports a TTL",
			describe: func(s *runBuilder) { last(s, jepsen.List, "/o/d").TTLLeft = 3 },
			want:     "the key had no TTL",
		},
		{name: "a listing reports a TTL for a permanent directory", describe: func(s *runBuilder) {
			o := &s.Run.History[s.do(jepsen.Operation{Op: jepsen.List, Key: "/"})]
			for i := range o.Nodes {
				o.Nodes[i].TTLLeft = 3
			}
		}, want: "the key had no TTL"},
	})
}

func TestTTLCheckerDetectsMissingFields(t *testing.T) {
	requireDetects(t, "ttl", omitsFields, []corruption{
		{
			name:     "a write shows no ttl",
			describe: func(s *runBuilder) { last(s, jepsen.Write, "/a/t").TTLLeft = 0 },
			want:     "(0 if none)",
		},
		{
			name:     "a refresh shows no ttl",
			describe: func(s *runBuilder) { last(s, jepsen.Refresh, "/o/d/x").TTLLeft = 0 },
			want:     "(0 if none)",
		},
		{
			name:     "a refresh reports a shorter TTL than requested",
			describe: func(s *runBuilder) { last(s, jepsen.Refresh, "/o/d/x").TTLLeft = 89 },
			want:     "a TTL of 89 s",
		},
		{
			name:     "a read shows no ttl",
			describe: func(s *runBuilder) { last(s, jepsen.Read, "/o/d/x").TTLLeft = 0 },
			want:     "of which at least",
		},
		{
			name:     "a read reports too short a TTL",
			describe: func(s *runBuilder) { last(s, jepsen.Read, "/o/d/x").TTLLeft = 80 },
			want:     "of which at least",
		},
		{name: "a listing shows no ttl", describe: func(s *runBuilder) {
			o := last(s, jepsen.List, "/o")
			for i := range o.Nodes {
				o.Nodes[i].TTLLeft = 0
			}
		}, want: "of which at least"},
	})
	s := newRunBuilder(t) // a key that may have expired can be omitted
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/t", Arg: "x", TTL: 1})
	s.Now += 500 * ms
	s.Run.History[s.do(jepsen.Operation{Op: jepsen.Read, Key: "/t"})].TTLLeft = 0
	require.Empty(t, findings(t, s.End(), "ttl"))
}

func TestWatchCheckerDetectsMissingFields(t *testing.T) {
	requireDetects(t, "watch", watches1, []corruption{
		{
			name:     "an event has no createdIndex",
			describe: func(s *runBuilder) { watchAt(s, 0).Events[0].CreatedIndex = 0 },
			want:     "the log contains",
		},
		{
			name:     "an event has no prevNode",
			describe: func(s *runBuilder) { watchAt(s, 5).Events[0].PrevIndex = 0 },
			want:     "the log contains",
		},
		{name: "the prevNode of an event has no value", describe: func(s *runBuilder) {
			for i := range watchAt(s, 6).Events {
				watchAt(s, 6).Events[i].PrevValue = ""
			}
		}, want: "the log contains"},
	})
}

// The search also checks the previous node reported in each response.
func TestLinearizabilityCheckerVerifiesPrevNode(t *testing.T) {
	good := func(s *runBuilder) {
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/r", Arg: "a"})
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/r", Arg: "b"})
		s.do(jepsen.Operation{Op: jepsen.Update, Key: "/r", Arg: "c"})
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/d/x", Arg: "d"})
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/d/x", Arg: "e"})
		s.do(jepsen.Operation{Op: jepsen.RemoveAll, Key: "/d"})
	}
	requireDetects(t, "linearizable", good, []corruption{
		{
			name:     "a write replaced another value",
			describe: func(s *runBuilder) { s.Run.History[1].Result = "z" },
			want:     "on /r",
		},
		{
			name:     "an update replaced another value",
			describe: func(s *runBuilder) { s.Run.History[2].Result = "a" },
			want:     "on /r",
		},
		{
			name:     "a first write replaced something",
			describe: func(s *runBuilder) { s.Run.History[0].Result = "z" },
			want:     "on /r",
		},
	})
	requireDetects(t, "order", good, []corruption{
		{
			name:     "below a directory that is removed",
			describe: func(s *runBuilder) { s.Run.History[4].Result = "z" },
			want:     `reports replacing "z"`,
		},
		{
			name:     "another index",
			describe: func(s *runBuilder) { s.Run.History[1].PrevModified++ },
			want:     "reports replacing index",
		},
		{
			name:     "an index without an event",
			describe: func(s *runBuilder) { s.Run.History[3].PrevModified = 1 },
			want:     "reports replacing index 1",
		},
	})
}

// A final read without an index does not prove that the acknowledged write survived.
func TestOrderCheckerDetectsMissingIndex(t *testing.T) {
	requireDetects(t, "order", confirmed, []corruption{
		{
			name:     "a read has no modifiedIndex",
			describe: func(s *runBuilder) { s.Run.History[4].ModifiedIndex = 0 },
			want:     "from index 0 ",
		},
	})
}
