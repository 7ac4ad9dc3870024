package etcdv2

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/values"
)

const at3 = "http://10.0.0.3:2379"

// served builds a run whose quiet period starts after one second, with tolerated failures followed by normal responses.
func served(s *runBuilder) {
	everything(s)
	s.Run.QuietAt = 1000 * ms
	s.Pass(time.Second)
	for range 4 { // still settling
		s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "early"}, time.Second, 300)
	}
	s.Pass(10 * time.Second)
	require.Greater(s.T, s.Now, s.Run.QuietAt+int64(jepsen.SettleTime))
	// A long-dead connection and a late response, followed by normal responses.
	s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s"}, 0, 0)
	s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s"}, time.Second, 0)
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s"})
	// A client with a short timeout, and a client that switches between members.
	for range 6 {
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s"}, 100*time.Millisecond, 0)
	}
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s"})
	for range 3 {
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at2}, 400*time.Millisecond, 300)
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at3}, 400*time.Millisecond, 300)
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at2})
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at3})
	}
	// An unexplained leader change.
	for range 4 {
		s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "over"}, 900*time.Millisecond, 300)
	}
	s.Elect("n2", 3)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "after"})
	s.Pass(10 * time.Second)
	s.poll(jepsen.Operation{Key: "/s"}, func() { s.Now += 3000 * ms })
	// Failures separated by long idle periods.
	for range 4 {
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at2}, 400*time.Millisecond, 300)
		s.Pass(2100 * time.Millisecond)
	}
	// Isolated failures of one kind of request, and then of another.
	for range 3 {
		s.fail(jepsen.Operation{Op: jepsen.List, Key: "/s", Member: at2}, 400*time.Millisecond, 300)
		s.fail(jepsen.Operation{Op: jepsen.LocalRead, Key: "/s", Member: at2}, 400*time.Millisecond, 300)
		s.Pass(2100 * time.Millisecond)
		s.fail(jepsen.Operation{Op: jepsen.LocalRead, Key: "/s", Member: at2}, 400*time.Millisecond, 300)
		s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/s", Member: at2})
	}
	// Each kind of request is counted separately.
	for range 4 {
		s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "slow"}, 400*time.Millisecond, 300)
		for range 10 {
			s.do(jepsen.Operation{Op: jepsen.LocalRead, Key: "/s"})
			s.Now += 200 * ms
		}
	}
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "swift"})
	// A watch on a long-dead connection, and two failed watches that are far apart.
	s.fail(jepsen.Operation{Op: jepsen.Watch, Key: "/s"}, 3*time.Second, 0)
	s.poll(jepsen.Operation{Process: 1, Key: "/s"}, func() { s.Now += 3000 * ms })
	s.fail(jepsen.Operation{Op: jepsen.Watch, Key: "/s"}, 3*time.Second, 0)
	s.Pass(2100 * time.Millisecond)
	s.fail(jepsen.Operation{Op: jepsen.Stream, Key: "/s"}, 3*time.Second, 0)
	s.Pass(10 * time.Second)
	// Idle connections that the member closes just before a request.
	for range 4 {
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Delivery: jepsen.Delivery{KeptConn: true}}, 0, 0)
		s.Pass(600 * time.Millisecond)
	}
	// Clients that abandon the response, and requests pipelined behind another.
	for _, how := range []jepsen.Behavior{jepsen.NeverReads, jepsen.TruncatesRequest, jepsen.AbandonsResponse} {
		for range 4 {
			s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Delivery: jepsen.Delivery{Behavior: how}}, time.Second, 0)
		}
	}
	for range 4 {
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Process: 1 + jepsen.ProcessStride}, time.Second, 0)
	}
	// A short queue that other clients have filled.
	for range 4 {
		s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "late"}, time.Second, 300).Error = overloaded
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "early", Process: 2})
	}
	// A short queue on the leader that clients of another member have filled.
	for range 4 {
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at2}, 600*time.Millisecond, 300).Error = overloaded
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s", Process: 2})
	}
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at2})
	// The connection of a client that never reads stays open, and exhausts the limit on downloads.
	s.fail(jepsen.Operation{
		Op:       jepsen.StaleSave,
		Key:      "/",
		Member:   at3,
		Process:  2,
		Delivery: jepsen.Delivery{Behavior: jepsen.NeverReads},
	}, 0, 0)
	for range 4 {
		s.fail(jepsen.Operation{Op: jepsen.Save, Key: "/", Member: at3}, time.Second, 0).Error = tooManySaves
	}
	s.Pass(10 * time.Second)
	// A destroyed member is not required to respond.
	s.Run.Absent = map[string]bool{"n3": true}
	for range 10 {
		s.fail(jepsen.Operation{Op: jepsen.List, Key: "/", Member: at3}, time.Second, 0)
	}
	s.fail(jepsen.Operation{Op: jepsen.Watch, Key: "/", Member: at3}, 3*time.Second, 0)
}

