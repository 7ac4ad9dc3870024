package jepsen

import (
	"sort"
	"strings"
	"testing"
	"time"

	"holdfast/jepsen/internal/values"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
)

// runBuilder builds valid runs for checker tests. The real kernel serves the requests, and three members apply each
// entry in turn. Tests then corrupt the run.
type runBuilder struct {
	t       testing.TB
	k       *kernel.State
	r       *Run
	now     int64
	log     kernel.LogIndex
	session kernel.ClockSession
	opened  int64
	life    map[string]int
	last    []Event        // events of the last entry
	access  *access.Access // last reported users and roles
	watched []Event        // events as seen by a watch
}

const (
	ms      = int64(time.Millisecond)
	ringFor = 8 // capacity of the event ring
)

var memberNames = []string{"n1", "n2", "n3"}

func newRunBuilder(t testing.TB) *runBuilder {
	s := &runBuilder{t: t, k: kernel.New(), now: 100 * ms, life: map[string]int{"n1": 1, "n2": 1, "n3": 1}, r: &Run{
		Epoch: epoch, Ring: ringFor, Rho: 0.01, Tick: 500 * time.Millisecond, Complete: true, Addrs: map[string]string{},
	}}
	for i, m := range memberNames {
		ip := "10.0.0." + string(rune('1'+i))
		s.r.Addrs[ip+":2380"] = m
		s.r.Addrs["http://"+ip+":2379"] = m
		s.role(m, "follower", 1)
	}
	s.elect("n1", 2)
	s.entry(&kernel.SetHistoryEvents{Events: 8})
	s.entry(&kernel.AddMember{Member: kernel.Member{ID: 7, Name: "n1"}})
	s.entry(&kernel.SetClusterVersion{Version: "3.4.0"})
	return s
}

func (s *runBuilder) role(member, state string, term uint64) {
	s.r.Roles = append(s.r.Roles, Role{Member: member, Life: s.life[member], At: s.now, State: state, Term: term})
	s.now += ms
}

func (s *runBuilder) vote(member, candidate string, term uint64, readBack bool) {
	addr := "10.0.0." + strings.TrimPrefix(candidate, "n") + ":2380"
	s.r.Votes = append(s.r.Votes, Vote{
		Member:    member,
		Life:      s.life[member],
		At:        s.now,
		Term:      term,
		Candidate: addr,
		ReadBack:  readBack,
	})
	s.now += ms
}

// epoch is the Unix time at the beginning of each run.
const epoch = 1e18

// elect makes a member the leader of a term and opens a clock session.
func (s *runBuilder) elect(leader string, term uint64) {
	s.role(leader, "candidate", term-1)
	for _, m := range memberNames {
		s.vote(m, leader, term, false)
	}
	s.role(leader, "leader", term)
	s.session.Term = term
	s.opened = s.now
	s.commit(kernel.AppendOpening(nil, s.session, epoch+s.now))
	s.now += 10 * ms
}

// commit applies an entry, first on the leader and a little later on the others.
func (s *runBuilder) commit(entry []byte) kernel.EntryResult {
	s.log++
	done, err := s.k.Apply(s.log, entry)
	require.NoError(s.t, err)
	s.last = EventsOf(done.Events, done.Swapped)
	for i, m := range memberNames {
		if a := s.k.Access(); a.Revision > 0 && a != s.access {
			s.r.Access = append(s.r.Access, Access{
				Member:   m,
				Life:     s.life[m],
				At:       s.now + int64(i)*2*ms,
				LogIndex: uint64(s.log),
				Is:       *a,
			})
		}
		s.r.Commits = append(s.r.Commits, Commit{
			Member:     m,
			Life:       s.life[m],
			At:         s.now + int64(i)*2*ms,
			LogIndex:   uint64(s.log),
			Term:       s.session.Term,
			Hash:       s.k.HistoryHash(),
			StoreIndex: uint64(s.k.Index()),
			Now:        int64(s.k.Now()),
			Session:    s.k.ClockSession().Term,
			Events:     append([]Event(nil), s.last...),
		})
	}
	s.access = s.k.Access()
	return done
}

func (s *runBuilder) entry(commands ...kernel.Command) []kernel.Result {
	var wires [][]byte
	for i := range commands {
		wire, err := kernel.AppendCommand(nil, commands[i])
		require.NoError(s.t, err)
		wires = append(wires, wire)
	}
	return s.commit(kernel.AppendBatch(nil, s.session, clustertime.Time(s.now-s.opened), wires)).Results
}

