package etcdv2

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
)

// Tests for the checkers of in-order keys, locks, local reads and acknowledged writes.

func posts(s *runBuilder) {
	for i := range 3 {
		s.do(jepsen.Operation{Op: jepsen.InOrder, Key: "/q", Arg: fmt.Sprint("v", i)})
	}
	s.do(jepsen.Operation{Op: jepsen.List, Key: "/q"})
}

func TestInOrderCheckerDetectsMisorderedKeys(t *testing.T) {
	requireDetects(t, "in-order", posts, []corruption{
		{
			name:     "duplicate name",
			describe: func(s *runBuilder) { s.Run.History[1].Node = s.Run.History[0].Node },
			want:     "was assigned to two",
		},
		{
			name:     "a name is not the index",
			describe: func(s *runBuilder) { s.Run.History[1].Node = "/q/7" },
			want:     "expected the name",
		},
		{name: "a later post gets an earlier name", describe: func(s *runBuilder) {
			h := s.Run.History
			h[0].Node, h[1].Node = h[1].Node, h[0].Node
			h[0].ModifiedIndex, h[1].ModifiedIndex = h[1].ModifiedIndex, h[0].ModifiedIndex
		}, want: "does not sort after"},
		{
			name:     "duplicate value",
			describe: func(s *runBuilder) { s.Run.History[3].Nodes[1].Value = "v0" },
			want:     `"v0" twice`,
		},
	})
}

func locking(s *runBuilder) {
	for i := range 2 {
		j := s.do(jepsen.Operation{Op: jepsen.Create, Key: "/lock", Arg: fmt.Sprint("owner", i)})
		token := s.Run.History[j].ModifiedIndex
		j = s.do(jepsen.Operation{
			Op:        jepsen.CAS,
			Key:       "/lock",
			Arg:       fmt.Sprint("work", i),
			Condition: jepsen.Condition{PrevIndex: token},
		})
		s.do(jepsen.Operation{
			Op:        jepsen.CAD,
			Key:       "/lock",
			Condition: jepsen.Condition{PrevIndex: s.Run.History[j].ModifiedIndex},
		})
	}
}

func TestOrderCheckerDetectsLockViolations(t *testing.T) {
	requireDetects(t, "order", locking, []corruption{
		{name: "two concurrent lock holders", describe: func(s *runBuilder) {
			eachEvent(s, action(jepsen.ActionCAD), func(e *jepsen.Event) { e.Action = jepsen.ActionUpdate })
		}, want: "its action is update"},
		{name: "a token is lower than an earlier one", describe: func(s *runBuilder) {
			s.Run.History[0].ModifiedIndex += 20
		}, want: "had already returned index 23"},
		{name: "a fenced write goes through too late", describe: func(s *runBuilder) {
			o := &s.Run.History[4]
			o.PrevIndex = s.Run.History[0].ModifiedIndex
		}, want: "should have been rejected"},
	})
}

func localReads(s *runBuilder) {
	for i := range 3 {
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/r", Arg: fmt.Sprint("v", i)})
		s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/r", Member: at2})
	}
	s.Restart("n2")
	s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/r", Member: at2})
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/r", Arg: "no", Member: at2})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/r", Arg: "v3", Member: at2})
	s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/r", Member: at2})
	s.poll(jepsen.Operation{Key: "/r", Member: at2}, func() { s.do(jepsen.Operation{Op: jepsen.Write, Key: "/r", Arg: "v4"}) })
	o := &s.Run.History[len(s.Run.History)-1]
	o.Events = append(o.Events, visible(s.LastEvents[0]))
	s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/r", Member: at2})
}

func TestLocalReadsCheckerDetectsStaleReads(t *testing.T) {
	requireDetects(t, "local-reads", localReads, []corruption{
		{
			name:     "non-monotonic read",
			describe: func(s *runBuilder) { s.Run.History[3].EtcdIndex = s.Run.History[1].EtcdIndex - 1 },
			want:     "went back",
		},
		{
			name:     "non-monotonic read across a restart",
			describe: func(s *runBuilder) { s.Run.History[6].EtcdIndex = s.Run.History[3].EtcdIndex },
			want:     "went back",
		},
		{
			name: "a read lacks a write from before the restart that the member never served",
			describe: func(s *runBuilder) {
				s.Run.History[5].Member = at3
				s.Run.History[6].EtcdIndex = s.Run.History[3].EtcdIndex
			},
			want: "before n2 started",
		},
		{
			name:     "a read lags behind a write through the same member",
			describe: func(s *runBuilder) { s.Run.History[9].EtcdIndex-- },
			want:     "client 1's write of /r",
		},
		{
			name:     "a read lags behind a rejection by the same member",
			describe: func(s *runBuilder) { s.Run.History[7].EtcdIndex += 2 },
			want:     "client 1's create of /r",
		},
		{
			name:     "a read lags behind an event that the same member delivered",
			describe: func(s *runBuilder) { s.Run.History[12].EtcdIndex-- },
			want:     "'s watch of /r",
		},
		{
			name:     "a watch begins in the past",
			describe: func(s *runBuilder) { s.Run.History[11].EtcdIndex-- },
			want:     "'s watch of /r via n2 went back",
		},
	})
	s := newRunBuilder(t)
	localReads(s)
	s.Run.History[3].EtcdIndex = s.Run.History[1].EtcdIndex
	s.Run.History[3].Member = at3
	require.Empty(t, findings(t, s.End(), "local-reads"), "another member may lag behind")
}