// fail adds an operation that receives no response or an internal error.
func (s *runBuilder) fail(o jepsen.Operation, took time.Duration, code int) *jepsen.Operation {
	if o.Process == 0 {
		o.Process = 1
	}
	if o.Member == "" {
		o.Member = at1
	}
	o.Outcome = jepsen.Unknown
	o.Call = s.Now
	o.ErrorCode = code
	o.Error = "no response"
	if o.Op.Reads() {
		o.Outcome = jepsen.Fail
	}
	s.Now += int64(took)
	o.Return = s.Now
	s.Now += 10 * ms
	s.Run.History = append(s.Run.History, o)
	return &s.Run.History[len(s.Run.History)-1]
}

func TestServiceCheckerDetectsUnavailability(t *testing.T) {
	row := func(o jepsen.Operation, n int, took time.Duration) func(*runBuilder) {
		return func(s *runBuilder) {
			for range n {
				s.fail(o, took, 300)
				s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/k", Process: 2}) // other clients are served
			}
		}
	}
	headlessOf := func(kinds ...jepsen.Kind) func(*runBuilder) {
		return func(s *runBuilder) {
			for _, k := range kinds {
				s.fail(jepsen.Operation{Op: k, Key: "/s"}, 3*time.Second, 0)
			}
		}
	}
	requireDetects(t, "service", served, []corruption{
		{
			name:     "a member that does not take writes",
			describe: row(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "x"}, 4, 600*time.Millisecond),
			want:     "3 consecutive requests for writes",
		},
		{name: "a queue that is always full", describe: func(s *runBuilder) {
			for range 4 {
				s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "x"}, time.Second, 300).Error = overloaded
			}
		}, want: "for writes"},
		{name: "a member that its leader never admits", describe: func(s *runBuilder) {
			for range 12 {
				s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at2}, 600*time.Millisecond, 300).Error = overloaded
				s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s", Process: 2})
			}
		}, want: "for quorum reads on n2"},
		{name: "a member that rejects all watches", describe: func(s *runBuilder) {
			for range 4 {
				s.fail(jepsen.Operation{Op: jepsen.Watch, Key: "/s"}, time.Second, 300).Error = overloaded
			}
		}, want: "for watches"},
		{name: "a member that counts snapshots that were sent", describe: func(s *runBuilder) {
			for range 4 {
				s.fail(jepsen.Operation{Op: jepsen.Save, Key: "/"}, time.Second, 0).Error = tooManySaves
			}
		}, want: "for quorum reads"},
		{
			name:     "a member that does not read",
			describe: row(jepsen.Operation{Op: jepsen.List, Key: "/s", Member: at2}, 3, 700*time.Millisecond),
			want:     "for quorum reads on n2",
		},
		{
			name:     "a member that never serves local reads",
			describe: row(jepsen.Operation{Op: jepsen.LocalRead, Key: "/s", Member: at2}, 3, 700*time.Millisecond),
			want:     "local reads on n2",
		},
		{
			name:     "a member that is never ready for watches",
			describe: row(jepsen.Operation{Op: jepsen.Watch, Key: "/s", Member: at2}, 20, 100*time.Millisecond),
			want:     "for watches on n2",
		},
		{name: "long impatience", describe: row(jepsen.Operation{Op: jepsen.Read, Key: "/s"}, 20, 100*time.Millisecond), want: "consecutive requests"},
		{name: "endless elections", describe: func(s *runBuilder) {
			for range 8 {
				s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at2}, 700*time.Millisecond, 300)
				s.Role("n2", "candidate", 3)
			}
		}, want: "may last at most 5s"},
		{name: "pauses that are not long", describe: func(s *runBuilder) {
			for range 4 {
				s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s"}, 400*time.Millisecond, 300)
				s.Now += 1900 * ms
			}
		}, want: "to 3 consecutive requests for quorum reads"},
		{name: "a member that ignores each kind of request in turn", describe: func(s *runBuilder) {
			for range 3 { // long gaps between requests of the same kind
				s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "x"}, 1200*time.Millisecond, 0)
				s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s"}, 1200*time.Millisecond, 0)
				s.fail(jepsen.Operation{Op: jepsen.LocalRead, Key: "/s"}, 1200*time.Millisecond, 0)
			}
		}, want: "to 3 consecutive requests for writes"},
		{name: "a member stays unresponsive after a pause", describe: func(s *runBuilder) {
			write := row(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "x"}, 2, time.Second)
			write(s)
			s.Pass(3 * time.Second)
			write(s)
			write(s)
		}, want: "to 3 consecutive requests for writes"},
		{name: "watches without headers", describe: headlessOf(jepsen.Watch, jepsen.Watch), want: "to 2 consecutive requests for watches"},
		{name: "streams without headers", describe: headlessOf(jepsen.Stream, jepsen.Stream), want: "starting index immediately"},
		{name: "a watch and a stream without headers", describe: headlessOf(jepsen.Watch, jepsen.Stream), want: "starting index immediately"},
		{name: "an aborted watch between two without headers", describe: func(s *runBuilder) {
			s.fail(jepsen.Operation{Op: jepsen.Watch, Key: "/s"}, 2*time.Second, 0)
			s.fail(jepsen.Operation{Op: jepsen.Watch, Key: "/s"}, 0, 0)
			s.fail(jepsen.Operation{Op: jepsen.Watch, Key: "/s"}, 2*time.Second, 0)
		}, want: "starting index immediately"},
		{name: "polls without X-Etcd-Index", describe: func(s *runBuilder) {
			for range 2 {
				s.fail(jepsen.Operation{Op: jepsen.Watch, Key: "/s"}, 3*time.Second, 0).Outcome = jepsen.OK
			}
		}, want: "starting index immediately"},
		{
			name: "a client that pauses, but waits for the response",
			describe: row(jepsen.Operation{
				Op:       jepsen.Read,
				Key:      "/s",
				Delivery: jepsen.Delivery{Behavior: jepsen.Pauses},
			}, 4, 600*time.Millisecond),
			want: "for quorum reads",
		},
		{name: "others are not served while a client does not read", describe: func(s *runBuilder) {
			for range 3 {
				s.fail(jepsen.Operation{
					Op:       jepsen.Read,
					Key:      "/s",
					Process:  2,
					Delivery: jepsen.Delivery{Behavior: jepsen.NeverReads},
				}, 0, 0)
				s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s"}, time.Second, 0)
			}
		}, want: "client 1 got no response to 3 consecutive requests for quorum reads"},
		{
			name:     "a destroyed member is not marked absent",
			describe: func(s *runBuilder) { s.Run.Absent = nil },
			want:     "on n3",
		},
	})
}

