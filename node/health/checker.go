package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport/peer"
)

// LocalMember reports the conditions that only the member itself can detect.
type LocalMember interface {
	// Ready reports whether the member serves clients.
	Ready() bool
	// Stalled reports whether the member's disk has stopped responding.
	Stalled() bool
	// Conflict returns the start time and cause of a conflict between the local log and the leader's. The error is nil
	// if there is no conflict.
	Conflict() (since time.Time, err error)
	// LeaderChanged returns when the member last found or lost a leader.
	LeaderChanged() time.Time
	// Usage returns the size and the quota of the store.
	Usage() kernel.Usage
	// Warnings returns the problems of this node that need an operator's attention.
	Warnings() []string
}

// Config configures a [Checker]. All fields are required.
type Config struct {
	// Name and Started are the member's name and start time.
	Name    string
	Started time.Time
	Local   LocalMember
	Roster  *members.Roster
	Auditor *Auditor
}

// Checker reports the health of a member's cluster. Its methods are safe for concurrent use.
type Checker struct {
	ctx     context.Context // done when the member stops
	name    string
	started time.Time
	local   LocalMember
	roster  *members.Roster
	auditor *Auditor

	cached, fresh  Cache
	warnings       warningReports
	voteReplicated atomic.Bool // see CheckVoter
}

// NewChecker returns a checker whose queries are canceled when ctx is done.
func NewChecker(ctx context.Context, cfg Config) *Checker {
	return &Checker{
		ctx:     ctx,
		name:    cfg.Name,
		started: cfg.Started,
		local:   cfg.Local,
		roster:  cfg.Roster,
		auditor: cfg.Auditor,
	}
}

// healthRequest is a query to the leader. It also delivers the sender's warnings, which any member accepts.
type healthRequest struct {
	Member   uint64   `json:"member"`
	Warnings []string `json:"warnings"`
	Fresh    bool     `json:"fresh,omitempty"` // see FreshReport
}

var healthMethod = peer.Method[healthRequest, Report]{Service: members.Service, Name: "health"}

// Register registers the health RPC with s. Only the leader responds, so queries never form a cycle.
func (c *Checker) Register(s *peer.Server) {
	healthMethod.Handle(s, func(_ context.Context, _ peer.Caller, q healthRequest) (Report, error) {
		c.recordWarnings(q.Member, q.Warnings)
		if c.roster.Leader() != c.roster.Self.ID {
			return Report{}, members.ErrNotLeader
		}
		return c.reportAsLeader(q.Fresh), nil
	})
}

// Report returns the health of the cluster, cached for 250 ms. It takes at most an election timeout.
func (c *Checker) Report() Report { return c.cached.Get(func() Report { return c.buildReport(false) }) }

// FreshReport is like Report, but bypasses the cache and contacts every member; see Report.Confirmed. It blocks for at
// most a few election timeouts.
func (c *Checker) FreshReport() Report {
	return c.fresh.getFresh(func() Report { return c.buildReport(true) })
}

func (c *Checker) buildReport(fresh bool) Report {
	var h Report
	leader := c.roster.Leader()
	ready := c.local.Ready()
	switch {
	case c.local.Stalled():
		h = Report{Members: c.Members()}
		h.add(Unhealthy, "this member (%s) is waiting for its disk", c.name)
		c.addWarnings(&h)
	case leader == 0:
		h = c.reportWithoutLeader()
	case leader == c.roster.Self.ID:
		h = c.reportAsLeader(fresh)
	default:
		h = c.reportFromLeader(leader, fresh)
	}
	h.Confirmed = h.Confirmed && ready
	c.addOwnConditions(&h, !ready && leader != 0)
	if h.State != "" {
		return h
	}
	switch voters := h.Voters(); voters {
	case 1:
		h.add(Healthy, "the only voter is healthy, but no failure is tolerated")
	case 2:
		h.add(Healthy,
			"all 2 voters are reachable and up to date, but no failure is tolerated, because a quorum needs both; add a third")
	default:
		h.add(Healthy, "all %d voters are reachable and up to date", voters)
	}
	return h
}

