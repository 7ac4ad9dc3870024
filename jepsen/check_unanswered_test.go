package jepsen

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// interruptedWrites adds writes whose connections close without a response. The first three were applied, but are exempt
// because the client gave up, an outage occurred, or the response reported an unknown outcome.
func interruptedWrites(s *runBuilder) {
	write := func(value string) *Operation {
		o := s.dropResponse(s.do(Operation{Op: Write, Key: "/a", Arg: value}))
		o.Error = "read response: EOF"
		o.GaveUp = false
		return o
	}
	write("a").GaveUp = true
	killed := write("b")
	s.r.Outages = append(s.r.Outages, Outage{Member: "n1", From: killed.Call + ms, To: killed.Call + ms})
	reported := write("c")
	reported.ErrorCode = 300
	reported.Error = "request timed out, outcome unknown"
	s.r.History = append(s.r.History, Operation{
		Process: 1,
		Call:    s.now,
		Return:  s.now + ms,
		Op:      Write,
		Key:     "/a",
		Arg:     "d",
		Outcome: Unknown,
		Error:   "read response: EOF",
		Member:  killed.Member,
	})
}

func TestCheckerDetectsAppliedWriteWithoutResponse(t *testing.T) {
	requireDetects(t, "unanswered", interruptedWrites, []corruption{
		{
			name:     "a client with a long timeout gets no response",
			describe: func(s *runBuilder) { s.r.History[0].GaveUp = false },
			want:     `"a" via n1 from 0.`,
		},
		{name: "the member died before the request", describe: func(s *runBuilder) {
			at := s.r.History[1].Call - ms
			s.r.Outages[0] = Outage{Member: "n1", From: at, To: at}
		}, want: "got no response (read response: EOF), but was applied as event 4"},
		{name: "the leader reports an unknown outcome for its own entry", describe: func(s *runBuilder) {
			s.pass(2 * time.Second)
			o := s.dropResponse(s.do(Operation{Op: Write, Key: "/a", Arg: "e"}))
			o.GaveUp = false
			o.ErrorCode = 300
			o.Error = "request timed out, outcome unknown"
			s.pass(2 * time.Second)
		}, want: "outcome unknown), but was applied"},
		{
			name:     "another member died",
			describe: func(s *runBuilder) { s.r.Outages[0].Member = "n2" },
			want:     "got no response",
		},
	})
}

// Only non-exempt operations without a response are counted.
func TestLostResponseCheckerExemptions(t *testing.T) {
	s := newRunBuilder(t)
	interruptedWrites(s)
	s.do(Operation{Op: Write, Key: "/a", Arg: "e"})
	assert.Equal(t, 1, checkUnanswered(s.end(), Limits{}).Operations)
}
