package jepsen

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Tests for responses that omit fields but contain no wrong values.

func omitsFields(s *runBuilder) {
	everything(s)
	s.do(Operation{Op: Write, Key: "/o/k", Arg: "o-1"})
	s.do(Operation{Op: Write, Key: "/o/k", Arg: "o-2"})
	s.do(Operation{Op: Delete, Key: "/o/k"})
	s.do(Operation{Op: Write, Key: "/o/d/x", Arg: "o-3"})
	s.do(Operation{Op: Read, Key: "/o/d"})
	s.do(Operation{Op: List, Key: "/o/d"})
	s.do(Operation{Op: Refresh, Key: "/o/d", TTL: 100})
	s.do(Operation{Op: Refresh, Key: "/o/d/x", TTL: 90})
	s.do(Operation{Op: Read, Key: "/o/d/x"})
	s.do(Operation{Op: Read, Key: "/o/d"})
	s.do(Operation{Op: List, Key: "/o"})
	s.do(Operation{Op: CAD, Key: "/o/d/x", PrevIndex: 1}) // 101
	s.do(Operation{Op: List, Key: "/"})
	s.do(Operation{Op: RemoveAll, Key: "/o"})
}

// last returns the last operation of kind k on key.
func last(s *runBuilder, k Kind, key string) *Operation {
	for i := len(s.r.History) - 1; i >= 0; i-- {
		if o := &s.r.History[i]; o.Op == k && o.Key == key {
			return o
		}
	}
	s.t.Fatalf("no %s of %s", k, key)
	return nil
}

func TestOrderMissesWhatIsLeftOut(t *testing.T) {
	shows := func(o *Operation, v string) { o.Shown = &v }
	tellsApart(t, "order", omitsFields, []bend{
		{"a write has no createdIndex", func(s *runBuilder) { find(s, Write, OK).CreatedIndex = 0 }, "createdIndex 0"},
		{"an in-order create has no createdIndex", func(s *runBuilder) { find(s, InOrder, OK).CreatedIndex = 0 }, "createdIndex 0"},
		{"a delete has no createdIndex", func(s *runBuilder) { last(s, Delete, "/o/k").CreatedIndex = 0 }, "createdIndex 0"},
		{"a write over a key has no prevNode", func(s *runBuilder) {
			o := last(s, Write, "/o/k")
			o.PrevModified, o.Result = 0, ""
		}, "replacing index 0"},
		{"its prevNode has no value", func(s *runBuilder) { last(s, Write, "/o/k").Result = "" }, `reports replacing ""`},
		{"its prevNode has another value", func(s *runBuilder) { last(s, Write, "/o/k").Result = "o-0" }, `reports replacing "o-0"`},
		{"an update has no prevNode", func(s *runBuilder) { find(s, Update, OK).PrevModified = 0 }, "replacing index 0"},
		{"a swap has no prevNode", func(s *runBuilder) { find(s, CAS, OK).PrevModified = 0 }, "replacing index 0"},
		{"a delete has no prevNode", func(s *runBuilder) { last(s, Delete, "/o/k").PrevModified = 0 }, "replacing index 0"},
		{"a compare-and-delete has no prevNode", func(s *runBuilder) { find(s, CAD, OK).PrevModified = 0 }, "replacing index 0"},
		{"a refresh has no prevNode", func(s *runBuilder) { find(s, Refresh, OK).PrevModified = 0 }, "replacing index 0"},
		{"the removal of a directory has no prevNode", func(s *runBuilder) { find(s, RemoveAll, OK).PrevModified = 0 }, "replacing index 0"},
		{"a write shows another value", func(s *runBuilder) { shows(last(s, Write, "/o/k"), "o-1") }, `has the value "o-1"`},
		{"a write shows no value", func(s *runBuilder) { shows(find(s, Write, OK), "") }, `has the value ""`},
		{"a refresh shows another value", func(s *runBuilder) { shows(last(s, Refresh, "/o/d/x"), "") }, `has the value ""`},
		{"a delete shows a value", func(s *runBuilder) { shows(last(s, Delete, "/o/k"), "o-2") }, `has the value "o-2"`},
		{"a directory is not called one", func(s *runBuilder) { find(s, MakeDir, OK).Dir = false }, "the response has dir=false"},
		{"a change has no action", func(s *runBuilder) { find(s, Write, OK).Action = "" }, `has action ""`},
		{"a change has no key", func(s *runBuilder) { find(s, Write, OK).Node = "/" }, "has key /"},
		{"an in-order create shows the directory", func(s *runBuilder) { find(s, InOrder, OK).Node = "" }, "has key /q"},
		{"a change has no X-Etcd-Index", func(s *runBuilder) { find(s, Write, OK).EtcdIndex = 0 }, "has X-Etcd-Index 0"},
		{"a change has no modifiedIndex", func(s *runBuilder) { find(s, Write, OK).ModifiedIndex = 0 }, "acknowledged without an index"},
		{"a read has no X-Etcd-Index", func(s *runBuilder) { find(s, Read, OK).EtcdIndex = 0 }, "a response without an index"},
		{"a refusal has no index", func(s *runBuilder) { find(s, Create, Fail).EtcdIndex = 0 }, "a response without an index"},
		{"a read has no modifiedIndex", func(s *runBuilder) { find(s, Read, OK).ModifiedIndex = 0 }, "from index 0 (created"},
		{"a read has no createdIndex", func(s *runBuilder) { find(s, LocalRead, OK).CreatedIndex = 0 }, "(created at 0)"},
		{"a read shows another key", func(s *runBuilder) { find(s, Read, OK).Node = "/o" }, "a different node"},
		{"a listing is not called a directory", func(s *runBuilder) { last(s, List, "/o/d").Dir = false }, "returned dir=false"},
		{"a failed swap does not say what it met", func(s *runBuilder) { find(s, CAS, Fail).Result = "" }, "reported the current value as"},
		{"a failed delete does not say what it met", func(s *runBuilder) { last(s, CAD, "/o/d/x").PrevModified = 0 }, "reported the current value as"},
		{"a directory shows a ttl that it has not", func(s *runBuilder) { last(s, List, "/o/d").TTLLeft = 3 }, "the key had no TTL"},
		{"a listing a TTL of a directory that has none", func(s *runBuilder) {
			o := &s.r.History[s.do(Operation{Op: List, Key: "/"})]
			for i := range o.Nodes {
				o.Nodes[i].TTLLeft = 3
			}
		}, "the key had no TTL"},
	})
}

