package replica

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/kernel"
)

// HealthState says in one word how a cluster is.
type HealthState string

// The states. The worst condition decides.
const (
	// HealthUnknown: this node has no cluster, or reaches none.
	HealthUnknown HealthState = "unknown"
	// Healthy: there is a leader, and each voter has what is committed.
	Healthy HealthState = "healthy"
	// Degraded: reads and writes are served, but a voter does not answer or lags, a restore runs, or the store is
	// nearly full.
	Degraded HealthState = "degraded"
	// Unhealthy: there is no leader.
	Unhealthy HealthState = "unhealthy"
	// HealthError: the members have different states, or the log of this one contradicts its leader's.
	HealthError HealthState = "error"
)

// HealthStates lists the states, from the best to the worst.
func HealthStates() []HealthState {
	return []HealthState{Healthy, Degraded, Unhealthy, HealthError, HealthUnknown}
}

// Health is how a cluster is, as one of its nodes knows it.
type Health struct {
	State HealthState `json:"state"`
	// Causes says why, a sentence for each condition, with the member and for how long.
	Causes []string `json:"causes"`
	// Members are all members, in the order of their UIDs.
	Members []MemberHealth `json:"members,omitempty"`
	// Confirmed is set only by FreshHealth: every member votes, has responded to the leader since the call, and has what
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
	MemberLagging MemberState = "lagging" // it answers, but lacks what was committed lagTime ago
	MemberFailed  MemberState = "failed"  // it does not answer
)

// MemberHealth is a member of the cluster.
type MemberHealth struct {
	ID     uint64      `json:"id"`
	UID    uint64      `json:"uid"`
	Name   string      `json:"name"` // empty until it has started
	Addr   string      `json:"addr"` // host:port for other members
	State  MemberState `json:"state"`
	Leader bool        `json:"leader"`
	Voter  bool        `json:"voter"`
}

// label names a member in a sentence.
func (m *MemberHealth) label() string {
	name := m.Name
	if name == "" {
		name = string(serverID(m.ID))
	}
	return fmt.Sprintf("member %s (%s)", name, strings.TrimSuffix(m.Addr, ":2380"))
}

const (
	// lagTime is how far a member may lag behind before it counts as lagging.
	lagTime = 5 * time.Second
	// healthInterval is for how long the health is not computed again. Clients can ask for it without a
	// right, and the members ask each other.
	healthInterval = 250 * time.Millisecond
)

// QuotaWarnPercent is the share of the quota from which the cluster is degraded.
const QuotaWarnPercent = 80

// UnknownHealth is the health of a node that has no cluster.
func UnknownHealth(cause string) Health { return Health{State: HealthUnknown, Causes: []string{cause}} }

// Message returns all causes in one line.
func (h *Health) Message() string { return strings.Join(h.Causes, "; ") }

// Serves reports whether the cluster serves reads and writes.
func (h *Health) Serves() bool { return h.State == Healthy || h.State == Degraded }

// Voters returns the number of voters.
func (h *Health) Voters() (n int) {
	for i := range h.Members {
		if h.Members[i].Voter {
			n++
		}
	}
	return n
}

// add adds a condition. The causes of the worst one come first.
func (h *Health) add(state HealthState, format string, args ...any) {
	cause := fmt.Sprintf(format, args...)
	if severity(state) > severity(h.State) {
		h.State, h.Causes = state, append([]string{cause}, h.Causes...)
		return
	}
	h.Causes = append(h.Causes, cause)
}

// severity is 0 for the best state, and -1 without one.
func severity(s HealthState) int { return slices.Index(HealthStates(), s) }

// HealthCache keeps the last health, so that many requests cost no more than one.
type HealthCache struct {
	mu   sync.Mutex
	at   time.Time
	last Health
}

// Get returns the last health, or, if that is old, what find returns.
func (c *HealthCache) Get(find func() Health) Health {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.at) >= healthInterval {
		c.last, c.at = find(), time.Now()
	}
	return c.last
}

// getFresh returns a result of a call of find that began after this call. Concurrent callers share one.
func (c *HealthCache) getFresh(find func() Health) Health {
	called := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.at.After(called) {
		c.at = time.Now()
		c.last = find()
	}
	return c.last
}

// Health returns the health of the cluster. A follower asks the leader, since only that knows which members
// answer. This takes at most an election timeout.
func (r *Replica) Health() Health {
	return r.health.Get(func() Health { return r.findHealth(false) })
}

// FreshHealth is Health without a cache, and with a new response from every member: see Health.Confirmed. It takes a few
// election timeouts at most.
func (r *Replica) FreshHealth() Health {
	return r.freshHealth.getFresh(func() Health { return r.findHealth(true) })
}

func (r *Replica) findHealth(fresh bool) Health {
	var h Health
	status := r.Status()
	switch status.LeaderID {
	case 0:
		h = r.leaderlessHealth()
	case r.cfg.ID:
		h = r.healthAsLeader(fresh)
	default:
		h = r.healthOfLeader(status.LeaderID, fresh)
	}
	h.Confirmed = h.Confirmed && status.Ready
	r.addOwnConditions(&h, &status)
	switch voters := h.Voters(); {
	case h.State != "":
	case voters == 1:
		h.add(Healthy, "the only voter is healthy")
	default:
		h.add(Healthy, "all %d voters are reachable and up to date", voters)
	}
	return h
}

