package etcdv2

import (
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/values"

	"github.com/stretchr/testify/require"
)

const at3 = "http://10.0.0.3:2379"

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
	requireDetects(t, "responses", everything, []corruption{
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
