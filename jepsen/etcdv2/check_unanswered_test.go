package etcdv2

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"holdfast/jepsen"
)

// interruptedWrites adds writes whose connections close without a response. The first three were applied, but are exempt
// because the client gave up, an outage occurred, or the response reported an unknown outcome.
func interruptedWrites(s *runBuilder) {
	write := func(value string) *jepsen.Operation {
		o := s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: value}))
		o.Error = "read response: EOF"
		o.GaveUp = false
		return o
	}
	write("a").GaveUp = true
	killed := write("b")
	s.Run.Outages = append(s.Run.Outages, jepsen.Outage{Member: "n1", From: killed.Call + ms, To: killed.Call + ms})
	reported := write("c")
	reported.ErrorCode = 300
	reported.Error = "request timed out, outcome unknown"
	s.Run.History = append(s.Run.History, jepsen.Operation{
		Process: 1,
		Call:    s.Now,
		Return:  s.Now + ms,
		Op:      jepsen.Write,
		Key:     "/a",
		Arg:     "d",
		Outcome: jepsen.Unknown,
		Error:   "read response: EOF",
		Member:  killed.Member,
	})
}

func TestCheckerDetectsAppliedWriteWithoutResponse(t *testing.T) {
	requireDetects(t, "unanswered", interruptedWrites, []corruption{
		{
			name:     "a client with a long timeout gets no response",
			describe: func(s *runBuilder) { s.Run.History[0].GaveUp = false },
			want:     "via n1 got no response",
		},
		{name: "the member died before the request", describe: func(s *runBuilder) {
			at := s.Run.History[1].Call - ms
			s.Run.Outages[0] = jepsen.Outage{Member: "n1", From: at, To: at}
		}, want: "got no response (read response: EOF), but was applied as event 4"},
		{name: "the leader reports an unknown outcome for its own entry", describe: func(s *runBuilder) {
			s.Pass(2 * time.Second)
			o := s.dropResponse(s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "e"}))
			o.GaveUp = false
			o.ErrorCode = 300
			o.Error = "request timed out, outcome unknown"
			s.Pass(2 * time.Second)
		}, want: "outcome unknown), but was applied"},
		{
			name:     "another member died",
			describe: func(s *runBuilder) { s.Run.Outages[0].Member = "n2" },
			want:     "got no response",
		},
	})
}

// Only non-exempt operations without a response are counted.
func TestLostResponseCheckerExemptions(t *testing.T) {
	s := newRunBuilder(t)
	interruptedWrites(s)
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "e"})
	assert.Equal(t, 1, checkUnanswered(s.End(), jepsen.Limits{}).Operations)
}
