package etcdv2

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/runtest"
	"holdfast/jepsen/internal/values"
	"holdfast/node/backup/archive"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// respondToSave returns the response to a Save of the current state.
func (s *runBuilder) respondToSave() *fasthttp.Response {
	var response fasthttp.Response
	state := s.Kernel.Snapshot()
	response.Header.Set("X-Consul-Index", uintString(uint64(s.LogIndex)))
	require.NoError(s.T,
		archive.Write(response.BodyWriter(), state, archive.NewMeta(state, s.Session.Term, 1, time.Unix(0, 0)), nil))
	return &response
}

// savesStates alternates between writes and snapshot saves.
func savesStates(s *runBuilder) {
	s.do(jepsen.Operation{Op: jepsen.Save, Key: "/"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/k", Arg: values.Long("p1-1", 3000)})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/_x/t", Arg: "p1-2", TTL: 9})
	s.do(jepsen.Operation{Op: jepsen.Save, Key: "/"})
	for i := range runtest.Ring {
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/b", Arg: fmt.Sprint("p1-", 3+i)})
	}
	s.do(jepsen.Operation{Op: jepsen.StaleSave, Key: "/"})
	s.do(jepsen.Operation{Op: jepsen.Refresh, Key: "/a/_x/t", TTL: 9})
	s.do(jepsen.Operation{Op: jepsen.RemoveAll, Key: "/a"})
	s.do(jepsen.Operation{Op: jepsen.Save, Key: "/"})
}

// A saved snapshot must be a complete point-in-time copy of the state.
func TestInconsistentSnapshotsAreDetected(t *testing.T) {
	second := func(change func(o *jepsen.Operation)) func(*runBuilder) {
		return func(s *runBuilder) { change(&s.Run.History[3]) }
	}
	requireDetects(t, "order", savesStates, []corruption{
		{
			name:     "without a hidden key",
			describe: second(func(o *jepsen.Operation) { o.Nodes = o.Nodes[:len(o.Nodes)-1] }),
			want:     "and omitted",
		},
		{
			name:     "a key twice",
			describe: second(func(o *jepsen.Operation) { o.Nodes = append(o.Nodes, o.Nodes[0]) }),
			want:     "including duplicates",
		},
		{
			name:     "the value before",
			describe: second(func(o *jepsen.Operation) { o.Nodes[len(o.Nodes)-1].Value = "p1-0" }),
			want:     `= "p1-0"`,
		},
		{name: "without a deadline", describe: second(func(o *jepsen.Operation) {
			for i := range o.Nodes {
				o.Nodes[i].Deadline = 0
			}
		}), want: "with deadline"},
		{name: "without events", describe: second(func(o *jepsen.Operation) { o.Events = nil }), want: "contains 0 events"},
		{
			name:     "another event",
			describe: second(func(o *jepsen.Operation) { o.Events[0].Value = "p1-0" }),
			want:     "in its history, but event 1 is",
		},
		{name: "another term", describe: second(func(o *jepsen.Operation) { o.RaftTerm++ }), want: "no member applied that entry"},
		{name: "an old state", describe: func(s *runBuilder) {
			o := &s.Run.History[len(s.Run.History)-1]
			old := s.Run.History[3]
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
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a", Arg: "x"})
	good := s.respondToSave()
	require.NoError(t, parseSnapshotResponse(new(jepsen.Operation), good))
	for name, change := range map[string]func(*fasthttp.Response){
		"cut off":        func(r *fasthttp.Response) { r.SetBody(r.Body()[:len(r.Body())-20]) },
		"a bit":          func(r *fasthttp.Response) { r.SetBody(append(bytes.Clone(r.Body()[:90]), r.Body()[91:]...)) },
		"another header": func(r *fasthttp.Response) { r.Header.Set("X-Consul-Index", "1") },
		"refused":        func(r *fasthttp.Response) { r.SetStatusCode(503) },
	} {
		var bad fasthttp.Response
		good.CopyTo(&bad)
		change(&bad)
		var o jepsen.Operation
		require.ErrorIs(t, parseSnapshotResponse(&o, &bad), ErrResponse, name)
		assert.NotZero(t, o.Status, name)
		assert.Empty(t, o.Outcome, name)
	}
}
