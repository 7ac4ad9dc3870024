package etcdv2

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/runtest"
)

func watches1(s *runBuilder) {
	write := func(key string) func() {
		return func() { s.do(jepsen.Operation{Op: jepsen.Write, Key: key, Arg: fmt.Sprint("v", s.Now)}) }
	}
	see := func(i int, from uint64) {
		o := &s.Run.History[i]
		for j := range s.Run.Commits {
			k := &s.Run.Commits[j]
			if k.Member != "n1" || len(k.Events) == 0 || k.Events[0].Index < from || k.At > o.Return {
				continue
			}
			e := k.Events[0]
			e.Deadline = 0
			o.Events = append(o.Events, visible(e))
			if o.Op == jepsen.Watch {
				return
			}
		}
	}
	see(s.poll(jepsen.Operation{Key: "/w"}, write("/w")), uint64(s.Kernel.Index())) // 0
	s.poll(jepsen.Operation{Key: "/w"}, write("/w/_hidden-or-not"))                 // rejected, so there is no event
	see(s.poll(jepsen.Operation{
		Key:          "/d",
		WatchOptions: jepsen.WatchOptions{Recursive: true},
	}, write("/d/x")), uint64(s.Kernel.Index())) // 3
	s.poll(jepsen.Operation{Key: "/d", WatchOptions: jepsen.WatchOptions{Recursive: true}}, write("/d/_x"))
	s.poll(jepsen.Operation{Key: "/d"}, write("/d/x"))
	see(s.poll(jepsen.Operation{Key: "/d/x/y"}, func() { s.do(jepsen.Operation{Op: jepsen.RemoveAll, Key: "/d"}) }), uint64(s.Kernel.Index()))
	from := uint64(s.Kernel.Index()) + 1
	see(s.poll(jepsen.Operation{Op: jepsen.Stream, Key: "/s", WatchOptions: jepsen.WatchOptions{Recursive: true}}, func() {
		for range 3 {
			write("/s/x")()
		}
		s.Pass(time.Second)
	}), from)
	old := s.poll(jepsen.Operation{
		Key:          "/w",
		WatchOptions: jepsen.WatchOptions{WaitIndex: uint64(s.Kernel.Index()) - runtest.Ring},
	}, func() {})
	refused := &s.Run.History[old]
	refused.Outcome = jepsen.Fail
	refused.ErrorCode = jepsen.CodeEventCleared
	refused.PrevModified = uint64(s.Kernel.Index()) - runtest.Ring + 1
}

// watchAt returns the n-th watch of a run.
func watchAt(s *runBuilder, n int) *jepsen.Operation {
	for i := range s.Run.History {
		if o := &s.Run.History[i]; o.Op == jepsen.Watch || o.Op == jepsen.Stream {
			if n == 0 {
				return o
			}
			n--
		}
	}
	s.T.Fatal("no such watch")
	return nil
}