func TestTTLMissesWhatIsLeftOut(t *testing.T) {
	tellsApart(t, "ttl", omitsFields, []bend{
		{"a write shows no ttl", func(s *runBuilder) { last(s, Write, "/a/t").TTLLeft = 0 }, "(0 if none)"},
		{"a refresh shows no ttl", func(s *runBuilder) { last(s, Refresh, "/o/d/x").TTLLeft = 0 }, "(0 if none)"},
		{"a refresh shows less than it was given", func(s *runBuilder) { last(s, Refresh, "/o/d/x").TTLLeft = 89 }, "a TTL of 89 s"},
		{"a read shows no ttl", func(s *runBuilder) { last(s, Read, "/o/d/x").TTLLeft = 0 }, "of which at least"},
		{"a read shows too little", func(s *runBuilder) { last(s, Read, "/o/d/x").TTLLeft = 80 }, "of which at least"},
		{"a listing shows no ttl", func(s *runBuilder) {
			o := last(s, List, "/o")
			for i := range o.Nodes {
				o.Nodes[i].TTLLeft = 0
			}
		}, "of which at least"},
	})
	s := newRunBuilder(t) // a key that may have expired can be omitted
	s.do(Operation{Op: Write, Key: "/t", Arg: "x", TTL: 1})
	s.now += 500 * ms
	s.r.History[s.do(Operation{Op: Read, Key: "/t"})].TTLLeft = 0
	require.Empty(t, findings(t, s.end(), "ttl"))
}

