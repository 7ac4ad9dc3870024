package health

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"
	"holdfast/transport"
)

// State summarizes the health of a cluster.
type State string

// Cluster states. The most severe condition determines the state.
const (
	// Unknown means that this node has not joined a cluster or cannot reach it.
	Unknown State = "unknown"
	// Healthy means that there is a leader and all voters are up to date.
	Healthy State = "healthy"
	// Degraded means that requests are served, but something needs attention: for example, a voter is unresponsive or
	// lagging, a restore is in progress, or the store is nearly full.
	Degraded State = "degraded"
	// Unhealthy means that there is no leader, or that the leader is unreachable.
	Unhealthy State = "unhealthy"
	// Inconsistent means that the members' states have diverged, or that this member's log conflicts with the leader's.
	Inconsistent State = "error"
)

// States returns all states in order of increasing severity.
func States() []State {
	return []State{Healthy, Degraded, Unhealthy, Inconsistent, Unknown}
}

// Report describes the health of a cluster as seen by one node.
type Report struct {
	State State `json:"state"`
	// Causes explains the state, with one sentence per condition.
	Causes []string `json:"causes"`
	// RecentOutages describes up to four outages that ended in the last hour. They do not affect State.
	RecentOutages []string `json:"recent_outages,omitempty"`
	// Backup is the leader's record of the continuous backup. It is nil if that is off, or if the leader did not respond.
	Backup *Backup `json:"backup,omitempty"`
	// Members lists all members, sorted by UID.
	Members []Member `json:"members,omitempty"`
	// Confirmed is set only by FreshReport. It means that every member is a voter or a Learner, has responded to the
	// leader since the call, and has replicated all previously committed entries.
	Confirmed bool `json:"confirmed,omitempty"`
}

// MemberState is the health of a single member.
type MemberState string

// Member states.
const (
	MemberAlive   MemberState = "alive"
	MemberLagging MemberState = "lagging" // responding, but at least five seconds behind
	MemberFailed  MemberState = "failed"  // not responding
)

// Member describes one member in a [Report].
type Member struct {
	ID     uint64      `json:"id"`
	UID    uint64      `json:"uid"`
	Name   string      `json:"name"` // empty until the member has started
	Addr   string      `json:"addr"` // peer address, as host:port
	State  MemberState `json:"state"`
	Leader bool        `json:"leader"`
	Voter  bool        `json:"voter"`
	// Learner is set if the member was added as a learner and has not been promoted. Any other member that is not a
	// voter is still joining.
	Learner bool `json:"learner,omitempty"`
	// DiskNearlyFull is set if the member has recently reported [DiskNearlyFull].
	DiskNearlyFull bool `json:"disk_nearly_full,omitempty"`
	// Replication is nil unless the report comes from the leader and the member has responded to it.
	Replication *Replication `json:"replication,omitempty"`
}

// Replication is the leader's record of a member's progress.
type Replication struct {
	// Term is the last Raft term in which the member accepted the leader.
	Term uint64 `json:"term"`
	// Lag is the number of committed entries that the member has not acknowledged.
	Lag uint64 `json:"lag"`
	// LastContact is the time since the member's last response. It is 0 for the leader.
	LastContact time.Duration `json:"last_contact"`
}

// Label returns the member's name and address for use in messages.
func (m *Member) Label() string {
	name := m.Name
	if name == "" {
		name = string(members.ServerID(m.ID))
	}
	return fmt.Sprintf("member %s (%s)", name, strings.TrimSuffix(m.Addr, ":2380"))
}

// cacheTTL is how long a report is cached. Health requests need no authentication, and each can trigger RPCs between members.
const cacheTTL = 250 * time.Millisecond

// UnknownReport returns a report with the state Unknown and the given cause.
func UnknownReport(cause string) Report { return Report{State: Unknown, Causes: []string{cause}} }

// Message joins all causes into a single line.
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

// responds reports whether the report lists the given member, and not as failed.
func (h *Report) responds(id uint64) bool {
	return slices.ContainsFunc(h.Members, func(m Member) bool { return m.ID == id && m.State != MemberFailed })
}

// add records a condition, keeping the most severe cause first.
func (h *Report) add(state State, format string, args ...any) {
	cause := fmt.Sprintf(format, args...)
	if severity(state) > severity(h.State) {
		h.State = state
		h.Causes = append([]string{cause}, h.Causes...)
		return
	}
	h.Causes = append(h.Causes, cause)
}

// severity ranks a state, starting at 0 for Healthy. It returns -1 for an invalid state.
func severity(s State) int { return slices.Index(States(), s) }

// Cache caches the latest report to bound the cost of frequent health requests.
type Cache struct {
	mu   sync.Mutex
	at   time.Time
	last Report
}

// Get returns the cached report, calling build to refresh it if it has expired.
func (c *Cache) Get(build func() Report) Report {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) >= cacheTTL {
		c.last = build()
		c.at = time.Now()
	}
	return c.last
}

// getFresh returns a report computed after the call began. Concurrent callers share a single call to build.
func (c *Cache) getFresh(build func() Report) Report {
	called := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.at.After(called) {
		c.at = time.Now()
		c.last = build()
	}
	return c.last
}

// jobCause describes a running table restore that is not currently staging data.
func (h *Report) jobCause(job *kernel.RestoreJob) string {
	for i := range h.Members {
		m := &h.Members[i]
		isRequired := m.ID == job.Member && !job.Anywhere
		if isRequired && m.State == MemberFailed {
			return fmt.Sprintf("a table restore is waiting for %s, which has the backup; start that member, or cancel the restore with: holdfast restore --cancel",
				m.Label())
		}
	}
	return "a table restore is in progress"
}

// updateState sets a member's state from the leader's assessment. It returns a description of the problem,
// or "" if the member is healthy.
func (m *Member) updateState(state timing.PeerState) string {
	switch {
	case state.Failed:
		m.State = MemberFailed
		return fmt.Sprintf("%s has not responded for %s", m.Label(), formatDuration(state.Silence))
	case state.Lagging:
		m.State = MemberLagging
		return fmt.Sprintf("%s is reachable but lagging by %s", m.Label(), formatDuration(state.Lag))
	}
	m.State = MemberAlive
	return ""
}

// formatDuration formats a duration in whole seconds, minutes or hours.
func formatDuration(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	return fmt.Sprintf("%.0f h", d.Hours())
}

// addSettingsError adds a condition if a running member is unreachable due to misconfiguration, such as an expired
// certificate.
func (h *Report) addSettingsError(m *Member, err error) {
	if transport.IsSettingsError(err) {
		h.add(Unhealthy, "%s is running but unreachable: %.500v", m.Label(), err)
	}
}

// AddJoining records that a server is about to become a member, so the members are not confirmed.
func (h *Report) AddJoining(server string) {
	if h.State == Healthy {
		h.Causes = nil // they say that all is well, which is no longer true
	}
	h.Causes = slices.Clone(h.Causes) // copies of a cached report share the slice
	h.Confirmed = false
	h.add(Degraded, "%s is waiting to join the cluster; check its log, or stop it", server)
}

// Warn adds the warnings of a node, which make a healthy cluster degraded.
func (h *Report) Warn(node string, warnings ...string) {
	for _, w := range warnings {
		h.add(Degraded, "%s: %s", node, w)
	}
}