// Responses that the API does not define for a request are violations.
func TestResponseCheckerReportsUndefinedResponses(t *testing.T) {
	refused := func(k jepsen.Kind, code int) func(*runBuilder) {
		return func(s *runBuilder) {
			o := &s.Run.History[0]
			*o = jepsen.Operation{
				Process:  1,
				Call:     o.Call,
				Return:   o.Return,
				Op:       k,
				Key:      "/a/k",
				Outcome:  jepsen.Fail,
				Member:   at1,
				Response: jepsen.Response{ErrorCode: code, EtcdIndex: 3},
			}
		}
	}
	requireDetects(t, "responses", served, []corruption{
		{name: "a write finds nothing", describe: refused(jepsen.Write, 100), want: "code 100, which is not defined"},
		{name: "a write compares", describe: refused(jepsen.Write, 101), want: "code 101, which is not defined"},
		{name: "a write finds something", describe: refused(jepsen.Write, 105), want: "code 105, which is not defined"},
		{name: "a write to the root", describe: refused(jepsen.Write, 107), want: "code 107, which is not defined"},
		{name: "a create finds nothing", describe: refused(jepsen.Create, 100), want: "code 100, which is not defined"},
		{name: "a post finds something", describe: refused(jepsen.InOrder, 105), want: "code 105, which is not defined"},
		{name: "a delete finds a directory that is not empty", describe: refused(jepsen.Delete, 108), want: "code 108, which is not defined"},
		{name: "a read of a directory", describe: refused(jepsen.Read, 102), want: "code 102, which is not defined"},
		{name: "a read of cleared events", describe: refused(jepsen.Read, 401), want: "code 401, which is not defined"},
		{name: "a refresh without a ttl", describe: refused(jepsen.Refresh, 212), want: "code 212, which is not defined"},
		{name: "an invalid field", describe: refused(jepsen.CAS, 209), want: "code 209, which is not defined"},
		{
			name:     "an invalid parameter is ignored",
			describe: func(s *runBuilder) { find(s, jepsen.Write, jepsen.OK).Variants = "close,ttl=1s" },
			want:     "invalid parameter ttl=1s, but returned code 0",
		},
		{name: "another parameter is blamed", describe: func(s *runBuilder) {
			refused(jepsen.Read, 202)(s)
			s.Run.History[0].Variants = "prevIndex=-1"
		}, want: "invalid parameter prevIndex=-1, but returned code 202"},
		{
			name:     "a value that is too long is accepted",
			describe: func(s *runBuilder) { s.Run.History[0].Arg = values.Long("a", values.MaxBytes) },
			want:     "has a value that is too long, but returned status 0 and code 0",
		},
		{name: "an oversized value is rejected with a key error", describe: func(s *runBuilder) {
			refused(jepsen.Write, 102)(s)
			s.Run.History[0].Arg = values.Long("a", values.MaxBytes)
		}, want: "status 0 and code 102"},
		{name: "a URI that is too long is accepted", describe: func(s *runBuilder) {
			s.Run.History[0].Op = jepsen.CAD
			s.Run.History[0].Prev = values.Long("a", 20_000)
		}, want: "has a URI that is too long"},
		{name: "a watch fails with not found", describe: refused(jepsen.Watch, 100), want: "code 100, which is not defined"},
		{name: "a rejection with a 5xx status", describe: func(s *runBuilder) {
			refused(jepsen.Write, 102)(s)
			s.Run.History[0].Status = 500
		}, want: "status 500, which does not match the response body (code 102)"},
		{name: "nothing found, and too slow", describe: func(s *runBuilder) {
			refused(jepsen.Delete, 100)(s)
			s.Run.History[0].Status = 408
		}, want: "status 408, which does not match the response body (code 100)"},
		{name: "an unknown outcome with a rejection code", describe: func(s *runBuilder) {
			s.fail(jepsen.Operation{
				Op:        jepsen.CAS,
				Key:       "/s",
				Arg:       "b",
				Condition: jepsen.Condition{Prev: "a"},
			}, 0, 101).Status = 503
		}, want: "status 503"},
		{
			name:     "a read that sets",
			describe: func(s *runBuilder) { find(s, jepsen.Read, jepsen.OK).Action = "set" },
			want:     `action "set"`,
		},
		{
			name:     "a local read that expires",
			describe: func(s *runBuilder) { find(s, jepsen.LocalRead, jepsen.OK).Action = "expire" },
			want:     `action "expire"`,
		},
		{
			name:     "a listing with the wrong action",
			describe: func(s *runBuilder) { find(s, jepsen.List, jepsen.OK).Action = "list" },
			want:     `action "list"`,
		},
		{
			name:     "a local listing that creates",
			describe: func(s *runBuilder) { find(s, jepsen.LocalList, jepsen.OK).Action = "create" },
			want:     `action "create"`,
		},
		{
			name:     "a listing that is not sorted",
			describe: func(s *runBuilder) { find(s, jepsen.List, jepsen.OK).Unsorted = true },
			want:     "unsorted nodes",
		},
		{
			name:     "a mismatched status",
			describe: func(s *runBuilder) { find(s, jepsen.Write, jepsen.OK).Status = 201 },
			want:     "status 201",
		},
		{
			name: "a response outside the API",
			describe: func(s *runBuilder) {
				s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "x"}, 0, 0).Status = 404
			},
			want: "status 404",
		},
	})
}