// pass advances time, with an expiry tick every half second.
func (s *runBuilder) pass(d time.Duration) {
	for end := s.now + int64(d); s.now < end; {
		s.now += min(500*ms, end-s.now)
		s.entry(&kernel.Expire{})
		s.now += 5 * ms
	}
}

// command returns the kernel command that the HTTP server builds for an operation.
func command(o *Operation) *kernel.KeyCommand {
	c := &kernel.KeyCommand{
		Path:      o.Key,
		Value:     values.Expand(o.Arg),
		PrevValue: values.Expand(o.Prev),
		PrevIndex: tree.Index(o.PrevIndex),
	}
	c.TTLSeconds = uint64(o.TTL)
	c.HasTTL = o.TTL != 0
	switch o.Op {
	case Write:
		c.Op = kernel.OpSet
	case Create:
		c.Op = kernel.OpCreate
	case MakeDir:
		c.Op = kernel.OpCreate
		c.Dir = true
	case Update:
		c.Op = kernel.OpUpdate
	case SetDir:
		c.Op = kernel.OpSet
		c.Dir = true
	case Refresh:
		c.Op = kernel.OpUpdate
		c.Refresh = true
		switch {
		case o.compares():
			c.Op = kernel.OpCompareAndSwap
		case o.hasVariant(refreshBySet):
			c.Op = kernel.OpSet
		}
	case CAS:
		c.Op = kernel.OpCompareAndSwap
	case InOrder:
		c.Op = kernel.OpCreateInOrder
	case CAD:
		c.Op = kernel.OpCompareAndDelete
	default:
		c.Op = kernel.OpDelete
		c.Dir = o.Op == RemoveDir
		c.Recursive = o.Op == RemoveAll
	}
	return c
}

// effect applies a write and fills in its response.
func (s *runBuilder) effect(o *Operation) {
	c := command(o)
	c.AccessRevision = s.k.Access().Revision
	res := s.entry(c)[0]
	o.Outcome = OK
	if res.Err != nil {
		o.Outcome = Fail
		o.ErrorCode = int(res.Err.Code)
		o.EtcdIndex = uint64(res.Err.Index)
		o.rejection(&reply{ErrorCode: o.ErrorCode, Cause: res.Err.Cause})
		return
	}
	e := s.last[0]
	o.Action = e.Action
	o.ModifiedIndex = e.Index
	o.EtcdIndex = e.Index
	o.CreatedIndex = e.CreatedIndex
	o.PrevModified = e.PrevIndex
	o.RaftIndex = uint64(s.log)
	o.RaftTerm = s.session.Term
	o.Dir = e.Dir
	o.TTLLeft = e.TTLLeft
	o.Details = e.Details
	o.Result = e.PrevValue
	if o.Op == InOrder {
		o.Node = e.Key
	}
}

