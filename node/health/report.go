package health

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/transport"
)

// State summarizes the health of a cluster.
type State string

// The states. The worst condition decides.
const (
	// Unknown: this node has no cluster, or reaches none.
	Unknown State = "unknown"
	// Healthy: there is a leader, and each voter has what is committed.
	Healthy State = "healthy"
	// Degraded: reads and writes are served, but a voter does not answer or lags, a restore runs, or the store is
	// nearly full.
	Degraded State = "degraded"
	// Unhealthy: there is no leader.
	Unhealthy State = "unhealthy"
	// Inconsistent: the members have different states, or the log of this one contradicts its leader's.
	Inconsistent State = "error"
)

// States lists the states, from the best to the worst.
func States() []State {
	return []State{Healthy, Degraded, Unhealthy, Inconsistent, Unknown}
}

// Report is the health of a cluster from the view of one node.
type Report struct {
	State State `json:"state"`
	// Causes says why, a sentence for each condition, with the member and for how long.
	Causes []string `json:"causes"`
	// Members are all members, in the order of their UIDs.
	Members []Member `json:"members,omitempty"`
	// Confirmed is set only by FreshReport: every member votes, has responded to the leader since the call, and has what
	// was committed before it.
	Confirmed bool `json:"confirmed,omitempty"`
	// Replicated is the log index that all responding voters have reached. It is 0 if the leader has not reported it.
	Replicated uint64 `json:"replicated,omitempty"`
}

// MemberState is the state of a member.
type MemberState string

// The states of a member.
const (
	MemberAlive   MemberState = "alive"
	MemberLagging MemberState = "lagging" // it answers, but lacks what was committed lagThreshold ago
	MemberFailed  MemberState = "failed"  // it does not answer
)

// Member is a member of the cluster.
type Member struct {
	ID     uint64      `json:"id"`
	UID    uint64      `json:"uid"`
	Name   string      `json:"name"` // empty until it has started
	Addr   string      `json:"addr"` // host:port for other members
	State  MemberState `json:"state"`
	Leader bool        `json:"leader"`
	Voter  bool        `json:"voter"`
}

// Label identifies the member in a message.
func (m *Member) Label() string {
	name := m.Name
	if name == "" {
		name = string(members.ServerID(m.ID))
	}
	return fmt.Sprintf("member %s (%s)", name, strings.TrimSuffix(m.Addr, ":2380"))
}

const (
	// lagThreshold is how far a member may lag behind before it counts as lagging.
	lagThreshold = 5 * time.Second
	// cacheTTL is for how long the health is not computed again. Clients can ask for it without a
	// right, and the members ask each other.
	cacheTTL = 250 * time.Millisecond
)

// QuotaWarnPercent is the share of the quota from which the cluster is degraded.
const QuotaWarnPercent = 80

// UnknownReport is the health of a node that has no cluster.
func UnknownReport(cause string) Report { return Report{State: Unknown, Causes: []string{cause}} }

// Message returns all causes in one line.
func (h *Report) Message() string { return strings.Join(h.Causes, "; ") }

// Serves reports whether the cluster serves reads and writes.
func (h *Report) Serves() bool { return h.State == Healthy || h.State == Degraded }

// Voters returns the number of voters.
func (h *Report) Voters() (n int) {
	for i := range h.Members {
		if h.Members[i].Voter {
			n++
		}
	}
	return n
}

// add adds a condition. The causes of the worst one come first.
func (h *Report) add(state State, format string, args ...any) {
	cause := fmt.Sprintf(format, args...)
	if severity(state) > severity(h.State) {
		h.State, h.Causes = state, append([]string{cause}, h.Causes...)
		return
	}
	h.Causes = append(h.Causes, cause)
}

// severity is 0 for the best state, and -1 without one.
func severity(s State) int { return slices.Index(States(), s) }

// Cache keeps the last health, so that many requests cost no more than one.
type Cache struct {
	mu   sync.Mutex
	at   time.Time
	last Report
}

// Get returns the last health, or, if that is old, what find returns.
func (c *Cache) Get(find func() Report) Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) >= cacheTTL {
		c.last, c.at = find(), time.Now()
	}
	return c.last
}

// getFresh returns a result of a call of find that began after this call. Concurrent callers share one.
func (c *Cache) getFresh(find func() Report) Report {
	called := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.at.After(called) {
		c.at = time.Now()
		c.last = find()
	}
	return c.last
}

// jobCause describes a restore of tables of which nothing arrives.
func (h *Report) jobCause(job *kernel.RestoreJob) string {
	for i := range h.Members {
		if m := &h.Members[i]; m.ID == job.Member && m.State == MemberFailed && !job.Anywhere {
			return fmt.Sprintf("a table restore is waiting for %s, which has the backup; start that member, or cancel the restore with: holdfast restore --cancel", m.Label())
		}
	}
	return "a table restore is in progress"
}

// check sets the state of a member that has last answered, and was last caught up, so long ago. It returns
// what is wrong, "" if nothing is.
func (m *Member) check(unresponsive, lag, electionTimeout time.Duration) string {
	switch {
	case unresponsive >= 2*electionTimeout:
		m.State = MemberFailed
		return fmt.Sprintf("%s has not responded for %s", m.Label(), span(unresponsive))
	case lag >= lagThreshold:
		m.State = MemberLagging
		return fmt.Sprintf("%s is reachable but lagging by %s", m.Label(), span(lag))
	}
	m.State = MemberAlive
	return ""
}

// span formats a duration for a sentence.
func span(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	return fmt.Sprintf("%.0f h", d.Hours())
}

// addSettingsError explains why a member that is running cannot be reached, such as an expired certificate.
func (h *Report) addSettingsError(m *Member, err error) {
	if transport.IsSettingsError(err) {
		h.add(Unhealthy, "%s is running but unreachable: %.500v", m.Label(), err)
	}
}

// Warn adds the warnings of a node, which make a healthy cluster degraded.
func (h *Report) Warn(node string, warnings ...string) {
	for _, w := range warnings {
		h.add(Degraded, "%s: %s", node, w)
	}
}
