package etcdv2

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holdfast/jepsen"
)

const (
	at1 = "http://10.0.0.1:2379"
	at2 = "http://10.0.0.2:2379"
)

// everything adds a successful and a rejected request of each kind.
func everything(s *runBuilder) {
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/k", Arg: "p1-1"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/k"})
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/a/k", Arg: "p1-2"}) // 105
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/a/_hidden/x", Arg: "p1-3"})
	s.do(jepsen.Operation{Op: jepsen.Update, Key: "/a/k", Arg: "p1-4"})
	s.do(jepsen.Operation{Op: jepsen.Update, Key: "/a/none", Arg: "p1-5"}) // 100
	s.do(jepsen.Operation{Op: jepsen.CAS, Key: "/a/k", Arg: "p1-6", Condition: jepsen.Condition{Prev: "p1-4"}})
	s.do(jepsen.Operation{Op: jepsen.CAS, Key: "/a/k", Arg: "p1-7", Condition: jepsen.Condition{Prev: "p1-4"}}) // 101
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "p1-8"})                                            // 102
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/k/below", Arg: "p1-9"})                                    // 104
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/k/below"})                                                  // 104
	s.do(jepsen.Operation{Op: jepsen.Delete, Key: "/", Arg: ""})                                                // 107
	s.do(jepsen.Operation{Op: jepsen.MakeDir, Key: "/d"})
	s.do(jepsen.Operation{Op: jepsen.RemoveDir, Key: "/a"}) // 108
	s.do(jepsen.Operation{Op: jepsen.RemoveDir, Key: "/d"})
	s.do(jepsen.Operation{Op: jepsen.InOrder, Key: "/q", Arg: "p1-10"})
	s.do(jepsen.Operation{Op: jepsen.InOrder, Key: "/q", Arg: "p1-11"})
	s.do(jepsen.Operation{Op: jepsen.List, Key: "/q"})
	s.do(jepsen.Operation{Op: jepsen.List, Key: "/"})
	s.do(jepsen.Operation{Op: jepsen.List, Key: "/none"})
	s.do(jepsen.Operation{Op: jepsen.LocalList, Key: "/a"})
	s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/a/k", Member: at1})
	s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/k", Arg: "p1-12"}))
	s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Delete, Key: "/a/k"}))
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/k"})
	s.Run.History = append(s.Run.History, jepsen.Operation{
		Process: 9,
		Call:    s.Now,
		Return:  s.Now + 1,
		Op:      jepsen.Write,
		Key:     "/a/k",
		Arg:     "p9-1",
		Outcome: jepsen.Unknown,
	})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/t", Arg: "p1-13", TTL: 2})
	s.do(jepsen.Operation{Op: jepsen.Refresh, Key: "/a/t", TTL: 3})
	s.Pass(4 * time.Second)
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/t"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/k", Arg: "p1-14"})
	s.do(jepsen.Operation{Op: jepsen.CAD, Key: "/a/k", Condition: jepsen.Condition{Prev: "p1-14"}})
	s.do(jepsen.Operation{Op: jepsen.RemoveAll, Key: "/a"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/_hidden/x"})
}

// find returns the first operation with the given kind and outcome.
func find(s *runBuilder, k jepsen.Kind, outcome jepsen.Outcome) *jepsen.Operation {
	for i := range s.Run.History {
		if o := &s.Run.History[i]; o.Op == k && o.Outcome == outcome {
			return o
		}
	}
	s.T.Fatalf("no %s that is %s", k, outcome)
	return nil
}

// eachEvent changes an event of the log in the same way on all members.
func eachEvent(s *runBuilder, match func(e *jepsen.Event) bool, change func(e *jepsen.Event)) {
	n := 0
	for i := range s.Run.Commits {
		for j := range s.Run.Commits[i].Events {
			if e := &s.Run.Commits[i].Events[j]; match(e) {
				change(e)
				n++
			}
		}
	}
	require.NotZero(s.T, n, "no event matches")
}

func action(name string) func(*jepsen.Event) bool {
	return func(e *jepsen.Event) bool { return e.Action == name }
}

func TestOrderCheckerDetectsViolations(t *testing.T) {
	requireDetects(t, "order", everything, []corruption{
		{name: "a member has another event", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			s.Run.Commits[len(s.Run.Commits)-1].Events[0].Key = "/elsewhere"
		}, want: "members disagree"},
		{name: "an acknowledged write was never applied", describe: func(s *runBuilder) {
			i := s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			s.Run.Commits = s.Run.Commits[:len(s.Run.Commits)-3]
			s.Run.History[i].Return++
		}, want: "no member applied"},
		{
			name:     "the response identifies another event",
			describe: func(s *runBuilder) { find(s, jepsen.CAS, jepsen.OK).ModifiedIndex = 1 },
			want:     "its action is",
		},
		{
			name:     "the response contains another key",
			describe: func(s *runBuilder) { find(s, jepsen.InOrder, jepsen.OK).Node = "/q/1" },
			want:     "the response has key /q/1",
		},
		{name: "an in-order create is another event, without a key", describe: func(s *runBuilder) {
			index := find(s, jepsen.InOrder, jepsen.OK).ModifiedIndex
			for _, k := range s.Run.Commits {
				for i := range k.Events {
					if e := &k.Events[i]; e.Index == index {
						*e = jepsen.Event{Index: index, Action: jepsen.ActionInternal}
					}
				}
			}
		}, want: "its action is"},
		{name: "two writes share an index", describe: func(s *runBuilder) {
			s.Run.History = append(s.Run.History, *find(s, jepsen.CAD, jepsen.OK))
		}, want: "and so was"},
		{name: "an event without a cause", describe: func(s *runBuilder) {
			find(s, jepsen.Write, jepsen.OK).Arg = "requested a different change"
		}, want: "its value is"},
		{name: "a client's operation is not known", describe: func(s *runBuilder) {
			*find(s, jepsen.Create, jepsen.OK) = *find(s, jepsen.Read, jepsen.OK)
		}, want: "has no cause"},
		{name: "a rejected write took effect", describe: func(s *runBuilder) {
			*find(s, jepsen.Update, jepsen.OK) = jepsen.Operation{
				Process:  1,
				Op:       jepsen.Update,
				Key:      "/a/k",
				Arg:      "p1-4",
				Outcome:  jepsen.Fail,
				Response: jepsen.Response{ErrorCode: 100, EtcdIndex: 4},
			}
		}, want: "was definitely rejected"},
		{name: "a write is applied twice", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			s.Run.History = s.Run.History[:len(s.Run.History)-1]
		}, want: "applied twice"},
		{name: "an unknown write is applied twice", describe: func(s *runBuilder) {
			s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"}))
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			s.Run.History = s.Run.History[:len(s.Run.History)-1]
		}, want: "applied twice"},
		{name: "an unknown delete happens twice", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Delete, Key: "/w"}))
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "y"})
			s.do(jepsen.Operation{Op: jepsen.Delete, Key: "/w"})
			s.Run.History = s.Run.History[:len(s.Run.History)-1]
		}, want: "has no cause"},
		{name: "an unknown write happens before its call", describe: func(s *runBuilder) {
			o := s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"}))
			o.Call = s.Now
			o.Return = s.Now + 1
		}, want: "before"},
		{name: "a confirmed write happens before its call", describe: func(s *runBuilder) {
			o := &s.Run.History[s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})]
			o.Call = s.Now
			o.Return = s.Now + 1
		}, want: "before the call"},
		{name: "a write is acknowledged before any member applied it", describe: func(s *runBuilder) {
			o := &s.Run.History[s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})]
			o.Return = o.Call + 1
		}, want: "before any member had applied it"},
		{name: "a compare with a value and an index reports only one", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			s.Run.History[s.do(jepsen.Operation{
				Op:        jepsen.CAS,
				Key:       "/w",
				Arg:       "z",
				Condition: jepsen.Condition{Prev: "y", PrevIndex: 1},
			})].PrevModified = 0
		}, want: "reported the current value as"},
		{name: "a value alone was compared", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			o := &s.Run.History[s.do(jepsen.Operation{Op: jepsen.CAS, Key: "/w", Arg: "z", Condition: jepsen.Condition{Prev: "x"}})]
			o.PrevIndex = 1
		}, want: "it replaces index"},
		{name: "a swap of an absent value", describe: func(s *runBuilder) {
			eachEvent(s, action(jepsen.ActionCAS), func(e *jepsen.Event) { e.PrevValue = "p1-1" })
			find(s, jepsen.CAS, jepsen.OK).Prev = "p1-1"
			find(s, jepsen.CAS, jepsen.OK).Result = "p1-1"
		}, want: "is not valid in the preceding state"},
		{name: "a create over an existing key", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			o := &s.Run.History[s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "y"})]
			eachEvent(s, func(e *jepsen.Event) bool { return e.Value == "y" }, func(e *jepsen.Event) { e.Action = jepsen.ActionCreate })
			o.Op = jepsen.Create
			o.Action = jepsen.ActionCreate
		}, want: "it creates a key that has existed"},
		{name: "expiry of a key without a TTL", describe: func(s *runBuilder) {
			eachEvent(s, func(e *jepsen.Event) bool { return e.Key == "/a/t" && e.Action != jepsen.ActionExpire },
				func(e *jepsen.Event) { e.Deadline = 0 })
		}, want: "had no TTL"},
		{name: "expiry before the deadline", describe: func(s *runBuilder) {
			eachEvent(s, func(e *jepsen.Event) bool { return e.Key == "/a/t" && e.Action != jepsen.ActionExpire },
				func(e *jepsen.Event) { e.Deadline *= 2 })
		}, want: "deadline was cluster time"},
		{name: "a read is stale", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			i := s.do(jepsen.Operation{Op: jepsen.Read, Key: "/w"})
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "y"})
			o := s.Run.History[i]
			o.Call = s.Now
			o.Return = s.Now + 5
			s.Run.History = append(s.Run.History, o)
		}, want: "had been replaced 10ms earlier"},
		{name: "a reported TTL does not decrease", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x", TTL: 4})
			s.Pass(2 * time.Second)
			s.Run.History[s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/w"})].TTLLeft = 4
		}, want: "the remaining TTL was 2 s"},
		{name: "the ttl of a directory is shown too short", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.MakeDir, Key: "/w", TTL: 4})
			o := &s.Run.History[s.do(jepsen.Operation{Op: jepsen.List, Key: "/"})]
			o.Nodes[len(o.Nodes)-1].TTLLeft = 3
		}, want: "returned a TTL of 3 s (0 if none) for /w"},
		{
			name:     "a change reports another entry",
			describe: func(s *runBuilder) { find(s, jepsen.Write, jepsen.OK).RaftIndex++ },
			want:     "the response has X-Raft-Index",
		},
		{
			name:     "a change reports another term",
			describe: func(s *runBuilder) { find(s, jepsen.Write, jepsen.OK).RaftTerm = 0 },
			want:     "the response has X-Raft-Term 0",
		},
		{
			name:     "a read reports an entry of another state",
			describe: func(s *runBuilder) { find(s, jepsen.Read, jepsen.OK).RaftIndex-- },
			want:     "the store had a different index",
		},
		{
			name:     "a listing reports no entry",
			describe: func(s *runBuilder) { find(s, jepsen.LocalList, jepsen.OK).RaftIndex = 0 },
			want:     "X-Raft-Index 0 (0 if missing)",
		},
		{
			name:     "a read contradicts its index",
			describe: func(s *runBuilder) { find(s, jepsen.Read, jepsen.OK).Result = "p1-4" },
			want:     "the key held",
		},
		{name: "a read finds a deleted key", describe: func(s *runBuilder) {
			o := &s.Run.History[s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/k"})]
			o.Missing = false
			o.ErrorCode = 0
			o.Result = "p1-14"
		}, want: "returned success"},
		{name: "a read misses an existing key", describe: func(s *runBuilder) {
			o := find(s, jepsen.Read, jepsen.OK)
			o.Missing = true
			o.Result = ""
			o.ModifiedIndex = 0
		}, want: "expected success"},
		{
			name:     "a local read contradicts its index",
			describe: func(s *runBuilder) { find(s, jepsen.LocalRead, jepsen.OK).Result = "p1-1" },
			want:     "the key held",
		},
		{name: "a local read is from the future", describe: func(s *runBuilder) {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			i := s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/w"})
			s.Run.History[i].Call = 200 * ms
			s.Run.History[i].Return = 201 * ms
		}, want: "before any member had applied it"},
		{name: "a listing omits a key", describe: func(s *runBuilder) {
			o := find(s, jepsen.List, jepsen.OK)
			o.Nodes = o.Nodes[1:]
		}, want: "omitted /q/"},
		{name: "a listing contains a hidden key", describe: func(s *runBuilder) {
			o := find(s, jepsen.LocalList, jepsen.OK)
			o.Nodes = append(o.Nodes, jepsen.ListedNode{Key: "/a/_hidden", Dir: true, ModifiedIndex: 4, CreatedIndex: 4})
		}, want: "not visible"},
		{
			name:     "a listing shows an old value",
			describe: func(s *runBuilder) { find(s, jepsen.List, jepsen.OK).Nodes[0].Value = "old" },
			want:     "the key held",
		},
		{name: "a listing contains a duplicate", describe: func(s *runBuilder) {
			o := find(s, jepsen.List, jepsen.OK)
			o.Nodes[1] = o.Nodes[0]
		}, want: "twice"},
		{
			name:     "a rejection that the state does not justify",
			describe: func(s *runBuilder) { find(s, jepsen.Create, jepsen.Fail).EtcdIndex = 2 },
			want:     "expected success",
		},
		{
			name:     "a failed compare reports the wrong value",
			describe: func(s *runBuilder) { find(s, jepsen.CAS, jepsen.Fail).Result = "p1-1" },
			want:     "reported the current value as",
		},
		{
			name:     "a rejection with the wrong code",
			describe: func(s *runBuilder) { find(s, jepsen.RemoveDir, jepsen.Fail).ErrorCode = 100 },
			want:     "Directory not empty",
		},
		{name: "expiration times use another wall clock", describe: func(s *runBuilder) {
			s.Pass(5 * time.Second)
			s.Elect("n2", 3)
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x", TTL: 9})
			eachEvent(s, func(e *jepsen.Event) bool { return e.Value == "x" }, func(e *jepsen.Event) { e.Offset += 4e9 })
		}, want: "has a wall clock that implies a session start of"},
		{
			name:     "a rejection reports another key",
			describe: func(s *runBuilder) { find(s, jepsen.Create, jepsen.Fail).Node = "/a" },
			want:     "for /a; at index",
		},
		{name: "a not-found error reports another key", describe: func(s *runBuilder) {
			s.Run.History[s.do(jepsen.Operation{Op: jepsen.Read, Key: "/none/below"})].Node = ""
		}, want: "that result applies to /none"},
		{
			name:     "a watch reports an entry of another state",
			describe: func(s *runBuilder) { s.Run.History[s.poll(jepsen.Operation{Key: "/w"}, func() {})].RaftIndex = 1 },
			want:     "the store had a different index",
		},
		{
			name:     "a response at an index that no member reached",
			describe: func(s *runBuilder) { find(s, jepsen.Read, jepsen.OK).EtcdIndex = 1000 },
			want:     "which no member reached",
		},
		{name: "an in-order key with a wrong name", describe: func(s *runBuilder) {
			o := find(s, jepsen.InOrder, jepsen.OK)
			eachEvent(s, func(e *jepsen.Event) bool { return e.Index == o.ModifiedIndex }, func(e *jepsen.Event) { e.Key = "/q/1" })
			o.Node = "/q/1"
		}, want: "expected the name"},
		{name: "an index that no member reported", describe: func(s *runBuilder) {
			last := s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "y"})
			s.Run.History = append(s.Run.History[:last], s.Run.History[last+1:]...)
			n := len(s.Run.Commits)
			s.Run.Commits = append(s.Run.Commits[:n-6], s.Run.Commits[n-3:]...)
		}, want: "is missing"},
	})
}