func TestWatchCheckerDetectsWrongEvents(t *testing.T) {
	// silence adds a watch that misses an event applied long before the watch ended.
	silence := func(s *runBuilder, o jepsen.Operation) *jepsen.Operation {
		s.chat(o.Member, 50*time.Millisecond)
		return &s.Run.History[s.poll(o, func() {
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "silent"})
			s.chat(o.Member, time.Second)
		})]
	}
	// afterCut adds a watch that misses an event applied during a 1.5 s gap in responses.
	afterCut := func(s *runBuilder, chats time.Duration) {
		s.chat("", 50*time.Millisecond)
		s.poll(jepsen.Operation{Key: "/w"}, func() {
			s.Pass(time.Second)
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "silent", Member: at2})
			s.Pass(500 * time.Millisecond)
			s.chat("", chats)
		})
	}
	// stalled is like silence, but a member's clock stops just before a watch on n1.
	stalled := func(s *runBuilder, member string, lasts time.Duration) {
		s.Run.Stalls = []jepsen.Stall{{Member: member, From: s.Now, To: s.Now + int64(lasts)}}
		silence(s, jepsen.Operation{Key: "/w"})
	}
	requireDetects(t, "watch", watches1, []corruption{
		{name: "an event is skipped", describe: func(s *runBuilder) {
			o := watchAt(s, 6)
			o.Events = append(o.Events[:1:1], o.Events[2:]...)
		}, want: "skipped event 9"},
		{name: "an event is delivered twice", describe: func(s *runBuilder) {
			o := watchAt(s, 6)
			o.Events = append(o.Events[:1:1], o.Events...)
		}, want: "duplicate watch event"},
		{
			name:     "a poll skips the first",
			describe: func(s *runBuilder) { watchAt(s, 0).Events = watchAt(s, 2).Events },
			want:     "missed watch event",
		},
		{
			name:     "an event differs from the log",
			describe: func(s *runBuilder) { watchAt(s, 0).Events[0].Value = "other" },
			want:     "the log contains",
		},
		{name: "a hidden event is shown", describe: func(s *runBuilder) {
			o := watchAt(s, 3)
			eachEvent(s, func(e *jepsen.Event) bool { return e.Key == "/d/_x" }, func(e *jepsen.Event) {
				o.Events = []jepsen.Event{visible(*e)}
			})
		}, want: "received event"},
		{name: "a watch is terminated without a cause", describe: func(s *runBuilder) {
			o := watchAt(s, 0)
			o.Outcome = jepsen.Fail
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
			o.Return = s.Now
		}, want: "ended without event"},
		{
			name:     "a member delivers no events",
			describe: func(s *runBuilder) { silence(s, jepsen.Operation{Key: "/w"}) },
			want:     "ended without event",
		},
		{
			name: "a stream stops too soon",
			describe: func(s *runBuilder) {
				silence(s, jepsen.Operation{
					Op:           jepsen.Stream,
					Key:          "/w",
					WatchOptions: jepsen.WatchOptions{Recursive: true},
				})
			},
			want: "ended without event",
		},
		{
			name:     "a member delivers no events after its client resumes reading",
			describe: func(s *runBuilder) { silence(s, jepsen.Operation{Key: "/w"}).Behavior = jepsen.Pauses },
			want:     "ended without event",
		},
		{
			name:     "a member delivers no events long after a partition",
			describe: func(s *runBuilder) { afterCut(s, 2500*time.Millisecond) },
			want:     "ended without event",
		},
		{
			name:     "a member delivers no events after its clock has resumed",
			describe: func(s *runBuilder) { stalled(s, "n1", 200*time.Millisecond) },
			want:     "ended without event",
		},
		{
			name:     "a member delivers no events while another member's clock is stopped",
			describe: func(s *runBuilder) { stalled(s, "n2", 2*time.Second) },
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
			o.Outcome = jepsen.OK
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
			s.Run.History[s.poll(jepsen.Operation{Op: jepsen.Stream, Key: "/w"}, func() {
				for range runtest.Ring + 1 {
					s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "passed over"})
				}
				s.chat("", time.Second)
			})].Behavior = jepsen.Pauses
		},
		"its client gave up before it had read code 401": func(s *runBuilder) {
			watches1(s)
			o := watchAt(s, 7)
			o.ErrorCode = 0
			o.GaveUp = true
		},
		"on another member that lags": func(s *runBuilder) {
			silence(s, jepsen.Operation{Key: "/w", Member: at2}).Member = "elsewhere"
		},
		"a clock that is still stopped": func(s *runBuilder) { stalled(s, "n1", 2*time.Second) },
		"a connection that broke":       func(s *runBuilder) { silence(s, jepsen.Operation{Key: "/w"}).Outcome = jepsen.Fail },
		"a restarted member": func(s *runBuilder) {
			silence(s, jepsen.Operation{Key: "/w", Member: at2})
			s.Now -= 300 * ms
			s.Restart("n2")
			s.Now += 300 * ms
		},
		"a link that was cut, and sends again late": func(s *runBuilder) { afterCut(s, 1500*time.Millisecond) },
		"a link that is cut in its turn": func(s *runBuilder) {
			s.chat("", 50*time.Millisecond)
			s.poll(jepsen.Operation{Key: "/w"}, func() {
				s.do(jepsen.Operation{Op: jepsen.Write, Key: "/w", Arg: "silent"})
				s.chat("", 200*time.Millisecond)
				s.Pass(2 * time.Second)
				s.chat("", time.Second)
			})
		},
	} {
		t.Run("may be silent: "+name, func(t *testing.T) {
			s := newRunBuilder(t)
			describe(s)
			require.Empty(t, findings(t, s.End(), "watch"))
		})
	}
}