// Internal errors, request timeouts, and reads without a recorded action are accepted.
func TestResponseCheckerAcceptsInternalErrorsAndTimeouts(t *testing.T) {
	s := newRunBuilder(t)
	for _, a := range []struct{ status, code int }{
		{500, 0},
		{503, 0},
		{503, 300},
		{500, 301},
		{408, 0},
		{0, 300},
		{0, 301},
	} {
		s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "x"}, 0, a.code).Status = a.status
		s.fail(jepsen.Operation{Op: jepsen.Watch, Key: "/s"}, 0, a.code).Status = a.status
	}
	for _, k := range []jepsen.Kind{jepsen.Read, jepsen.LocalRead, jepsen.List, jepsen.LocalList} {
		s.Run.History[s.do(jepsen.Operation{Op: k, Key: "/"})].Action = "get"
		s.do(jepsen.Operation{Op: k, Key: "/"}) // its action was not recorded
		s.do(jepsen.Operation{Op: k, Key: "/nothing"})
	}
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "y"})
	require.Empty(t, findings(t, s.End(), "responses"))
}

// The result counts exactly the operations that should have been served.
func TestServiceCheckerCountsOperations(t *testing.T) {
	count := func(bend func(*jepsen.Run)) int {
		s := newRunBuilder(t)
		s.Run.QuietAt = 1
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s"}) // settling
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s"}, time.Second, 300)
		s.Pass(12 * time.Second)
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "x"})
		s.do(jepsen.Operation{Op: jepsen.Create, Key: "/s", Arg: "x"}) // rejected
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s"}, time.Second, 300)
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at2})
		s.fail(jepsen.Operation{Op: jepsen.Read, Key: "/s", Member: at3}, time.Second, 0)
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/s"})
		bend(s.End())
		res := checkService(s.Run, jepsen.Limits{})
		require.Empty(t, res.Findings)
		return res.Operations
	}
	for _, c := range []struct {
		name string
		bend func(*jepsen.Run)
		want int
	}{
		{"a complete run", func(*jepsen.Run) {}, 6},
		{"a member was destroyed", func(r *jepsen.Run) { r.Absent = map[string]bool{"n3": true} }, 5},
		{"broken off", func(r *jepsen.Run) { r.Complete = false }, 5},
		{"quiet period at the very end", func(r *jepsen.Run) { r.QuietAt = r.End }, 0},
		{"never calm", func(r *jepsen.Run) { r.QuietAt = 0 }, 0},
	} {
		require.Equal(t, c.want, count(c.bend), c.name)
	}
}