// addOwnConditions adds the conditions that this member detects locally.
func (c *Checker) addOwnConditions(h *Report, catchingUp bool) {
	if d := c.auditor.diverged.Load(); d != nil {
		var others []string
		for i := range h.Members {
			if m := &h.Members[i]; slices.Contains(d.others, m.ID) {
				others = append(others, m.Label())
			}
		}
		h.add(Inconsistent,
			"state mismatch between this member (%s) and %s for %s (log index %d); a majority of members do not agree on the state; see docs/troubleshooting.md",
			c.name, strings.Join(others, " and "), formatDuration(time.Since(d.since)), d.index)
	}
	since, conflict := c.local.Conflict()
	if conflict != nil {
		h.add(Inconsistent, "log conflict between this member (%s) and the leader, unresolved for %s: %v",
			c.name, formatDuration(time.Since(since)), conflict)
	}
	if v := c.roster.Applied(); v.Restoring.ID != "" {
		h.add(Degraded, "a restore is in progress: %d keys and directories received", v.Restoring.Nodes)
	} else if v.Job.Running() {
		h.add(Degraded, "%s", h.jobCause(v.Job))
	}
	if u := c.local.Usage(); u.Quota != 0 && 100*u.Size/u.Quota >= QuotaWarnPercent {
		h.add(Degraded,
			"the store is using %d%% of its quota (%d of %d bytes), and writes that exceed the quota are rejected; delete keys (see holdfast du), or raise the quota with holdfast quota set",
			100*u.Size/u.Quota, u.Size, u.Quota)
	}
	if catchingUp && conflict == nil {
		h.add(Degraded, "this member (%s) started %s ago and has not caught up yet",
			c.name, formatDuration(time.Since(c.started)))
	}
}

// reportAsLeader builds a report from the leader's replication progress.
func (c *Checker) reportAsLeader(fresh bool) Report {
	var unconfirmed []string
	if fresh {
		unconfirmed = c.confirmMembers()
	}
	h := Report{Members: c.Members(), Confirmed: fresh && len(unconfirmed) == 0, Replicated: c.roster.Raft().CommitIndex()}
	for _, cause := range unconfirmed {
		h.add(Degraded, "%s", cause)
	}
	since := c.local.LeaderChanged()
	committed := h.Replicated
	for i := range h.Members {
		m := &h.Members[i]
		m.Leader = m.ID == c.roster.Self.ID
		if m.Leader {
			m.Replication = &Replication{Term: c.roster.Raft().CurrentTerm()}
			continue
		}
		// Measure from the last leader change, because earlier progress is unknown.
		p := c.roster.Progress(m.ID)
		if !p.Heard.IsZero() {
			m.Replication = &Replication{
				Term:        p.Term,
				Lag:         committed - min(committed, p.Match),
				LastContact: time.Since(p.Heard),
			}
		}
		unresponsive := time.Since(wait.Later(p.Heard, since))
		lag := time.Since(wait.Later(p.CaughtUp, since))
		cause := m.updateState(unresponsive, lag, c.roster.ElectionTimeout())
		if cause != "" && m.Voter {
			h.add(Degraded, "%s", cause)
		}
		if m.Voter && m.State != MemberFailed {
			h.Replicated = min(h.Replicated, max(p.Match, 1))
		}
	}
	c.addWarnings(&h)
	return h
}

