package jepsen

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Run is everything that is known about one run: what its clients saw, and what its members
// reported. Times are true (or virtual) nanoseconds on one clock.
type Run struct {
	History History
	// Commits, Roles and Votes are ordered by time. Without Commits, as in a run with real
	// processes, checkers compare only the clients' operations with each other.
	Commits []Commit
	Roles   []Role
	Votes   []Vote
	// Configurations, Tables and Joined say who was a member, also ordered by time.
	Configurations []Configuration
	Tables         []Table
	Joined         []Joined
	// MemberRequests has either all requests that change the membership, or none. Silences has intervals in which members
	// certainly could not respond to each other.
	MemberRequests []MemberRequest
	Silences       []Silence
	// Access has the users and roles of members, ordered by time. Management has the operations that change
	// them, and those of the kind Manage. They are not in History.
	Access     []Access
	Management History
	// Formation describes the nodes if they found their cluster by themselves; nil: the cluster is static.
	Formation *Formation
	// Ring is the capacity of the event ring; 0: unknown.
	Ring int
	// MinRingBytes is the size that the ring may have whatever the quota; 0: the kernel's.
	MinRingBytes int64
	// Rho is the greatest rate error of any clock (0.01 is 1 %).
	Rho float64
	// Tick is the interval at which the leader looks for expired keys.
	Tick time.Duration
	// Election is the members' election timeout; 0: unknown.
	Election time.Duration
	// ShortRequests says that a leader sends only a few entries at a time. A member that is behind needs many round trips then.
	ShortRequests bool
	// Stalls has the times in which the monotonic clock of a member was stopped. Keys that exist
	// then may live longer by these times.
	Stalls []Stall
	// Outages has the times in which a member may have lost connections to clients through no fault
	// of its own.
	Outages []Outage
	// Epoch is what an exact wall clock shows at time 0, in Unix nanoseconds; 0: unknown, or some wall clock is far from it.
	Epoch int64
	// QuietAt is the start of the quiet period: from then on there are no faults. At End everything
	// had stopped.
	QuietAt, End int64
	// Addrs maps the peer address of a member ("10.0.0.1:2380") and its client URL
	// ("http://10.0.0.1:2379") to its name.
	Addrs map[string]string
	// Absent has the names of the machines whose member was destroyed or removed. They need not answer any
	// more.
	Absent map[string]bool
	// SmallLimits reports that members had smaller limits than in production, for example for the events that wait for a
	// client.
	SmallLimits bool
	// PasswordKiB, if not 0, is the memory with which members hash passwords, whatever the hashes state.
	PasswordKiB uint32
	// Whole reports that the clients finished, so that History has every operation that was begun.
	Whole bool

	// base is the content of the store before the first event that is not internal; see CheckExternal.
	base []Node
}

// Stall is a time, on the clock of the history, in which the monotonic clock of a member stood
// still.
type Stall struct{ From, To int64 }

// member returns the name of the member with an address.
func (r *Run) member(addr string) string {
	if name, ok := r.Addrs[addr]; ok {
		return name
	}
	if name, ok := r.Addrs[strings.TrimRight(addr, "/")]; ok {
		return name
	}
	return addr
}

// identity is a member. A machine that joined the running cluster runs another one than before.
type identity struct {
	member string
	joined int // how often its machine had joined
}

// identity returns which member ran on a machine at a time.
func (r *Run) identity(member string, at int64) identity {
	id := identity{member: member}
	for i := range r.Joined {
		if j := &r.Joined[i]; j.Member == member && j.At <= at {
			id.joined++
		}
	}
	return id
}

// configuredBy reports whether a member has applied a configuration of that entry.
func (r *Run) configuredBy(index, term uint64) bool {
	return slices.ContainsFunc(r.Configurations, func(c Configuration) bool { return c.Stage == Applied && c.Index == index && c.Term == term })
}

// configuredAt is the same for an entry of any term. Without reported configurations it may be so.
func (r *Run) configuredAt(index uint64) bool {
	return len(r.Configurations) == 0 || slices.ContainsFunc(r.Configurations, func(c Configuration) bool { return c.Stage == Applied && c.Index == index })
}