func confirmed(s *runBuilder) {
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/d/a", Arg: "x"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/d/b", Arg: "y"})
	s.do(jepsen.Operation{Op: jepsen.Delete, Key: "/d/b"})
	s.do(jepsen.Operation{Op: jepsen.List, Key: "/d"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/d/a"})
}

func TestOrderCheckerDetectsLostWrites(t *testing.T) {
	requireDetects(t, "order", confirmed, []corruption{
		{name: "a write is missing from the log", describe: func(s *runBuilder) {
			eachEvent(s, func(e *jepsen.Event) bool { return e.Value == "x" }, func(e *jepsen.Event) { e.Value = "z" })
		}, want: "the event at that index is"},
		{name: "a write is not found at the end", describe: func(s *runBuilder) {
			o := &s.Run.History[4]
			o.Missing = true
			o.Result = ""
			o.ModifiedIndex = 0
		}, want: "expected success"},
		{name: "the final listing omits a write", describe: func(s *runBuilder) {
			s.Run.History = s.Run.History[:4]
			s.Run.History[3].Nodes = nil
		}, want: "omitted /d/a"},
		{
			name:     "an older write is found at the end",
			describe: func(s *runBuilder) { s.Run.History[4].ModifiedIndex = 1 },
			want:     "from index 1 ",
		},
	})
}

func registers(s *runBuilder) {
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/r", Arg: "a"})
	s.do(jepsen.Operation{Op: jepsen.CAS, Key: "/r", Arg: "b", Condition: jepsen.Condition{Prev: "a"}})
	s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Update, Key: "/r", Arg: "c"}))
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/r"})
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/r", Arg: "d"})
	s.do(jepsen.Operation{Op: jepsen.CAD, Key: "/r", Condition: jepsen.Condition{PrevIndex: uint64(s.Kernel.Index())}})
	s.do(jepsen.Operation{Op: jepsen.CAD, Key: "/r", Condition: jepsen.Condition{Prev: "x"}})
	s.do(jepsen.Operation{Op: jepsen.InOrder, Key: "/q", Arg: "e"})
	s.do(jepsen.Operation{Op: jepsen.List, Key: "/"})
}

func TestLinearizabilityCheckerDetectsViolations(t *testing.T) {
	requireDetects(t, "linearizable", registers, []corruption{
		{name: "a create fails although the key is absent", describe: func(s *runBuilder) {
			o := &s.Run.History[4]
			*o = jepsen.Operation{
				Process:    1,
				Call:       o.Call,
				Return:     o.Return,
				Op:         jepsen.Create,
				Key:        "/r",
				Arg:        "d",
				Outcome:    jepsen.OK,
				NodeResult: jepsen.NodeResult{ModifiedIndex: 7},
			}
		}, want: "the operations on /r are not linearizable"},
		{name: "an unknown update is lost", describe: func(s *runBuilder) {
			s.Run.History[3].Result = "b"
			s.Run.History[3].ModifiedIndex = 0
		}, want: "the operations on /r are not linearizable"},
		{name: "a compare fails although the value matches", describe: func(s *runBuilder) {
			s.Run.History[1].Outcome = jepsen.Fail
			s.Run.History[1].ErrorCode = 101
		}, want: "not linearizable"},
	})
}

// Directories are not registers, so only the order checker covers them.
func TestOrderCheckerVerifiesDirectoryListings(t *testing.T) {
	requireDetects(t, "order", registers, []corruption{
		{name: "a listing omits a key", describe: func(s *runBuilder) { s.Run.History[8].Nodes = nil }, want: "omitted /q"},
	})
}

// The committed log resolves register operations that received no response.
func TestUnknownOutcomesAreResolvedFromLog(t *testing.T) {
	s := newRunBuilder(t)
	for i := range 60 {
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/r", Arg: fmt.Sprint("v", i)})
		if i%2 == 0 {
			s.dropResponse(len(s.Run.History) - 1)
		}
		s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Delete, Key: "/r"}))
		s.Run.History = append(s.Run.History, jepsen.Operation{
			Process:   1000 + i,
			Call:      5,
			Return:    6,
			Op:        jepsen.CAS,
			Key:       "/r",
			Arg:       fmt.Sprint("w", i),
			Outcome:   jepsen.Unknown,
			Condition: jepsen.Condition{Prev: "never"},
		})
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/r"})
	}
	res := checkLinearizable(s.End(), generousLimits)
	require.Equal(t, jepsen.Legal, res.Verdict, res.Findings)
	require.Equal(t, 180, res.Operations)
}

// A search that times out is neither ok nor illegal. Histories that are too long are not counted.
func TestLinearizabilityCheckIsInconclusiveOnTimeout(t *testing.T) {
	var h jepsen.History
	for p := range 40 {
		h = append(h, jepsen.Operation{Process: p, Return: 100, Op: jepsen.Write, Key: "/k", Arg: fmt.Sprint(p), Outcome: jepsen.OK})
	}
	h = append(h, jepsen.Operation{Process: 99, Call: 200, Return: 210, Op: jepsen.Read, Key: "/k", Result: "none", Outcome: jepsen.OK})
	res := checkLinearizable(&jepsen.Run{History: h}, jepsen.Limits{PerKey: 20 * time.Millisecond})
	require.Equal(t, jepsen.Timeout, res.Verdict)
	require.NotEmpty(t, res.Findings)
	res = checkLinearizable(&jepsen.Run{History: h}, jepsen.Limits{KeyOperations: 40})
	require.Equal(t, jepsen.Legal, res.Verdict)
	require.Zero(t, res.Operations)
}