// A member that is unresponsive for a long time in the quiet period is detected with any client behavior, even during
// the final read-back.
func TestServiceCheckerDetectsUnresponsiveMember(t *testing.T) {
	for _, c := range []struct {
		name string
		kind []jepsen.Kind
		took time.Duration // client timeout
		wait int64         // pause between requests
	}{
		{name: "read back", kind: []jepsen.Kind{jepsen.List}, took: finalTimeout, wait: int64(finalPause)},
		{name: "read back, rejected immediately", kind: []jepsen.Kind{jepsen.List}, wait: int64(finalPause)},
		{name: "read back, the watch", kind: []jepsen.Kind{jepsen.Watch}, took: finalWatch, wait: int64(finalPause)},
		{name: "a slow client", kind: []jepsen.Kind{jepsen.Write, jepsen.LocalRead}, took: 3 * time.Second, wait: 800 * ms},
		{name: "a client with a short timeout", kind: []jepsen.Kind{jepsen.Write, jepsen.Read, jepsen.LocalRead, jepsen.Delete}, took: 100 * time.Millisecond, wait: 800 * ms},
		{name: "a watcher", kind: []jepsen.Kind{jepsen.LocalRead, jepsen.Watch}, took: 3 * time.Second, wait: 1500 * ms},
	} {
		s := newRunBuilder(t)
		s.Run.QuietAt = 1
		s.Pass(20 * time.Second)
		for i, begin := 0, s.Now; s.Now-begin < 4*int64(finalRetryTime); i++ {
			s.fail(jepsen.Operation{Op: c.kind[i%len(c.kind)], Key: "/s", Arg: "x"}, c.took, 0)
			s.Now += c.wait
			s.do(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "y", Process: 2, Member: at2})
		}
		require.NotEmpty(t, findings(t, s.End(), "service"), c.name)
	}
}

// Operations that were in progress when a run was stopped do not count as failures.
func TestServiceCheckerIgnoresInterruptedOperations(t *testing.T) {
	s := newRunBuilder(t)
	s.Run.QuietAt = 1
	s.Pass(12 * time.Second)
	for range 3 {
		s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "x"}, time.Second, 0)
	}
	require.Len(t, findings(t, s.End(), "service"), 1)
	s.Run.Complete = false
	require.Empty(t, findings(t, s.Run, "service"))
}

// Without a quiet period, members may return internal errors at any time.
func TestServiceCheckerAllowsErrorsIfFaultsNeverStop(t *testing.T) {
	s := newRunBuilder(t)
	s.Pass(12 * time.Second)
	for _, status := range []int{0, 503, 408} {
		for range 10 {
			s.fail(jepsen.Operation{Op: jepsen.Write, Key: "/s", Arg: "x"}, time.Second, 300).Status = status
		}
	}
	require.Empty(t, findings(t, s.End(), "service"))
}