// addOwnConditions adds what this member knows itself, or what only this one may have noticed.
func (r *Replica) addOwnConditions(h *Health, status *Status) {
	if d := r.diverged.Load(); d != nil {
		var others []string
		for i := range h.Members {
			if m := &h.Members[i]; slices.Contains(d.others, m.ID) {
				others = append(others, m.label())
			}
		}
		h.add(HealthError, "state mismatch between this member (%s) and %s for %s (log index %d); a majority of members do not agree on the state; see docs/troubleshooting.md",
			r.cfg.Name, strings.Join(others, " and "), span(time.Since(d.since)), d.index)
	}
	conflict := r.conflict.Load()
	if conflict != nil {
		h.add(HealthError, "log conflict between this member (%s) and the leader, unresolved for %s: %v", r.cfg.Name, span(time.Since(conflict.since)), conflict)
	}
	if v := r.state.view(); v.Restoring.ID != "" {
		h.add(Degraded, "a restore is in progress: %d keys and directories received", v.Restoring.Nodes)
	} else if v.Job.Running() {
		h.add(Degraded, "%s", h.jobCause(v.Job))
	}
	if u := r.Usage(); u.Quota != 0 && 100*u.Size/u.Quota >= QuotaWarnPercent {
		h.add(Degraded, "the store is using %d%% of its quota (%d of %d bytes), and writes that exceed the quota are rejected; delete keys (see holdfast du), or raise the quota with holdfast quota set", 100*u.Size/u.Quota, u.Size, u.Quota)
	}
	if !status.Ready && conflict == nil && status.LeaderID != 0 {
		h.add(Degraded, "this member (%s) started %s ago and has not caught up yet", r.cfg.Name, span(time.Since(r.started)))
	}
}

// jobCause describes a restore of tables of which nothing arrives.
func (h *Health) jobCause(job *kernel.RestoreJob) string {
	for i := range h.Members {
		if m := &h.Members[i]; m.ID == job.Member && m.State == MemberFailed && !job.Anywhere {
			return fmt.Sprintf("a table restore is waiting for %s, which has the backup; start that member, or cancel the restore with: holdfast restore --cancel", m.label())
		}
	}
	return "a table restore is in progress"
}

// healthAsLeader returns what the leader knows about the members.
func (r *Replica) healthAsLeader(fresh bool) Health {
	var unconfirmed []string
	if fresh {
		unconfirmed = r.confirmMembers()
	}
	h := Health{Members: r.members(), Confirmed: fresh && len(unconfirmed) == 0, Replicated: r.commitIndex()}
	for _, cause := range unconfirmed {
		h.add(Degraded, "%s", cause)
	}
	since := r.leaderInfo.lastChange()
	for i := range h.Members {
		m := &h.Members[i]
		if m.Leader = m.ID == r.cfg.ID; m.Leader {
			continue
		}
		// What happened before this member became the leader it does not know.
		p := r.transport.Progress(serverID(m.ID))
		if cause := m.check(time.Since(latest(p.Heard, since)), time.Since(latest(p.CaughtUp, since)), r.cfg.ElectionTimeout); cause != "" && m.Voter {
			h.add(Degraded, "%s", cause)
		}
		if m.Voter && m.State != MemberFailed {
			h.Replicated = min(h.Replicated, max(p.Match, 1))
		}
	}
	r.addWarnings(&h)
	return h
}

// check sets the state of a member that has last answered, and was last caught up, so long ago. It returns
// what is wrong, "" if nothing is.
func (m *MemberHealth) check(silent, lag, electionTimeout time.Duration) string {
	switch {
	case silent >= 2*electionTimeout:
		m.State = MemberFailed
		return fmt.Sprintf("%s has not responded for %s", m.label(), span(silent))
	case lag >= lagTime:
		m.State = MemberLagging
		return fmt.Sprintf("%s is reachable but lagging by %s", m.label(), span(lag))
	}
	m.State = MemberAlive
	return ""
}

// members returns the members of the table and of raft's configuration, which follows the table. All are
// taken to be alive.
func (r *Replica) members() []MemberHealth {
	table, _, _ := r.Cluster()
	servers, voters := r.Servers(), r.Voters()
	var list []MemberHealth
	for i := range table {
		m := MemberHealth{ID: table[i].ID, UID: table[i].UID, Name: table[i].Name, State: MemberAlive}
		if len(table[i].PeerURLs) > 0 {
			m.Addr = string(peerAddr(table[i].PeerURLs[0]))
		}
		list = append(list, m)
	}
	for _, s := range servers {
		i := slices.IndexFunc(list, func(m MemberHealth) bool { return m.ID == s.ID })
		if i < 0 {
			i, list = len(list), append(list, MemberHealth{ID: s.ID, State: MemberAlive})
		}
		list[i].Addr, list[i].Voter = s.Addr, slices.Contains(voters, s)
	}
	slices.SortFunc(list, func(a, b MemberHealth) int { return cmp.Or(cmp.Compare(a.UID, b.UID), cmp.Compare(a.ID, b.ID)) })
	return list
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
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
