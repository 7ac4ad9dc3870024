package jepsen

import (
	"cmp"
	"maps"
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
	// MemberRequests holds every membership change request, or is empty if they were not recorded. Unresponsive holds the
	// intervals in which members definitely could not respond to each other.
	MemberRequests []MemberRequest
	Unresponsive   []Unresponsive
	// Access holds the members' reports of users and roles, ordered by time. Management holds the auth API and Manage
	// operations, which are not in History.
	Access     []Access
	Management History
	// InitialPassword is set if all initial members had an initial root password.
	InitialPassword bool
	// V3 holds the operations of the v3 API, which are not in History either. AutoCompaction reports whether the
	// members may have compacted the v3 history on their own.
	V3             History
	AutoCompaction bool
	// SmallBacklog reports whether members keep so few compacted events for v3 watches that a run can exceed the limit.
	SmallBacklog bool
	// Clocks holds the readings of each member's wall clock, ordered by time: whenever it changed its role or stored
	// entries, and before and after each step. ClientHost is the clients' IP address. Both are needed for Commit.Stamps.
	Clocks     map[string][]ClockReading
	ClientHost string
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
	// Stalls holds the intervals in which a member's monotonic clock was stopped. They may extend the lifetime of keys, and
	// delay watches. They are ordered by From.
	Stalls []Stall
	// SlowSyncs holds the intervals in which cluster time may have stopped, because the leader was waiting for its disk.
	SlowSyncs []Stall
	// OverdueSyncs holds disjoint intervals in which cluster time must have stopped for that reason.
	OverdueSyncs []Stall
	// Outages holds the intervals in which an external cause may have closed a member's client connections.
	Outages []Outage
	// Epoch is the true Unix time, in nanoseconds, at time 0. It is 0 if unknown or if any wall clock is badly skewed.
	Epoch int64
	// QuietAt is the start of the quiet period, in which no faults are injected. End is the time at which the run
	// ended.
	QuietAt, End int64
	// RecoveryLimit is the time after QuietAt by which the cluster must have recovered.
	RecoveryLimit time.Duration
	// Addrs maps the peer address of a member ("10.0.0.1:2380") and its client URL
	// ("http://10.0.0.1:2379") to its name.
	Addrs map[string]string
	// Absent is the set of machines whose member was destroyed or removed. They are not required to respond.
	Absent map[string]bool
	// SmallLimits reports whether members ran with lower limits than in production, for example on events buffered per
	// client.
	SmallLimits bool
	// Complete reports whether all clients finished, so that History contains every operation that was started.
	Complete bool

	// Base is the content of the store before the first non-internal event; see etcdv2.CheckExternal.
	Base []ListedNode
}

// Stall is an interval, on the history's clock, in which a clock, a disk or a process made no progress.
type Stall struct {
	From, To int64
	// Member is the name of the member whose clock was stopped. It is set only in [Run.Stalls].
	Member string
}

// Entries returns the first commit of each log index, in order, excluding snapshot restores.
func (r *Run) Entries() []*Commit {
	byLog := make(map[uint64]*Commit, len(r.Commits))
	for i := range r.Commits {
		k := &r.Commits[i]
		if k.Restored {
			continue
		}
		if first := byLog[k.LogIndex]; first == nil || k.At < first.At {
			byLog[k.LogIndex] = k
		}
	}
	return slices.SortedFunc(maps.Values(byLog), func(a, b *Commit) int { return cmp.Compare(a.LogIndex, b.LogIndex) })
}

// AccessChanges returns the requests of either API to change users, roles or tokens.
func (r *Run) AccessChanges() (changes History) {
	for _, ops := range []History{r.Management, r.V3} {
		for i := range ops {
			if o := &ops[i]; o.Op.ChangesAccess() || o.V3 != nil && o.V3.Request.Kind.ChangesAccess() {
				changes = append(changes, *o)
			}
		}
	}
	return changes
}

// MemberName returns the name of the member at addr, or addr itself if it is unknown.
func (r *Run) MemberName(addr string) string {
	if name, ok := r.Addrs[addr]; ok {
		return name
	}
	if name, ok := r.Addrs[strings.TrimRight(addr, "/")]; ok {
		return name
	}
	return addr
}

// Start describes a member's process at the time of its first commit. The process must complete a linearizable read before it
// serves local reads or watches, so these reflect everything that was committed before its Start.
type Start struct {
	At int64
	// Committed is the commit with the highest log index among the earlier ones of all members, or nil.
	Committed *Commit
}

// Starts maps the name of each member to the starts of its processes, ordered by time.
type Starts map[string][]Start

// Starts returns the starts of all processes that have reported a commit.
func (r *Run) Starts() Starts {
	starts := Starts{}
	lives := map[string]int{} // never iterated
	var committed *Commit
	for i := range r.Commits {
		c := &r.Commits[i]
		if c.Life != lives[c.Member] {
			lives[c.Member] = c.Life
			starts[c.Member] = append(starts[c.Member], Start{At: c.At, Committed: committed})
		}
		if committed == nil || c.LogIndex > committed.LogIndex {
			committed = c
		}
	}
	return starts
}

// Before returns the last start of a member before a time, or the zero Start.
func (s Starts) Before(member string, at int64) Start {
	if last := LastWhere(s[member], func(start *Start) bool { return start.At < at }); last != nil {
		return *last
	}
	return Start{}
}

// Identity distinguishes the successive members on a machine. Each join creates a new member.
type Identity struct {
	Member string
	Joined int // number of times the machine has joined
}

// Identity returns the member that was running on a machine at the given time.
func (r *Run) Identity(member string, at int64) Identity {
	id := Identity{Member: member}
	for i := range r.Joined {
		if j := &r.Joined[i]; j.Member == member && j.At <= at {
			id.Joined++
		}
	}
	return id
}

// Outage is an interval, on the history's clock, in which an external cause may have closed a member's client
// connections. From must not exceed To.
type Outage struct {
	Member   string
	From, To int64
}

// Unresponsive is an interval in which a member could not respond to a peer, or to any peer if Peer is empty.
type Unresponsive struct {
	Member, Peer string
	From, To     int64
}

// MemberRequest is a request to the members API, and its response.
type MemberRequest struct {
	// Method is POST to add or promote a member, PUT to update its peer URL, or DELETE to remove it.
	Method string `json:"method"`
	// Learner marks a POST that adds a learner, and Promotes one that promotes a learner.
	Learner  bool `json:"learner,omitempty"`
	Promotes bool `json:"promotes,omitempty"`
	// ID is the member ID; for an addition, it comes from the response. Addr is the peer address, such as
	// "10.0.0.4:2380".
	ID   string `json:"id,omitempty"`
	Addr string `json:"addr"`
	// Call and Return are the times of the request and the response, in nanoseconds on the history's clock.
	Call   int64  `json:"call"`
	Return int64  `json:"return"`
	Status int    `json:"status,omitempty"` // 0 if there was no response
	Body   string `json:"body,omitempty"`
}

// Incarnation identifies one process of a member; see Commit.Life.
type Incarnation struct {
	Member string
	Life   int
}

// LastWhere returns the last element of list that matches, or nil.
func LastWhere[T any](list []T, matches func(*T) bool) *T {
	for i := len(list) - 1; i >= 0; i-- {
		if matches(&list[i]) {
			return &list[i]
		}
	}
	return nil
}
