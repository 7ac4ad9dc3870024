package jepsen

import (
	"fmt"
	"testing"
	"time"

	"holdfast/kernel"

	"github.com/stretchr/testify/require"
)

// Tests for the checkers of member reports (log, terms and votes), watches and TTLs.

func leaderships(s *runBuilder) {
	s.do(Operation{Op: Write, Key: "/a", Arg: "x"})
	s.restart("n3")
	s.do(Operation{Op: Write, Key: "/a", Arg: "y"})
	s.elect("n2", 3)
	s.do(Operation{Op: Write, Key: "/a", Arg: "z"})
}

// lastOf returns the newest commit of a member.
func lastOf(s *runBuilder, member string) *Commit {
	for i := len(s.r.Commits) - 1; ; i-- {
		if s.r.Commits[i].Member == member {
			return &s.r.Commits[i]
		}
	}
}

func TestRaftInvariantViolationsAreDetected(t *testing.T) {
	requireDetects(t, "invariants", leaderships, []corruption{
		{
			name:     "two leaders in a term",
			describe: func(s *runBuilder) { s.role("n1", "leader", 3) },
			want:     "two leaders in term 3",
		},
		{
			name:     "term decreases",
			describe: func(s *runBuilder) { s.role("n1", "follower", 1) },
			want:     "had already reached term 2",
		},
		{
			name:     "two votes in a term",
			describe: func(s *runBuilder) { s.vote("n1", "n3", 3, false) },
			want:     "in incarnation 1 it voted for n2",
		},
		{name: "two votes in a term across a restart", describe: func(s *runBuilder) {
			s.life["n1"]++
			s.vote("n1", "n1", 3, false)
		}, want: "in incarnation 1 it voted for n2"},
		{name: "a vote is forgotten", describe: func(s *runBuilder) {
			s.life["n1"]++
			s.vote("n1", "n1", 2, true)
		}, want: "it had voted for n2 in term 3"},
		{name: "a vote for a member that did not campaign", describe: func(s *runBuilder) {
			s.life["n1"]++
			s.vote("n1", "n2", 4, true)
			s.role("n2", "leader", 3)
		}, want: "was never a candidate"},
		{name: "hashes differ", describe: func(s *runBuilder) { lastOf(s, "n2").Hash++ }, want: "the history hash differs"},
		{name: "clocks differ", describe: func(s *runBuilder) { lastOf(s, "n2").Now++ }, want: "the clock differs"},
		{
			name:     "terms of an entry differ",
			describe: func(s *runBuilder) { lastOf(s, "n2").Term++ },
			want:     "the term of the entry",
		},
		{name: "a command's result differs", describe: func(s *runBuilder) {
			var commands [][]byte
			for _, path := range []string{"/a", "/b", "/c"} {
				command, err := kernel.AppendCommand(nil, &kernel.KeyCommand{Op: kernel.OpDelete, Path: path})
				require.NoError(t, err)
				commands = append(commands, command)
			}
			for _, m := range memberNames {
				lastOf(s, m).Entry = kernel.AppendBatch(nil, kernel.ClockSession{Term: 1}, 0, commands)
				lastOf(s, m).Results = make([]CommandResult, 3)
			}
			lastOf(s, "n2").Hash++
			lastOf(s, "n2").Results[1].Code = 100
		}, want: "the first difference is in command 2: *kernel.KeyCommand with error code 100"},
		{name: "events differ", describe: func(s *runBuilder) { lastOf(s, "n2").Events = nil }, want: "the list of events"},
		{name: "a restored state has another hash", describe: func(s *runBuilder) {
			s.restart("n1")
			lastOf(s, "n1").Hash++
		}, want: ") restored it at"},
		{name: "an entry is applied twice", describe: func(s *runBuilder) {
			k := *lastOf(s, "n1")
			k.At = s.now
			s.r.Commits = append(s.r.Commits, k)
		}, want: "after it had reached"},
		{name: "applied index decreases", describe: func(s *runBuilder) {
			s.do(Operation{Op: Write, Key: "/a", Arg: "w"})
			k := *lastOf(s, "n1")
			s.do(Operation{Op: Write, Key: "/a", Arg: "v"})
			k.At = s.now
			k.Restored = true
			k.Events = nil
			k.Life = s.life["n1"]
			s.r.Commits = append(s.r.Commits, k)
		}, want: "its state regressed"},
		{name: "cluster time decreases", describe: func(s *runBuilder) {
			s.do(Operation{Op: Write, Key: "/a", Arg: "w"})
			for i := range 3 {
				s.r.Commits[len(s.r.Commits)-1-i].Now = 0
			}
		}, want: "cluster time (ns) decreases"},
		{name: "store index decreases", describe: func(s *runBuilder) {
			s.pass(time.Second)
			for i := range 3 {
				s.r.Commits[len(s.r.Commits)-1-i].StoreIndex = 1
			}
		}, want: "X-Etcd-Index decreases"},
		{name: "events do not end at the store index", describe: func(s *runBuilder) {
			s.do(Operation{Op: Write, Key: "/a", Arg: "w"})
			for i := range 3 {
				s.r.Commits[len(s.r.Commits)-1-i].Events[0].Index = 2
			}
		}, want: "should have index"},
	})
}