// look fills in the response to a read.
func (s *runBuilder) look(o *Operation) {
	if saves(o.Op) {
		require.NoError(s.t, o.parseSnapshotResponse(s.respondToSave()))
		return
	}
	v := s.k.View()
	o.Outcome = OK
	o.EtcdIndex = uint64(v.Index)
	o.RaftIndex = uint64(v.AppliedIndex)
	o.RaftTerm = s.session.Term
	n, refused := v.Get(o.Key)
	if refused != nil {
		// Error responses omit the Raft headers.
		o.RaftIndex = 0
		o.RaftTerm = 0
		o.ErrorCode = int(refused.Code)
		o.rejection(&reply{ErrorCode: o.ErrorCode, Cause: refused.Cause})
		return
	}
	if o.Op == Head {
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
	deep := o.Op != Read && o.Op != LocalRead
	var gather func(dir string)
	gather = func(dir string) {
		v.Children(dir, func(n *tree.Node) bool {
			if !n.Hidden() {
				o.Nodes = append(o.Nodes, ListedNode{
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
func (s *runBuilder) do(o Operation) int {
	if o.Process == 0 {
		o.Process = 1
	}
	if o.Member == "" {
		o.Member = "http://10.0.0.1:2379"
	}
	o.Call = s.now
	s.now += 10 * ms
	if o.Op.Reads() {
		s.look(&o)
	} else {
		s.effect(&o)
	}
	s.now += 10 * ms
	o.Return = s.now
	s.now += 10 * ms
	s.r.History = append(s.r.History, o)
	return len(s.r.History) - 1
}

// dropResponse marks operation i as unknown, as if its client had given up.
func (s *runBuilder) dropResponse(i int) *Operation { return forget(&s.r.History[i]) }

func forget(o *Operation) *Operation {
	*o = Operation{
		Process:   o.Process,
		Call:      o.Call,
		Return:    o.Return,
		Op:        o.Op,
		Key:       o.Key,
		Arg:       o.Arg,
		Prev:      o.Prev,
		PrevIndex: o.PrevIndex,
		TTL:       o.TTL,
		Variants:  o.Variants,
		Outcome:   Unknown,
		GaveUp:    true,
		Member:    o.Member,
	}
	return o
}

// end returns the run.
func (s *runBuilder) end() *Run {
	s.now += 100 * ms
	s.r.End = s.now
	sort.SliceStable(s.r.Commits, func(a, b int) bool { return s.r.Commits[a].At < s.r.Commits[b].At })
	return s.r
}

// restart restarts a member from a snapshot of the current state.
func (s *runBuilder) restart(member string) {
	s.now += 20 * ms
	s.life[member]++
	s.vote(member, s.leaderOf(), s.session.Term, true)
	s.r.Commits = append(s.r.Commits, Commit{
		Member:     member,
		Life:       s.life[member],
		At:         s.now,
		LogIndex:   uint64(s.log),
		Term:       s.k.ClockSession().Term,
		Hash:       s.k.HistoryHash(),
		StoreIndex: uint64(s.k.Index()),
		Now:        int64(s.k.Now()),
		Session:    s.k.ClockSession().Term,
		Restored:   true,
	})
	s.role(member, "follower", s.session.Term)
	s.now += 20 * ms
}

func (s *runBuilder) leaderOf() string {
	leader := ""
	for i := range s.r.Roles {
		if s.r.Roles[i].State == "leader" {
			leader = s.r.Roles[i].Member
		}
	}
	return leader
}

// poll adds a watch that stays open for the duration of the while callback.
func (s *runBuilder) poll(o Operation, while func()) int {
	if o.Op == "" {
		o.Op = Watch
	}
	if o.Process == 0 {
		o.Process = 50 + len(s.r.History)
	}
	if o.Member == "" {
		o.Member = "http://10.0.0.1:2379"
	}
	o.Outcome = OK
	o.Call = s.now
	o.EtcdIndex = uint64(s.k.Index())
	o.RaftIndex = uint64(s.log)
	o.RaftTerm = s.session.Term
	s.now += 10 * ms
	while()
	o.Return = s.now
	s.now += 10 * ms
	s.r.History = append(s.r.History, o)
	return len(s.r.History) - 1
}

// chat sends consecutive reads to a member for the given duration.
func (s *runBuilder) chat(member string, lasts time.Duration) {
	for end := s.now + int64(lasts); s.now < end; s.now += 50 * ms {
		s.do(Operation{Op: Read, Key: "/w", Member: member})
	}
}

// generousLimits keep a search from timing out on a busy machine.
var generousLimits = Limits{PerKey: time.Minute, Total: time.Minute}

// findings returns the findings of one checker about a run.
func findings(t testing.TB, r *Run, name string) []Finding {
	for _, c := range Checkers() {
		if c.Name == name {
			return c.Check(r, generousLimits).Findings
		}
	}
	t.Fatalf("no checker %q", name)
	return nil
}

func requireValid(t require.TestingT, r *Run) {
	require.NoError(t, r.History.Validate())
	for _, c := range Checkers() {
		res := c.Check(r, generousLimits)
		require.Equal(t, Legal, res.Verdict, "%s: %v", c.Name, res.Findings)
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
		requireValid(t, s.end())
	})
	for _, b := range bends {
		t.Run(b.name, func(t *testing.T) {
			s := newRunBuilder(t)
			good(s)
			b.describe(s)
			found := findings(t, s.end(), checker)
			require.NotEmpty(t, found)
			all := ""
			for _, f := range found {
				require.Equal(t, checker, f.Checker)
				all += f.Detail + "\n"
			}
			require.Contains(t, all, b.want)
			t.Log(all)
		})
	}
}
