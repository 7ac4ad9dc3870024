package etcdv2

import (
	"sort"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/cluster"
	"holdfast/jepsen/internal/runtest"
	"holdfast/jepsen/internal/values"
	"holdfast/kernel"
	"holdfast/kernel/tree"
)

const ms = int64(time.Millisecond)

// runBuilder adds v2 operations to a run.
type runBuilder struct {
	*runtest.Builder
	watched []jepsen.Event // events as seen by a watch
}

func newRunBuilder(t testing.TB) *runBuilder { return &runBuilder{Builder: runtest.NewBuilder(t)} }

// command returns the kernel command that the HTTP server builds for an operation.
func command(o *jepsen.Operation) *kernel.KeyCommand {
	c := &kernel.KeyCommand{
		Path:      o.Key,
		Value:     values.Expand(o.Arg),
		PrevValue: values.Expand(o.Prev),
		PrevIndex: tree.Index(o.PrevIndex),
	}
	c.TTLSeconds = uint64(o.TTL)
	c.HasTTL = o.TTL != 0
	switch o.Op {
	case jepsen.Write:
		c.Op = kernel.OpSet
	case jepsen.Create:
		c.Op = kernel.OpCreate
	case jepsen.MakeDir:
		c.Op = kernel.OpCreate
		c.Dir = true
	case jepsen.Update:
		c.Op = kernel.OpUpdate
	case jepsen.SetDir:
		c.Op = kernel.OpSet
		c.Dir = true
	case jepsen.Refresh:
		c.Op = kernel.OpUpdate
		c.Refresh = true
		switch {
		case compares(o):
			c.Op = kernel.OpCompareAndSwap
		case hasVariant(o, refreshBySet):
			c.Op = kernel.OpSet
		}
	case jepsen.CAS:
		c.Op = kernel.OpCompareAndSwap
	case jepsen.InOrder:
		c.Op = kernel.OpCreateInOrder
	case jepsen.CAD:
		c.Op = kernel.OpCompareAndDelete
	default:
		c.Op = kernel.OpDelete
		c.Dir = o.Op == jepsen.RemoveDir
		c.Recursive = o.Op == jepsen.RemoveAll
	}
	return c
}

// effect applies a write and fills in its response.
func (s *runBuilder) effect(o *jepsen.Operation) {
	c := command(o)
	c.AccessRevision = s.Kernel.Access().Revision
	res := s.Entry(c)[0]
	o.Outcome = jepsen.OK
	if res.Err != nil {
		o.Outcome = jepsen.Fail
		o.ErrorCode = int(res.Err.Code)
		o.EtcdIndex = uint64(res.Err.Index)
		parseRejection(o, &reply{ErrorCode: o.ErrorCode, Cause: res.Err.FullCause()})
		return
	}
	e := s.LastEvents[0]
	o.Action = e.Action
	o.ModifiedIndex = e.Index
	o.EtcdIndex = e.Index
	o.CreatedIndex = e.CreatedIndex
	o.PrevModified = e.PrevIndex
	o.RaftIndex = uint64(s.LogIndex)
	o.RaftTerm = s.Session.Term
	o.Dir = e.Dir
	o.TTLLeft = e.TTLLeft
	o.Details = e.Details
	o.Result = e.PrevValue
	if o.Op == jepsen.InOrder {
		o.Node = e.Key
	}
}

// look fills in the response to a read.
func (s *runBuilder) look(o *jepsen.Operation) {
	if o.Op.Saves() {
		require.NoError(s.T, parseSnapshotResponse(o, s.respondToSave()))
		return
	}
	v := s.Kernel.View()
	o.Outcome = jepsen.OK
	o.EtcdIndex = uint64(v.Index)
	o.RaftIndex = uint64(v.AppliedIndex)
	o.RaftTerm = s.Session.Term
	n, refused := v.Get(o.Key)
	if refused != nil {
		// Error responses omit the Raft headers.
		o.RaftIndex = 0
		o.RaftTerm = 0
		o.ErrorCode = int(refused.Code)
		parseRejection(o, &reply{ErrorCode: o.ErrorCode, Cause: refused.Cause})
		return
	}
	if o.Op == jepsen.Head {
		return
	}
	o.Result = values.Shorten(n.Value)
	o.Dir = n.Dir
	o.ModifiedIndex = uint64(n.Modified)
	o.CreatedIndex = uint64(n.Created)
	left := func(n *tree.Node) int64 {
		if n.Deadline == 0 {
			return 0
		}
		return v.Clock.TTLSeconds(n.Deadline)
	}
	expires := func(n *tree.Node) int64 {
		if n.Deadline == 0 {
			return 0
		}
		return v.Clock.UnixNano(n.Deadline)
	}
	o.Expires = expires(n)
	o.TTLLeft = left(n)
	if !n.Dir {
		return
	}
	deep := o.Op != jepsen.Read && o.Op != jepsen.LocalRead
	var gather func(dir string)
	gather = func(dir string) {
		v.Children(dir, func(n *tree.Node) bool {
			if !n.Hidden() {
				o.Nodes = append(o.Nodes, jepsen.ListedNode{
					Key:           n.Path,
					Value:         values.Shorten(n.Value),
					Dir:           n.Dir,
					ModifiedIndex: uint64(n.Modified),
					CreatedIndex:  uint64(n.Created),
					TTLLeft:       left(n),
					Expires:       expires(n),
					Deadline:      0,
				})
				if deep {
					gather(n.Path)
				}
			}
			return true
		})
	}
	gather(o.Key)
	sort.Slice(o.Nodes, func(a, b int) bool { return o.Nodes[a].Key < o.Nodes[b].Key })
}