// A Raft instance that is rebuilt in the same process restores an older snapshot and reapplies the same entries.
func TestInvariantCheckerAllowsRaftRestart(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "w"})
	old := *lastOf(s, "n2")
	s.do(Operation{Op: Write, Key: "/a", Arg: "v"})
	again := *lastOf(s, "n2")
	s.vote("n2", "n1", 2, true)
	old.At = s.now
	old.Restored = true
	old.Events = nil
	again.At = s.now + ms
	s.r.Commits = append(s.r.Commits, old, again)
	require.Empty(t, findings(t, s.end(), "invariants"))
}

func watches1(s *runBuilder) {
	write := func(key string) func() {
		return func() { s.do(Operation{Op: Write, Key: key, Arg: fmt.Sprint("v", s.now)}) }
	}
	see := func(i int, from uint64) {
		o := &s.r.History[i]
		for j := range s.r.Commits {
			k := &s.r.Commits[j]
			if k.Member != "n1" || len(k.Events) == 0 || k.Events[0].Index < from || k.At > o.Return {
				continue
			}
			e := k.Events[0]
			e.Deadline = 0
			o.Events = append(o.Events, e.visible())
			if o.Op == Watch {
				return
			}
		}
	}
	see(s.poll(Operation{Key: "/w"}, write("/w")), uint64(s.k.Index()))                    // 0
	s.poll(Operation{Key: "/w"}, write("/w/_hidden-or-not"))                               // rejected, so there is no event
	see(s.poll(Operation{Key: "/d", Recursive: true}, write("/d/x")), uint64(s.k.Index())) // 3
	s.poll(Operation{Key: "/d", Recursive: true}, write("/d/_x"))
	s.poll(Operation{Key: "/d"}, write("/d/x"))
	see(s.poll(Operation{Key: "/d/x/y"}, func() { s.do(Operation{Op: RemoveAll, Key: "/d"}) }), uint64(s.k.Index()))
	from := uint64(s.k.Index()) + 1
	see(s.poll(Operation{Op: Stream, Key: "/s", Recursive: true}, func() {
		for range 3 {
			write("/s/x")()
		}
		s.pass(time.Second)
	}), from)
	old := s.poll(Operation{Key: "/w", WaitIndex: uint64(s.k.Index()) - ringFor}, func() {})
	refused := &s.r.History[old]
	refused.Outcome = Fail
	refused.ErrorCode = codeEventCleared
	refused.PrevModified = uint64(s.k.Index()) - ringFor + 1
}

// watchAt returns the n-th watch of a run.
func watchAt(s *runBuilder, n int) *Operation {
	for i := range s.r.History {
		if o := &s.r.History[i]; o.Op == Watch || o.Op == Stream {
			if n == 0 {
				return o
			}
			n--
		}
	}
	s.t.Fatal("no such watch")
	return nil
}