// Members returns the union of the member table and raft's configuration. It does not check liveness: every State is
// MemberAlive.
func (c *Checker) Members() []Member {
	table, _ := c.roster.Table()
	servers := c.roster.Servers()
	voters := c.roster.Voters()
	var list []Member
	for i := range table {
		m := Member{ID: table[i].ID, UID: table[i].UID, Name: table[i].Name, Learner: table[i].Learner, State: MemberAlive}
		mainURL := members.MainURL(table[i].PeerURLs)
		m.Addr = string(members.PeerAddr(mainURL))
		list = append(list, m)
	}
	for _, s := range servers {
		i := slices.IndexFunc(list, func(m Member) bool { return m.ID == s.ID })
		if i < 0 {
			i = len(list)
			list = append(list, Member{ID: s.ID, State: MemberAlive})
		}
		list[i].Addr = s.Addr
		list[i].Voter = slices.Contains(voters, s)
	}
	slices.SortFunc(list, func(a, b Member) int { return cmp.Or(cmp.Compare(a.UID, b.UID), cmp.Compare(a.ID, b.ID)) })
	return list
}

// reportFromLeader requests a report from the leader.
func (c *Checker) reportFromLeader(leader uint64, fresh bool) Report {
	h := Report{Members: c.Members()}
	i := slices.IndexFunc(h.Members, func(m Member) bool { return m.ID == leader })
	if i < 0 {
		h.add(Degraded, "this member (%s) has not received the leader's address yet", c.name)
		return h
	}
	timeout := c.roster.ElectionTimeout()
	if fresh {
		timeout *= 2 // allow for the leader's own wait
	}
	ctx, cancel := context.WithTimeout(c.ctx, timeout)
	defer cancel()
	report, err := healthMethod.Call(ctx, c.roster.PeerClient(), h.Members[i].Addr, healthRequest{
		Member:   c.roster.Self.ID,
		Warnings: c.local.Warnings(),
		Fresh:    fresh,
	})
	var failed *peer.Error
	validState := report.State == "" || severity(report.State) >= 0
	responded := err == nil || (errors.As(err, &failed) && failed.Peer.Cluster != 0)
	switch {
	case err == nil && validState:
		return report
	case responded:
		// The peer is running, but may no longer be the leader.
		h.Members[i].Leader = true
		h.add(Healthy, "%s is the leader but did not report the health of the other members", h.Members[i].Label())
	default:
		h.Members[i].State = MemberFailed
		h.add(Unhealthy, "the leader, %s, is not responding to this member (%s)", h.Members[i].Label(), c.name)
		h.addSettingsError(&h.Members[i], err)
	}
	c.addWarnings(&h)
	return h
}

// reportWithoutLeader builds a report by contacting the other members directly.
func (c *Checker) reportWithoutLeader() Report {
	h := Report{Members: c.Members()}
	ctx, cancel := context.WithTimeout(c.ctx, c.roster.ElectionTimeout())
	defer cancel()
	var others []*Member
	var addrs []string
	for i := range h.Members {
		if m := &h.Members[i]; m.ID != c.roster.Self.ID {
			others = append(others, m)
			addrs = append(addrs, m.Addr)
		}
	}
	failures := make([]error, len(others))
	for reply := range peer.Gather(ctx, addrs, c.roster.PeerClient().Handshake) {
		failures[reply.Index] = reply.Err
		if reply.Err != nil {
			others[reply.Index].State = MemberFailed
		}
	}
	var unresponsive []string
	for i := range h.Members {
		if m := &h.Members[i]; m.Voter && m.State == MemberFailed {
			unresponsive = append(unresponsive, m.Label())
		}
	}
	leaderlessSince := wait.Later(c.local.LeaderChanged(), c.started)
	cause := fmt.Sprintf("no leader for %s", formatDuration(time.Since(leaderlessSince)))
	if voters := h.Voters(); len(unresponsive) > 0 {
		cause += fmt.Sprintf(": a quorum requires %d of %d voters; no response from %s",
			voters/2+1, voters, strings.Join(unresponsive, " and "))
	}
	h.add(Unhealthy, "%s", cause)
	for i, err := range failures {
		h.addSettingsError(others[i], err)
	}
	c.addWarnings(&h)
	return h
}