// An event without a cause is not a violation if the history is truncated.
func TestOrderCheckerAllowsTruncatedHistory(t *testing.T) {
	s := newRunBuilder(t)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "y"})
	s.Run.History = s.Run.History[:1]
	s.Run.Complete = false
	requireValid(t, s.End())
}

// An empty run passes. It is up to the caller to reject it.
func TestEmptyRunPassesCheckers(t *testing.T) {
	requireValid(t, &jepsen.Run{})
}

// drawRun generates a random valid run with concurrent requests of all kinds on a few keys. Some responses are lost.
func drawRun(t *rapid.T, tt testing.TB, n int) *runBuilder {
	s := newRunBuilder(tt)
	keys := []string{"/a", "/a/b", "/a/b/c", "/a/_h", "/a/_h/x", "/d", "/q", "/"}
	kinds := []jepsen.Kind{
		jepsen.Write, jepsen.Write, jepsen.Write, jepsen.Create, jepsen.Update, jepsen.CAS, jepsen.CAS, jepsen.Refresh, jepsen.Delete, jepsen.CAD, jepsen.InOrder, jepsen.MakeDir, jepsen.RemoveDir, jepsen.RemoveAll,
		jepsen.Read, jepsen.Read, jepsen.List, jepsen.LocalRead, jepsen.LocalList, jepsen.Watch,
	}
	values := []string{"none"}
	free := map[int]int64{}
	old := s.archive()
	for i := range n {
		s.Now += int64(rapid.IntRange(10, 60).Draw(t, "gap")) * ms
		if rapid.IntRange(0, 5).Draw(t, "tick") == 0 {
			s.Pass(500 * time.Millisecond)
		}
		switch rapid.IntRange(0, 15).Draw(t, "restore") {
		case 0:
			old = s.archive()
		case 1:
			s.restore(old)
		}
		o := jepsen.Operation{
			Op:     rapid.SampledFrom(kinds).Draw(t, "kind"),
			Key:    rapid.SampledFrom(keys).Draw(t, "key"),
			Member: at1,
		}
		switch o.Op {
		case jepsen.Write, jepsen.Create, jepsen.Update, jepsen.CAS, jepsen.InOrder:
			o.Arg = fmt.Sprintf("p-%d", i)
			values = append(values, o.Arg)
		}
		if o.Op == jepsen.CAS || o.Op == jepsen.CAD {
			o.Prev = values[max(0, len(values)-1-rapid.IntRange(0, 4).Draw(t, "back"))]
			switch rapid.IntRange(0, 3).Draw(t, "by") {
			case 0:
				o.PrevIndex = uint64(s.Kernel.Index())
			case 1:
				o.Prev = ""
				o.PrevIndex = uint64(s.Kernel.Index())
			}
		}
		if o.Op == jepsen.Refresh && !compares(&o) && rapid.Bool().Draw(t, "recreate") {
			o.Variants = refreshBySet
		}
		if o.Op == jepsen.Refresh || !o.Op.Reads() && rapid.IntRange(0, 3).Draw(t, "ttl") == 0 {
			o.TTL = int64(rapid.IntRange(1, 3).Draw(t, "seconds"))
		}
		o.Call = max(0, s.Now-int64(rapid.IntRange(1, 200).Draw(t, "before"))*ms)
		for o.Process = 1; free[o.Process] > o.Call; o.Process++ {
		}
		after := s.Now + int64(rapid.IntRange(1, 200).Draw(t, "after"))*ms
		switch {
		case o.Op == jepsen.Watch:
			o.Outcome = jepsen.OK
			o.EtcdIndex = uint64(s.Kernel.Index())
			o.RaftIndex = uint64(s.LogIndex)
			o.RaftTerm = s.Session.Term
			o.Recursive = true
			after = s.Now + ms
		case o.Op.Reads():
			s.look(&o)
		default:
			s.effect(&o)
		}
		o.Return = after
		free[o.Process] = after + 1
		if !o.Op.Reads() && rapid.IntRange(0, 4).Draw(t, "lost") == 0 {
			forget(&o)
		}
		s.Run.History = append(s.Run.History, o)
	}
	return s
}