func TestWatchCheckerDetectsWrongEvents(t *testing.T) {
	// silence adds a watch that misses an event applied long before the watch ended.
	silence := func(s *runBuilder, o Operation) *Operation {
		s.chat(o.Member, 50*time.Millisecond)
		return &s.r.History[s.poll(o, func() {
			s.do(Operation{Op: Write, Key: "/w", Arg: "silent"})
			s.chat(o.Member, time.Second)
		})]
	}
	// afterCut adds a watch that misses an event applied during a 1.5 s gap in responses.
	afterCut := func(s *runBuilder, chats time.Duration) {
		s.chat("", 50*time.Millisecond)
		s.poll(Operation{Key: "/w"}, func() {
			s.pass(time.Second)
			s.do(Operation{Op: Write, Key: "/w", Arg: "silent", Member: at2})
			s.pass(500 * time.Millisecond)
			s.chat("", chats)
		})
	}
	requireDetects(t, "watch", watches1, []corruption{
		{name: "an event is skipped", describe: func(s *runBuilder) {
			o := watchAt(s, 6)
			o.Events = append(o.Events[:1:1], o.Events[2:]...)
		}, want: "the first matching event at or after index"},
		{name: "an event is delivered twice", describe: func(s *runBuilder) {
			o := watchAt(s, 6)
			o.Events = append(o.Events[:1:1], o.Events...)
		}, want: "the first matching event at or after index"},
		{
			name:     "a poll skips the first",
			describe: func(s *runBuilder) { watchAt(s, 0).Events = watchAt(s, 2).Events },
			want:     "the first matching event",
		},
		{
			name:     "an event differs from the log",
			describe: func(s *runBuilder) { watchAt(s, 0).Events[0].Value = "other" },
			want:     "the log contains",
		},
		{name: "a hidden event is shown", describe: func(s *runBuilder) {
			o := watchAt(s, 3)
			eachEvent(s, func(e *Event) bool { return e.Key == "/d/_x" }, func(e *Event) {
				o.Events = []Event{e.visible()}
			})
		}, want: "received event"},
		{name: "a watch is terminated without a cause", describe: func(s *runBuilder) {
			o := watchAt(s, 0)
			o.Outcome = Fail
			o.Error = "read events: unexpected EOF"
			o.Events = nil
		}, want: "was terminated without a reason"},
		{
			name:     "an event is shown before it happened",
			describe: func(s *runBuilder) { watchAt(s, 6).EventsAt = []int64{1} },
			want:     "before any member had applied it",
		},
		{name: "the removal of a parent directory is not delivered", describe: func(s *runBuilder) {
			s.chat("", 3*time.Second) // watch 6 caused a gap in responses
			o := watchAt(s, 5)
			o.Events = nil
			o.Return = s.now
		}, want: "ended without event"},
		{
			name:     "a member delivers no events",
			describe: func(s *runBuilder) { silence(s, Operation{Key: "/w"}) },
			want:     "ended without event",
		},
		{
			name:     "a stream stops too soon",
			describe: func(s *runBuilder) { silence(s, Operation{Op: Stream, Key: "/w", Recursive: true}) },
			want:     "ended without event",
		},
		{
			name:     "a member delivers no events after its client resumes reading",
			describe: func(s *runBuilder) { silence(s, Operation{Key: "/w"}).Behavior = Pauses },
			want:     "ended without event",
		},
		{
			name:     "a member delivers no events long after a partition",
			describe: func(s *runBuilder) { afterCut(s, 2500*time.Millisecond) },
			want:     "ended without event",
		},
		{
			name:     "401 for what the ring holds",
			describe: func(s *runBuilder) { watchAt(s, 7).WaitIndex++ },
			want:     "rejected with code 401: true",
		},
		{
			name:     "401 names another beginning of the ring",
			describe: func(s *runBuilder) { watchAt(s, 7).PrevModified-- },
			want:     "got an error stating that the history starts",
		},
		{name: "401 by a member that was not so far", describe: func(s *runBuilder) {
			o := watchAt(s, 7)
			o.WaitIndex++
			o.EtcdIndex = 0
		}, want: "no member had passed index"},
		{name: "no 401 for cleared events", describe: func(s *runBuilder) {
			o := watchAt(s, 7)
			o.Outcome = OK
			o.ErrorCode = 0
		}, want: "rejected with code 401: false"},
		{
			name:     "401 for a watch without an old index",
			describe: func(s *runBuilder) { watchAt(s, 7).WaitIndex = 0 },
			want:     "did not request past events",
		},
	})
	for name, describe := range map[string]func(s *runBuilder){
		"its client paused until the ring had no more of it": func(s *runBuilder) {
			s.r.History[s.poll(Operation{Op: Stream, Key: "/w"}, func() {
				for range ringFor + 1 {
					s.do(Operation{Op: Write, Key: "/w", Arg: "passed over"})
				}
				s.chat("", time.Second)
			})].Behavior = Pauses
		},
		"its client gave up before it had read code 401": func(s *runBuilder) {
			watches1(s)
			o := watchAt(s, 7)
			o.ErrorCode = 0
			o.GaveUp = true
		},
		"on another member that lags": func(s *runBuilder) {
			silence(s, Operation{Key: "/w", Member: at2}).Member = "elsewhere"
		},
		"a connection that broke": func(s *runBuilder) { silence(s, Operation{Key: "/w"}).Outcome = Fail },
		"a restarted member": func(s *runBuilder) {
			silence(s, Operation{Key: "/w", Member: at2})
			s.now -= 300 * ms
			s.restart("n2")
			s.now += 300 * ms
		},
		"a link that was cut, and sends again late": func(s *runBuilder) { afterCut(s, 1500*time.Millisecond) },
		"a link that is cut in its turn": func(s *runBuilder) {
			s.chat("", 50*time.Millisecond)
			s.poll(Operation{Key: "/w"}, func() {
				s.do(Operation{Op: Write, Key: "/w", Arg: "silent"})
				s.chat("", 200*time.Millisecond)
				s.pass(2 * time.Second)
				s.chat("", time.Second)
			})
		},
	} {
		t.Run("may be silent: "+name, func(t *testing.T) {
			s := newRunBuilder(t)
			describe(s)
			require.Empty(t, findings(t, s.end(), "watch"))
		})
	}
}

