package jepsen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Run holds the client history and the member reports of one test run. Times are true (or virtual) nanoseconds on a
// single clock.
type Run struct {
	History History
	// Commits, Roles and Votes are ordered by time. Without Commits, as in a run with real
	// processes, checkers compare only the clients' operations with each other.
	Commits []Commit
	Roles   []Role
	Votes   []Vote
	// Configurations, Tables and Joined describe the membership. They are ordered by time.
	Configurations []Configuration
	Tables         []Table
	Joined         []Joined
	// MemberRequests holds every membership change request, or is empty if they were not recorded. Silences holds the
	// intervals in which members definitely could not respond to each other.
	MemberRequests []MemberRequest
	Unresponsive   []Unresponsive
	// Access holds the members' reports of users and roles, ordered by time. Management holds the auth API and Manage
	// operations, which are not in History.
	Access     []Access
	Management History
	// V3 holds the operations of the v3 API, which are not in History either. AutoCompaction reports whether the
	// members may have compacted the v3 history on their own.
	V3             History
	AutoCompaction bool
	// SmallBacklog reports whether members keep so few compacted events for v3 watches that a run can exceed the limit.
	SmallBacklog bool
	// Formation describes the nodes of a cluster formed through discovery. It is nil for a static cluster.
	Formation *Formation
	// Ring is the capacity of the event ring, or 0 if unknown.
	Ring int
	// MinRingBytes is the minimum size limit of the event ring, regardless of the quota. Zero means the kernel's
	// default.
	MinRingBytes int64
	// Rho is the maximum drift rate of any clock; 0.01 means 1%.
	Rho float64
	// Tick is the interval at which the leader checks for expired keys.
	Tick time.Duration
	// Election is the members' election timeout, or 0 if unknown.
	Election time.Duration
	// CommitLatency is the additional time that a write may take because all members are slow. It extends the limits on
	// late expiry and late events, and excuses requests with a shorter timeout.
	CommitLatency time.Duration
	// ShortRequests reports whether the leader sends only a few entries per request, so that a lagging member needs
	// many round trips.
	ShortRequests bool
	// Stalls holds the intervals in which a member's monotonic clock was stopped. They may extend the lifetime of keys.
	Stalls []Stall
	// Starvations holds the intervals in which a member was short of CPU time. If it was the leader, commits may have
	// continued, but too slowly to expire keys on time.
	Starvations []Stall
	// Outages holds the intervals in which an external cause may have closed a member's client connections.
	Outages []Outage
	// Epoch is the true Unix time, in nanoseconds, at time 0. It is 0 if unknown or if any wall clock is badly skewed.
	Epoch int64
	// QuietAt is the start of the quiet period, in which no faults are injected. End is the time at which the run
	// ended.
	QuietAt, End int64
	// Addrs maps the peer address of a member ("10.0.0.1:2380") and its client URL
	// ("http://10.0.0.1:2379") to its name.
	Addrs map[string]string
	// Absent is the set of machines whose member was destroyed or removed. They are not required to respond.
	Absent map[string]bool
	// SmallLimits reports whether members ran with lower limits than in production, for example on events buffered per
	// client.
	SmallLimits bool
	// PasswordKiB, if nonzero, overrides the memory parameter recorded in password hashes.
	PasswordKiB uint32
	// Complete reports whether all clients finished, so that History contains every operation that was started.
	Complete bool

	// base is the content of the store before the first non-internal event; see CheckExternal.
	base []ListedNode
}

// Stall is an interval, on the history's clock, in which a member's monotonic clock was stopped or its process was
// starved.
type Stall struct{ From, To int64 }

// member returns the name of the member at addr, or addr itself if it is unknown.
func (r *Run) member(addr string) string {
	if name, ok := r.Addrs[addr]; ok {
		return name
	}
	if name, ok := r.Addrs[strings.TrimRight(addr, "/")]; ok {
		return name
	}
	return addr
}

// identity distinguishes the successive members on a machine. Each join creates a new member.
type identity struct {
	member string
	joined int // number of times the machine has joined
}

// identity returns the member that was running on a machine at the given time.
func (r *Run) identity(member string, at int64) identity {
	id := identity{member: member}
	for i := range r.Joined {
		if j := &r.Joined[i]; j.Member == member && j.At <= at {
			id.joined++
		}
	}
	return id
}

// configuredBy reports whether any member applied a configuration entry with the given index and term.
func (r *Run) configuredBy(index, term uint64) bool {
	return slices.ContainsFunc(r.Configurations, func(c Configuration) bool {
		return c.Stage == Applied && c.Index == index && c.Term == term
	})
}

// configuredAt is like configuredBy but accepts any term. It returns true if no configurations were reported.
func (r *Run) configuredAt(index uint64) bool {
	return len(r.Configurations) == 0 ||
		slices.ContainsFunc(r.Configurations, func(c Configuration) bool { return c.Stage == Applied && c.Index == index })
}

// Finding describes a violation found by a checker.
type Finding struct {
	Checker string `json:"checker"`
	// Key is the affected key, if any.
	Key string `json:"key,omitempty"`
	// At is the true time, in nanoseconds, at which the violation became observable.
	At     int64  `json:"at"`
	Detail string `json:"detail"`
}

// Result is the conclusion of one checker about a run.
type Result struct {
	Checker string  `json:"checker"`
	Verdict Verdict `json:"verdict"`
	// Operations is the number of operations checked, or of member reports if the checker does not use operations.
	Operations int `json:"operations"`
	// Findings holds the first few violations. The last finding includes the number of omitted violations, if any.
	Findings []Finding `json:"findings,omitempty"`
}

// Checker verifies one guarantee for a run.
type Checker struct {
	Name  string
	Check func(*Run, Limits) Result
}

// Limits bounds the linearizability search. Zero fields select the defaults.
type Limits struct {
	// PerKey and Total limit the real time spent on one key and on all keys. The defaults are 500 ms and 2 s.
	PerKey, Total time.Duration
	// KeyOperations is the maximum number of operations on one key. Longer histories are skipped. The default is 400.
	KeyOperations int
}

func (l Limits) orDefaults() Limits {
	return Limits{
		PerKey:        cmp.Or(l.PerKey, 500*time.Millisecond),
		Total:         cmp.Or(l.Total, 2*time.Second),
		KeyOperations: cmp.Or(l.KeyOperations, 400),
	}
}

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

// sec formats nanoseconds as seconds.
func sec(ns int64) string { return fmt.Sprintf("%.6f s", float64(ns)/1e9) }

// describe returns a one-line description of an operation, including its times and member.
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