// do performs one operation of process 1 while no other is in progress, and returns its index in
// the history. It takes effect 10 ms after its call.
func (s *runBuilder) do(o jepsen.Operation) int {
	if o.Process == 0 {
		o.Process = 1
	}
	if o.Member == "" {
		o.Member = "http://10.0.0.1:2379"
	}
	o.Call = s.Now
	s.Now += 10 * ms
	if o.Op.Reads() {
		s.look(&o)
	} else {
		s.effect(&o)
	}
	s.Now += 10 * ms
	o.Return = s.Now
	s.Now += 10 * ms
	s.Run.History = append(s.Run.History, o)
	return len(s.Run.History) - 1
}

// dropResponse marks operation i as unknown, as if its client had given up.
func (s *runBuilder) dropResponse(i int) *jepsen.Operation { return forget(&s.Run.History[i]) }

func forget(o *jepsen.Operation) *jepsen.Operation {
	*o = jepsen.Operation{
		Process:   o.Process,
		Call:      o.Call,
		Return:    o.Return,
		Op:        o.Op,
		Key:       o.Key,
		Arg:       o.Arg,
		TTL:       o.TTL,
		Outcome:   jepsen.Unknown,
		Member:    o.Member,
		Condition: jepsen.Condition{Prev: o.Prev, PrevIndex: o.PrevIndex},
		Delivery:  jepsen.Delivery{Variants: o.Variants, GaveUp: true},
	}
	return o
}

// poll adds a watch that stays open for the duration of the while callback.
func (s *runBuilder) poll(o jepsen.Operation, while func()) int {
	if o.Op == "" {
		o.Op = jepsen.Watch
	}
	if o.Process == 0 {
		o.Process = 50 + len(s.Run.History)
	}
	if o.Member == "" {
		o.Member = "http://10.0.0.1:2379"
	}
	o.Outcome = jepsen.OK
	o.Call = s.Now
	o.EtcdIndex = uint64(s.Kernel.Index())
	o.RaftIndex = uint64(s.LogIndex)
	o.RaftTerm = s.Session.Term
	s.Now += 10 * ms
	while()
	o.Return = s.Now
	s.Now += 10 * ms
	s.Run.History = append(s.Run.History, o)
	return len(s.Run.History) - 1
}

// chat sends consecutive reads to a member for the given duration.
func (s *runBuilder) chat(member string, lasts time.Duration) {
	for end := s.Now + int64(lasts); s.Now < end; s.Now += 50 * ms {
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/w", Member: member})
	}
}

// generousLimits keep a search from timing out on a busy machine.
var generousLimits = jepsen.Limits{PerKey: time.Minute, Total: time.Minute}

// findings returns the findings of one checker about a run.
func findings(t testing.TB, r *jepsen.Run, name string) []anomaly.Finding {
	for _, c := range Checkers() {
		if c.Name == name {
			return c.Check(r, generousLimits).Findings
		}
	}
	t.Fatalf("no checker %q", name)
	return nil
}

func requireValid(t require.TestingT, r *jepsen.Run) {
	require.NoError(t, r.History.Validate())
	for _, c := range append(cluster.Checkers(), Checkers()...) {
		res := c.Check(r, generousLimits)
		require.Equal(t, jepsen.Legal, res.Verdict, "%s: %v", c.Name, res.Findings)
		require.Empty(t, res.Findings, c.Name)
	}
}

// corruption is a mutation that makes a valid run invalid.
type corruption struct {
	name     string
	describe func(s *runBuilder)
	want     string // substring of the expected finding
}

// requireDetects checks that a checker accepts a valid run and detects each mutation of the run.
func requireDetects(t *testing.T, checker string, good func(s *runBuilder), bends []corruption) {
	t.Run("good", func(t *testing.T) {
		s := newRunBuilder(t)
		good(s)
		requireValid(t, s.End())
	})
	for _, b := range bends {
		t.Run(b.name, func(t *testing.T) {
			s := newRunBuilder(t)
			good(s)
			b.describe(s)
			found := findings(t, s.End(), checker)
			require.NotEmpty(t, found)
			all := ""
			for _, f := range found {
				require.NotEmpty(t, f.Kind.Guarantee())
				all += f.String() + "\n"
			}
			require.Contains(t, all, b.want)
			t.Log(all)
		})
	}
}