func lives(s *runBuilder) {
	s.do(Operation{Op: Write, Key: "/t/a", Arg: "x", TTL: 2})
	s.do(Operation{Op: Read, Key: "/t/a"})
	s.pass(time.Second)
	s.do(Operation{Op: Refresh, Key: "/t/a", TTL: 3})
	s.pass(4 * time.Second)
	s.do(Operation{Op: MakeDir, Key: "/t/d", TTL: 4})
	s.do(Operation{Op: Write, Key: "/t/d/x", Arg: "y", TTL: 9})
	s.pass(5 * time.Second)
	s.do(Operation{Op: Write, Key: "/t/b", Arg: "z", TTL: 2})
	s.now += 7000 * ms // cluster time stops while the leader is down
	s.elect("n2", 3)
	s.pass(3 * time.Second)
	s.do(Operation{Op: Write, Key: "/t/last", Arg: "w", TTL: 100})
}

func TestTTLCheckerDetectsEarlyAndLateExpiry(t *testing.T) {
	requireDetects(t, "ttl", lives, []corruption{
		{name: "a key expires early", describe: func(s *runBuilder) {
			o := find(s, MakeDir, OK)
			o.Call = o.Call + 2000*ms
			o.Return = o.Return + 2000*ms
		}, want: "expired early"},
		{name: "a clock jump expires all keys", describe: func(s *runBuilder) {
			for i := range s.r.Commits {
				if k := &s.r.Commits[i]; k.At > 1000*ms {
					k.Now += int64(time.Hour)
				}
			}
		}, want: "cluster time was"},
		{name: "a key never expires", describe: func(s *runBuilder) {
			s.do(Operation{Op: Write, Key: "/t/c", Arg: "v", TTL: 1})
			for range 12 {
				s.now += 500 * ms
				s.entry()
			}
		}, want: "still existed when the run ended"},
		{name: "a key expires late", describe: func(s *runBuilder) {
			s.do(Operation{Op: Write, Key: "/t/c", Arg: "v", TTL: 1})
			for range 12 {
				s.now += 500 * ms
				s.entry()
			}
			s.pass(time.Second)
		}, want: "the key expired at"},
		{name: "a key is refreshed long after its deadline", describe: func(s *runBuilder) {
			s.do(Operation{Op: Write, Key: "/t/c", Arg: "v", TTL: 1})
			for range 12 {
				s.now += 500 * ms
				s.entry()
			}
			s.do(Operation{Op: Refresh, Key: "/t/c", TTL: 1})
		}, want: "existed until event"},
		{name: "nothing is committed, but quorum reads are confirmed", describe: func(s *runBuilder) {
			s.do(Operation{Op: Write, Key: "/t/c", Arg: "v", TTL: 1})
			s.r.QuietAt = s.now
			s.chat(at1, 6*time.Second)
		}, want: "still existed when the run ended"},
		{name: "nothing is committed, although the cluster must have settled", describe: func(s *runBuilder) {
			s.r.QuietAt = s.now
			s.do(Operation{Op: Write, Key: "/t/c", Arg: "v", TTL: 1})
			s.now += int64(settleTime) + 5000*ms
			s.do(Operation{Op: Read, Key: "/w"})
		}, want: "still existed when the run ended"},
		{
			name:     "a deadline differs from the requested TTL",
			describe: func(s *runBuilder) { find(s, Refresh, OK).TTL = 7 },
			want:     "requested a TTL of 7 s",
		},
		{
			name:     "a reported TTL exceeds the requested TTL",
			describe: func(s *runBuilder) { find(s, Read, OK).TTLLeft = 3 },
			want:     "a TTL of 3 s",
		},
	})
}

// BenchmarkCheckers runs the checkers on 10,000 operations and 30,000 commits.
func BenchmarkCheckers(b *testing.B) {
	s := newRunBuilder(b)
	for i := range 10_000 {
		o := Operation{Op: Write, Key: fmt.Sprintf("/d%d/k%d", i%5, i%50), Arg: fmt.Sprint("v", i), Process: i % 8}
		switch i % 5 {
		case 1:
			o.Op = Read
			o.Arg = ""
		case 2:
			o.Op = List
			o.Arg = ""
			o.Key = fmt.Sprintf("/d%d", i%3)
		case 3:
			o.Op = InOrder
			o.Key = "/q"
		case 4:
			o.Op = LocalRead
			o.Arg = ""
		}
		s.do(o)
		s.entry()
	}
	r := s.end()
	r.Commits = r.Commits[:min(len(r.Commits), 60_000)]
	for _, c := range Checkers() {
		b.Run(c.Name, func(b *testing.B) {
			for b.Loop() {
				c.Check(r, Limits{})
			}
		})
	}
}
