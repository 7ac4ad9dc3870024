package jepsen

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"holdfast/jepsen/internal/values"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"holdfast/node/archive"
)

// respondToSave returns the response to a Save of the current state.
func (s *runBuilder) respondToSave() *fasthttp.Response {
	var response fasthttp.Response
	state := s.k.Snapshot()
	response.Header.Set("X-Consul-Index", uintString(uint64(s.log)))
	require.NoError(s.t,
		archive.Write(response.BodyWriter(), state, archive.NewMeta(state, s.session.Term, 1, time.Unix(0, 0)), nil))
	return &response
}

// savesStates alternates between writes and snapshot saves.
func savesStates(s *runBuilder) {
	s.do(Operation{Op: Save, Key: "/"})
	s.do(Operation{Op: Write, Key: "/a/k", Arg: values.Long("p1-1", 3000)})
	s.do(Operation{Op: Write, Key: "/a/_x/t", Arg: "p1-2", TTL: 9})
	s.do(Operation{Op: Save, Key: "/"})
	for i := range ringFor {
		s.do(Operation{Op: Write, Key: "/b", Arg: fmt.Sprint("p1-", 3+i)})
	}
	s.do(Operation{Op: StaleSave, Key: "/"})
	s.do(Operation{Op: Refresh, Key: "/a/_x/t", TTL: 9})
	s.do(Operation{Op: RemoveAll, Key: "/a"})
	s.do(Operation{Op: Save, Key: "/"})
}

// A saved snapshot must be a complete point-in-time copy of the state.
func TestInconsistentSnapshotsAreDetected(t *testing.T) {
	second := func(change func(o *Operation)) func(*runBuilder) {
		return func(s *runBuilder) { change(&s.r.History[3]) }
	}
	requireDetects(t, "order", savesStates, []corruption{
		{
			name:     "without a hidden key",
			describe: second(func(o *Operation) { o.Nodes = o.Nodes[:len(o.Nodes)-1] }),
			want:     "and omitted",
		},
		{
			name:     "a key twice",
			describe: second(func(o *Operation) { o.Nodes = append(o.Nodes, o.Nodes[0]) }),
			want:     "including duplicates",
		},
		{
			name:     "the value before",
			describe: second(func(o *Operation) { o.Nodes[len(o.Nodes)-1].Value = "p1-0" }),
			want:     `= "p1-0"`,
		},
		{name: "without a deadline", describe: second(func(o *Operation) {
			for i := range o.Nodes {
				o.Nodes[i].Deadline = 0
			}
		}), want: "with deadline"},
		{name: "without events", describe: second(func(o *Operation) { o.Events = nil }), want: "contains 0 events"},
		{
			name:     "another event",
			describe: second(func(o *Operation) { o.Events[0].Value = "p1-0" }),
			want:     "in its history, but event 1 is",
		},
		{name: "another term", describe: second(func(o *Operation) { o.RaftTerm++ }), want: "no member applied that entry"},
		{name: "an old state", describe: func(s *runBuilder) {
			o := &s.r.History[len(s.r.History)-1]
			old := s.r.History[3]
			o.EtcdIndex = old.EtcdIndex
			o.RaftIndex = old.RaftIndex
			o.Nodes = old.Nodes
			o.Events = old.Events
		}, want: "had already returned index"},
	})
}

// An archive is rejected if it is corrupt or truncated, or if its index differs from the response header.
func TestDamagedArchiveIsRejected(t *testing.T) {
	s := newRunBuilder(t)
	s.do(Operation{Op: Write, Key: "/a", Arg: "x"})
	good := s.respondToSave()
	require.NoError(t, new(Operation).parseSnapshotResponse(good))
	for name, change := range map[string]func(*fasthttp.Response){
		"cut off":        func(r *fasthttp.Response) { r.SetBody(r.Body()[:len(r.Body())-20]) },
		"a bit":          func(r *fasthttp.Response) { r.SetBody(append(bytes.Clone(r.Body()[:90]), r.Body()[91:]...)) },
		"another header": func(r *fasthttp.Response) { r.Header.Set("X-Consul-Index", "1") },
		"refused":        func(r *fasthttp.Response) { r.SetStatusCode(503) },
	} {
		var bad fasthttp.Response
		good.CopyTo(&bad)
		change(&bad)
		var o Operation
		require.ErrorIs(t, o.parseSnapshotResponse(&bad), ErrResponse, name)
		assert.NotZero(t, o.Status, name)
		assert.Empty(t, o.Outcome, name)
	}
}