// All checkers accept all runs that the kernel can produce.
func TestCheckersAcceptHistoriesFromRealStateMachine(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := drawRun(rt, t, rapid.IntRange(1, 60).Draw(rt, "n"))
		requireValid(rt, s.End())
	})
}

// A read that returns the state of a different index is always detected.
func TestOrderCheckerDetectsReadAtWrongIndex(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := newRunBuilder(t)
		n := rapid.IntRange(2, 30).Draw(rt, "n")
		for i := range n {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/r", Arg: fmt.Sprint("v", i)})
			s.do(jepsen.Operation{Op: jepsen.Read, Key: "/r"})
		}
		i := rapid.IntRange(0, n-1).Draw(rt, "i")
		j := rapid.IntRange(0, n-1).Draw(rt, "j")
		if i == j {
			return
		}
		a := &s.Run.History[2*i+1]
		b := &s.Run.History[2*j+1]
		a.Result = b.Result
		a.ModifiedIndex = b.ModifiedIndex
		a.CreatedIndex = b.CreatedIndex
		a.EtcdIndex = b.EtcdIndex
		require.NotEmpty(rt, findings(t, s.End(), "order"))
	})
}

// The tolerated wall-clock drift grows with the length of the run.
func TestToleratedClockDriftGrowsWithRunLength(t *testing.T) {
	for ahead, found := range map[time.Duration]bool{4 * time.Second: false, 6 * time.Second: true} {
		s := newRunBuilder(t)
		s.Pass(300 * time.Second)
		s.Elect("n2", 3)
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "x"})
		eachEvent(s, func(e *jepsen.Event) bool { return e.Value == "x" }, func(e *jepsen.Event) { e.Offset += int64(ahead) })
		require.Equal(t, found, len(findings(t, s.End(), "order")) > 0, "%v", ahead)
	}
}
