package runtest

import (
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
)

const ms = int64(time.Millisecond)

// Ring is the capacity of the event ring.
const Ring = 8

// Epoch is the Unix time at the beginning of each run.
const Epoch = 1e18

// MemberNames lists the members of each run.
var MemberNames = []string{"n1", "n2", "n3"}

// Builder builds valid runs for checker tests. The real kernel serves the requests, and three members apply each
// entry in turn. Tests then corrupt the run.
type Builder struct {
	T          testing.TB
	Kernel     *kernel.State
	Run        *jepsen.Run
	Now        int64
	LogIndex   kernel.LogIndex
	Session    kernel.ClockSession
	Opened     int64
	Life       map[string]int
	LastEvents []jepsen.Event // events of the last entry
	access     *access.Access // last reported users and roles
}

// NewBuilder starts a run in which n1 leads term 2.
func NewBuilder(t testing.TB) *Builder {
	b := &Builder{T: t, Kernel: kernel.New(), Now: 100 * ms, Life: map[string]int{"n1": 1, "n2": 1, "n3": 1}, Run: &jepsen.Run{
		Epoch: Epoch, Ring: Ring, Rho: 0.01, Tick: 500 * time.Millisecond, Complete: true, Addrs: map[string]string{},
	}}
	for i, m := range MemberNames {
		ip := "10.0.0." + string(rune('1'+i))
		b.Run.Addrs[ip+":2380"] = m
		b.Run.Addrs["http://"+ip+":2379"] = m
		b.Role(m, "follower", 1)
	}
	b.Elect("n1", 2)
	b.Entry(&kernel.AddMember{Member: kernel.Member{ID: 7, Name: "n1"}})
	b.Entry(&kernel.PublishSettings{
		ID:            7,
		Capacity:      kernel.Capacity{Memory: kernel.MaxQuotaBytes, Disk: kernel.MaxQuotaBytes},
		QuotaBytes:    kernel.DefaultQuotaBytes,
		HistoryEvents: Ring,
	})
	b.Entry(&kernel.SetClusterVersion{Version: "3.4.0"})
	return b
}

// Role reports a change of a member's role.
func (b *Builder) Role(member, state string, term uint64) {
	b.Run.Roles = append(b.Run.Roles, jepsen.Role{Member: member, Life: b.Life[member], At: b.Now, State: state, Term: term})
	b.Now += ms
}

// Vote reports a vote that a member cast, or read back from disk.
func (b *Builder) Vote(member, candidate string, term uint64, readBack bool) {
	addr := "10.0.0." + strings.TrimPrefix(candidate, "n") + ":2380"
	b.Run.Votes = append(b.Run.Votes, jepsen.Vote{
		Member:    member,
		Life:      b.Life[member],
		At:        b.Now,
		Term:      term,
		Candidate: addr,
		ReadBack:  readBack,
	})
	b.Now += ms
}

// Elect makes a member the leader of a term and opens a clock session.
func (b *Builder) Elect(leader string, term uint64) {
	b.Role(leader, "candidate", term-1)
	for _, m := range MemberNames {
		b.Vote(m, leader, term, false)
	}
	b.Role(leader, "leader", term)
	b.Session.Term = term
	b.Opened = b.Now
	b.Commit(kernel.AppendOpening(nil, b.Session, Epoch+b.Now))
	b.Now += 10 * ms
}

// Commit applies an entry, first on the leader and a little later on the others.
func (b *Builder) Commit(entry []byte) kernel.EntryResult {
	b.LogIndex++
	done, err := b.Kernel.Apply(b.LogIndex, entry)
	require.NoError(b.T, err)
	b.LastEvents = jepsen.EventsOf(done.Events, done.Swapped)
	for i, m := range MemberNames {
		if a := b.Kernel.Access(); a.Revision > 0 && a != b.access {
			b.Run.Access = append(b.Run.Access, jepsen.Access{
				Member:   m,
				Life:     b.Life[m],
				At:       b.Now + int64(i)*2*ms,
				LogIndex: uint64(b.LogIndex),
				Is:       *a,
			})
		}
		b.Run.Commits = append(b.Run.Commits, jepsen.Commit{
			Member:     m,
			Life:       b.Life[m],
			At:         b.Now + int64(i)*2*ms,
			LogIndex:   uint64(b.LogIndex),
			Term:       b.Session.Term,
			Hash:       b.Kernel.HistoryHash(),
			StoreIndex: uint64(b.Kernel.Index()),
			Now:        int64(b.Kernel.Now()),
			Session:    b.Kernel.ClockSession().Term,
			Events:     append([]jepsen.Event(nil), b.LastEvents...),
		})
	}
	b.access = b.Kernel.Access()
	return done
}

// Entry commits the commands as one entry and returns their results.
func (b *Builder) Entry(commands ...kernel.Command) []kernel.Result {
	var wires [][]byte
	for i := range commands {
		wire, err := kernel.AppendCommand(nil, commands[i])
		require.NoError(b.T, err)
		wires = append(wires, wire)
	}
	return b.Commit(kernel.AppendBatch(nil, b.Session, clustertime.Time(b.Now-b.Opened), 0, wires)).Results
}

// Pass advances time, with an expiry tick every half second.
func (b *Builder) Pass(d time.Duration) {
	for end := b.Now + int64(d); b.Now < end; {
		b.Now += min(500*ms, end-b.Now)
		b.Entry(&kernel.Expire{})
		b.Now += 5 * ms
	}
}

// Restart restarts a member from a snapshot of the current state.
func (b *Builder) Restart(member string) {
	b.Now += 20 * ms
	b.Life[member]++
	b.Vote(member, b.leaderOf(), b.Session.Term, true)
	b.Run.Commits = append(b.Run.Commits, jepsen.Commit{
		Member:     member,
		Life:       b.Life[member],
		At:         b.Now,
		LogIndex:   uint64(b.LogIndex),
		Term:       b.Kernel.ClockSession().Term,
		Hash:       b.Kernel.HistoryHash(),
		StoreIndex: uint64(b.Kernel.Index()),
		Now:        int64(b.Kernel.Now()),
		Session:    b.Kernel.ClockSession().Term,
		Restored:   true,
	})
	b.Role(member, "follower", b.Session.Term)
	b.Now += 20 * ms
}

func (b *Builder) leaderOf() string {
	leader := ""
	for i := range b.Run.Roles {
		if b.Run.Roles[i].State == "leader" {
			leader = b.Run.Roles[i].Member
		}
	}
	return leader
}

// End returns the run.
func (b *Builder) End() *jepsen.Run {
	b.Now += 100 * ms
	b.Run.End = b.Now
	sort.SliceStable(b.Run.Commits, func(i, j int) bool { return b.Run.Commits[i].At < b.Run.Commits[j].At })
	return b.Run
}

// LastCommit returns the newest commit of a member.
func (b *Builder) LastCommit(member string) *jepsen.Commit {
	for i := len(b.Run.Commits) - 1; ; i-- {
		if b.Run.Commits[i].Member == member {
			return &b.Run.Commits[i]
		}
	}
}