// Finding is one violation. Its text says what contradicts what.
type Finding struct {
	Checker string `json:"checker"`
	// Key is the key that it is about, empty if there is none.
	Key string `json:"key,omitempty"`
	// At is the true time at which it became visible, in nanoseconds.
	At     int64  `json:"at"`
	Detail string `json:"detail"`
}

// Result is the conclusion of one checker about a run.
type Result struct {
	Checker string  `json:"checker"`
	Verdict Verdict `json:"verdict"`
	// Operations counts the operations that were checked, or the reports of members if the checker
	// does not use operations.
	Operations int `json:"operations"`
	// Findings has the first few violations. If there were more the last one says how many.
	Findings []Finding `json:"findings,omitempty"`
}

// Checker checks runs for one promise.
type Checker struct {
	Name  string
	Check func(*Run, Limits) Result
}

// Limits are for the checkers that search. Zero fields mean the defaults.
type Limits struct {
	// PerKey limits the search on one key, Total all searches of a checker, in real time. Defaults:
	// 500 ms and 2 s.
	PerKey, Total time.Duration
	// KeyOperations and TreeOperations limit what is searched at all. Longer histories of one key,
	// or of the whole tree, are skipped. Defaults: 400 and 60.
	KeyOperations, TreeOperations int
}

func (l Limits) orDefaults() Limits {
	if l.PerKey <= 0 {
		l.PerKey = 500 * time.Millisecond
	}
	if l.Total <= 0 {
		l.Total = 2 * time.Second
	}
	if l.KeyOperations <= 0 {
		l.KeyOperations = 400
	}
	if l.TreeOperations <= 0 {
		l.TreeOperations = 60
	}
	return l
}

// maxFindings is how many findings of one checker are kept.
const maxFindings = 10

// collector collects the findings of a checker. A nil collector ignores them.
type collector struct {
	checker    string
	operations int
	findings   []Finding
	more       int
}

func (c *collector) add(key string, at int64, format string, args ...any) {
	if c == nil {
		return
	}
	if len(c.findings) == maxFindings {
		c.more++
		return
	}
	c.findings = append(c.findings, Finding{Checker: c.checker, Key: key, At: at, Detail: fmt.Sprintf(format, args...)})
}

// full reports whether further findings are only counted.
func (c *collector) full() bool { return len(c.findings) == maxFindings }

func (c *collector) result() Result {
	res := Result{Checker: c.checker, Verdict: Legal, Operations: c.operations, Findings: c.findings}
	if len(c.findings) > 0 {
		res.Verdict = Illegal
	}
	if c.more > 0 {
		res.Findings[len(res.Findings)-1].Detail += fmt.Sprintf(" (and %d more findings)", c.more)
	}
	return res
}

// sec formats a time.
func sec(ns int64) string { return fmt.Sprintf("%.6f s", float64(ns)/1e9) }

// tell describes an operation in one line, with its times and the member.
func (r *Run) describe(o *Operation) string {
	var b strings.Builder
	fmt.Fprintf(&b, "p%d's %s of %s", o.Process, o.Op, o.Key)
	switch {
	case o.PrevIndex != 0 && o.Prev != "":
		fmt.Fprintf(&b, " (if %q at index %d)", o.Prev, o.PrevIndex)
	case o.PrevIndex != 0:
		fmt.Fprintf(&b, " (if at index %d)", o.PrevIndex)
	case o.Prev != "":
		fmt.Fprintf(&b, " (if %q)", o.Prev)
	}
	if o.Arg != "" {
		fmt.Fprintf(&b, " = %q", o.Arg)
	}
	fmt.Fprintf(&b, " via %s from %s to %s", r.member(o.Member), sec(o.Call), sec(o.Return))
	switch {
	case o.Outcome != OK && o.ErrorCode != 0:
		fmt.Fprintf(&b, " (%s, code %d)", o.Outcome, o.ErrorCode)
	case o.Outcome != OK:
		fmt.Fprintf(&b, " (%s)", o.Outcome)
	}
	return b.String()
}