// Only clock stalls during the lifetime of a key extend it.
func TestTTLGrantsStalls(t *testing.T) {
	late := func(stalls func(set int64) []Stall) []Finding {
		s := newRunBuilder(t)
		set := s.now
		s.do(Operation{Op: Write, Key: "/t/c", Arg: "v", TTL: 1})
		for range 12 {
			s.now += 500 * ms
			s.entry()
		}
		s.pass(time.Second)
		s.r.Stalls = stalls(set)
		return findings(t, s.end(), "ttl")
	}
	sec := 1000 * ms
	require.Empty(t, late(func(set int64) []Stall { return []Stall{{set + sec/2, set + 5*sec}} }))
	require.Empty(t, late(func(set int64) []Stall { return []Stall{{set - 3*sec, set + sec/2}, {set + sec, set + 2*sec}} }), "two that touch it")
	for name, stalls := range map[string]func(set int64) []Stall{
		"none":        func(int64) []Stall { return nil },
		"before":      func(set int64) []Stall { return []Stall{{set - 6*sec, set}} },
		"after":       func(set int64) []Stall { return []Stall{{set + 10*sec, set + 20*sec}} },
		"not so long": func(set int64) []Stall { return []Stall{{set + sec, set + 2*sec}} },
	} {
		found := late(stalls)
		require.NotEmpty(t, found, name)
		require.Contains(t, found[0].Detail, "expired late", name)
	}
}

func TestWatchMissesWhatIsLeftOut(t *testing.T) {
	tellsApart(t, "watch", watches1, []bend{
		{"an event has no createdIndex", func(s *runBuilder) { watchAt(s, 0).Events[0].CreatedIndex = 0 }, "the log contains"},
		{"an event has no prevNode", func(s *runBuilder) { watchAt(s, 5).Events[0].PrevIndex = 0 }, "the log contains"},
		{"the prevNode of an event has no value", func(s *runBuilder) {
			for i := range watchAt(s, 6).Events {
				watchAt(s, 6).Events[i].PrevValue = ""
			}
		}, "the log contains"},
	})
}

// The search also checks the previous node reported in each response.
func TestLinearizableReadsPrevNodes(t *testing.T) {
	good := func(s *runBuilder) {
		s.do(Operation{Op: Write, Key: "/r", Arg: "a"})
		s.do(Operation{Op: Write, Key: "/r", Arg: "b"})
		s.do(Operation{Op: Update, Key: "/r", Arg: "c"})
		s.do(Operation{Op: Write, Key: "/d/x", Arg: "d"})
		s.do(Operation{Op: Write, Key: "/d/x", Arg: "e"})
		s.do(Operation{Op: RemoveAll, Key: "/d"})
	}
	tellsApart(t, "linearizable", good, []bend{
		{"a write replaced another value", func(s *runBuilder) { s.r.History[1].Result = "z" }, "on /r"},
		{"an update replaced another value", func(s *runBuilder) { s.r.History[2].Result = "a" }, "on /r"},
		{"a first write replaced something", func(s *runBuilder) { s.r.History[0].Result = "z" }, "on /r"},
	})
	tellsApart(t, "order", good, []bend{
		{"below a directory that is removed", func(s *runBuilder) { s.r.History[4].Result = "z" }, `reports replacing "z"`},
		{"another index", func(s *runBuilder) { s.r.History[1].PrevModified++ }, "reports replacing index"},
		{"an index of nothing", func(s *runBuilder) { s.r.History[3].PrevModified = 1 }, "reports replacing index 1"},
	})
}

// A final read without an index does not prove that the acknowledged write survived.
func TestOrderDetectsAMissingIndex(t *testing.T) {
	tellsApart(t, "order", confirmed, []bend{
		{"a read has no modifiedIndex", func(s *runBuilder) { s.r.History[4].ModifiedIndex = 0 }, "from index 0 "},
	})
}

func TestTTLAllowsOnlyForStarvationDuringTheKeysLife(t *testing.T) {
	late := func(from, to int64) []Finding {
		s := newRunBuilder(t)
		s.r.Starvations = []Stall{{From: s.now + from, To: s.now + to}}
		s.do(Operation{Op: Write, Key: "/t/c", Arg: "v", TTL: 1})
		for range 12 {
			s.now += 500 * ms
			s.entry()
		}
		s.pass(time.Second)
		return findings(t, s.end(), "ttl")
	}
	require.Empty(t, late(0, 6000*ms))
	require.NotEmpty(t, late(-6000*ms, 100*ms))
}
