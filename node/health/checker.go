package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

// LocalMember reports the conditions that only the member itself can detect.
type LocalMember interface {
	// Ready reports whether the member serves clients.
	Ready() bool
	// Assess returns the member's assessment of itself and, on the leader, of the other members.
	Assess() *timing.Assessment
	// LinkProblem returns why there is no working link to another member, or nil.
	LinkProblem(members.Peer) error
	// ClockSkew describes how another member's wall clock differs from this member's, or returns "" if they agree.
	ClockSkew(*Member) string
	// Conflict returns the start time and cause of a conflict between the local log and the leader's. The error is nil
	// if there is no conflict.
	Conflict() (since time.Time, err error)
	// LeaderChanged returns when the member last found or lost a leader.
	LeaderChanged() time.Time
	// Warnings returns the problems of this node that need an operator's attention.
	Warnings() []string
	// Certificate returns the certificate of this node that expires first.
	Certificate() Certificate
	// Backup returns [Report.Backup] on the leader, without contacting the location.
	Backup() *Backup
}

// Config configures a [Checker]. All fields are required.
type Config struct {
	// Name and Started are the member's name and start time.
	Name    string
	Started time.Time
	Local   LocalMember
	Roster  *members.Roster
	Auditor *Auditor
	Journal *members.Journal
}

// Checker reports the health of a member's cluster. Its methods are safe for concurrent use.
type Checker struct {
	ctx     context.Context // done when the member stops
	name    string
	started time.Time
	local   LocalMember
	roster  *members.Roster
	auditor *Auditor
	journal *members.Journal

	cached, fresh Cache
	warnings      warningReports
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
		journal: cfg.Journal,
	}
}

// healthRequest is a query to the leader. It also delivers the sender's warnings, which any member accepts.
type healthRequest struct {
	Member   uint64   `json:"member"`
	Warnings warnings `json:"warnings"`
	Fresh    bool     `json:"fresh,omitempty"` // see FreshReport
}

var healthMethod = peer.Method[healthRequest, Report]{Service: members.Service, Name: "health"}

// Register registers the RPCs with s. Only the leader responds to health queries, so they never form a cycle.
func (c *Checker) Register(s *peer.Server) {
	healthMethod.Handle(s, func(_ context.Context, _ peer.Caller, q healthRequest) (Report, error) {
		c.recordWarnings(q.Member, q.Warnings)
		if c.roster.Leader() != c.roster.Self.ID {
			return Report{}, members.ErrNotLeader
		}
		return c.reportAsLeader(q.Fresh), nil
	})
	certificateMethod.Handle(s, func(context.Context, peer.Caller, struct{}) (Certificate, error) {
		return c.local.Certificate(), nil
	})
}

// Report returns the health of the cluster, cached for 250 ms. It takes at most an election timeout.
func (c *Checker) Report() Report { return c.cached.Get(func() Report { return c.buildReport(false) }) }

// FreshReport is like Report, but bypasses the cache and contacts every member; see Report.Confirmed. It blocks for at
// most a few election timeouts.
func (c *Checker) FreshReport() Report {
	return c.fresh.getFresh(func() Report { return c.buildReport(true) })
}

// buildReport computes the health of the cluster from the best available source, and adds this member's own conditions.
// If fresh is set, the leader contacts all members first.
func (c *Checker) buildReport(fresh bool) Report {
	var report Report
	leader := c.roster.Leader()
	ready := c.local.Ready()
	switch {
	case c.local.Assess().DiskStalled:
		report = Report{Members: c.Members()}
		report.add(Unhealthy, "this member (%s) is waiting for its disk", c.name)
		c.addWarnings(&report)
	case leader == 0:
		report = c.reportWithoutLeader()
	case leader == c.roster.Self.ID:
		report = c.reportAsLeader(fresh)
	default:
		report = c.reportFromLeader(leader, fresh)
	}

	report.Confirmed = report.Confirmed && ready
	catchingUp := !ready && leader != 0
	c.addOwnConditions(&report, catchingUp)
	report.RecentOutages = describeRecentOutages(c.Events())

	if report.State == "" { // no condition has been added
		addHealthyCause(&report)
	}
	view := c.roster.Applied()
	for _, shortage := range Shortages(view) {
		if !shortage.Urgent {
			report.add(Healthy, "%s", shortage.describe(view))
		}
	}
	// No guarantee depends on wall clocks, so a skew does not affect the state.
	for i := range report.Members {
		m := &report.Members[i]
		if skew := c.local.ClockSkew(m); skew != "" && m.State != MemberFailed {
			report.add(Healthy, "%s", skew)
		}
	}
	return report
}

// addHealthyCause marks a report as healthy, and warns if the cluster is too small to tolerate a failure.
func addHealthyCause(report *Report) {
	switch voters := report.Voters(); voters {
	case 1:
		report.add(Healthy, "the only voter is healthy, but no failure is tolerated")
	case 2:
		report.add(Healthy,
			"all 2 voters are reachable and up to date, but no failure is tolerated, because a quorum needs both; add a third")
	default:
		report.add(Healthy, "all %d voters are reachable and up to date", voters)
	}
}

// addOwnConditions adds the conditions that this member detects locally.
func (c *Checker) addOwnConditions(report *Report, catchingUp bool) {
	if mismatch := c.auditor.diverged.Load(); mismatch != nil {
		var others []string
		for i := range report.Members {
			if m := &report.Members[i]; slices.Contains(mismatch.others, m.ID) {
				others = append(others, m.Label())
			}
		}
		report.add(Inconsistent,
			"state mismatch between this member (%s) and %s for %s (log index %d); a majority of members do not agree on the state; see docs/guides/troubleshooting.md",
			c.name, strings.Join(others, " and "), formatDuration(time.Since(mismatch.since)), mismatch.index)
	}
	since, conflict := c.local.Conflict()
	if conflict != nil {
		report.add(Inconsistent, "log conflict between this member (%s) and the leader, unresolved for %s: %v",
			c.name, formatDuration(time.Since(since)), conflict)
	}
	view := c.roster.Applied()
	if view.Restoring.ID != "" {
		report.add(Degraded, "a restore is in progress: %d keys and directories received", view.Restoring.Nodes)
	} else if view.Job.Running() {
		report.add(Degraded, "%s", report.jobCause(view.Job))
	}
	if usage := view.Usage; NearlyFull(usage.Size, usage.Quota) {
		report.add(Degraded, "the store is using %d%% of its quota (%d of %d bytes), and writes that exceed the quota are rejected; "+
			"delete keys (see holdfast du), or %s", 100*usage.Size/usage.Quota, usage.Size, usage.Quota, QuotaAdvice(view))
	}
	for _, problem := range SettingsProblems(view) {
		report.add(Degraded, "%s", problem)
	}
	if catchingUp && conflict == nil {
		report.add(Degraded, "this member (%s) started %s ago and has not caught up yet",
			c.name, formatDuration(time.Since(c.started)))
	}
}

// reportAsLeader builds a report from the leader's replication progress.
func (c *Checker) reportAsLeader(fresh bool) Report {
	var unconfirmed []string
	if fresh {
		unconfirmed = c.confirmMembers()
	}
	report := Report{
		Members:   c.Members(),
		Backup:    c.local.Backup(),
		Confirmed: fresh && len(unconfirmed) == 0,
	}
	for _, cause := range unconfirmed {
		report.add(Degraded, "%s", cause)
	}
	assessment := c.local.Assess()
	if stuck := assessment.StuckFor; stuck > 0 {
		report.add(Unhealthy, "the leader (%s) has not been able to commit a write for %s", c.name, formatDuration(stuck))
	}
	committed := c.roster.Raft().CommitIndex()
	for i := range report.Members {
		member := &report.Members[i]
		member.Leader = member.ID == c.roster.Self.ID
		if member.Leader {
			member.Replication = &Replication{Term: c.roster.Raft().CurrentTerm()}
			continue
		}
		progress := c.roster.Progress(member.ID)
		if !progress.Heard.IsZero() {
			member.Replication = &Replication{
				Term:        progress.Term,
				Lag:         committed - min(committed, progress.Match),
				LastContact: time.Since(progress.Heard),
			}
		}
		state, isConfigured := assessment.Peers[member.ID]
		cause := member.updateState(state)
		if !isConfigured && assessment.Peers != nil { // the leader does not replicate to it
			member.State = MemberFailed
		}
		if cause != "" && member.Voter {
			report.add(Degraded, "%s", cause)
		}
	}
	c.addWarnings(&report)
	return report
}

// Members returns the union of the member table and raft's configuration. It does not check liveness: every State is
// MemberAlive.
func (c *Checker) Members() []Member {
	table, _ := c.roster.Table()
	servers := c.roster.Servers()
	voters := c.roster.Voters()
	var merged []Member
	for i := range table {
		m := Member{ID: table[i].ID, UID: table[i].UID, Name: table[i].Name, Learner: table[i].Learner, State: MemberAlive}
		mainURL := members.MainURL(table[i].PeerURLs)
		m.Addr = string(members.PeerAddr(mainURL))
		merged = append(merged, m)
	}
	for _, server := range servers {
		i := slices.IndexFunc(merged, func(m Member) bool { return m.ID == server.ID })
		if i < 0 {
			i = len(merged)
			merged = append(merged, Member{ID: server.ID, State: MemberAlive})
		}
		merged[i].Addr = server.Addr
		merged[i].Voter = slices.Contains(voters, server)
	}
	slices.SortFunc(merged, func(a, b Member) int { return cmp.Or(cmp.Compare(a.UID, b.UID), cmp.Compare(a.ID, b.ID)) })
	return merged
}

// reportFromLeader requests a report from the leader.
func (c *Checker) reportFromLeader(leader uint64, fresh bool) Report {
	report := Report{Members: c.Members()}
	i := slices.IndexFunc(report.Members, func(m Member) bool { return m.ID == leader })
	if i < 0 {
		report.add(Degraded, "this member (%s) has not received the leader's address yet", c.name)
		return report
	}
	timeout := c.roster.ElectionTimeout()
	if fresh {
		timeout *= 2 // allow for the leader's own wait
	}
	ctx, cancel := latency.WithTimeout(c.ctx, timeout)
	defer cancel()
	leaderEntry := &report.Members[i]
	query := healthRequest{Member: c.roster.Self.ID, Warnings: c.ownWarnings(), Fresh: fresh}
	leaderReport, err := healthMethod.Call(ctx, c.roster.PeerClient(), leaderEntry.Addr, query)

	// The state is empty if the leader has found no condition to report.
	validState := leaderReport.State == "" || severity(leaderReport.State) >= 0
	var peerErr *peer.Error
	responded := err == nil || (errors.As(err, &peerErr) && peerErr.Peer.Cluster != 0)
	switch {
	case err == nil && validState:
		return leaderReport
	case responded:
		// The peer is running, but may no longer be the leader.
		leaderEntry.Leader = true
		report.add(Healthy, "%s is the leader but did not report the health of the other members", leaderEntry.Label())
	default:
		leaderEntry.State = MemberFailed
		report.add(Unhealthy, "the leader, %s, is not responding to this member (%s)", leaderEntry.Label(), c.name)
		report.addSettingsError(leaderEntry, err)
	}
	c.addWarnings(&report)
	return report
}

// reportWithoutLeader builds a report by contacting the other members directly.
func (c *Checker) reportWithoutLeader() Report {
	report := Report{Members: c.Members()}
	ctx, cancel := latency.WithTimeout(c.ctx, c.roster.ElectionTimeout())
	defer cancel()
	var others []*Member
	var addrs []string
	for i := range report.Members {
		if m := &report.Members[i]; m.ID != c.roster.Self.ID {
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

	report.add(Unhealthy, "%s", c.noLeaderCause(&report))
	for i, err := range failures {
		report.addSettingsError(others[i], err)
	}
	c.addWarnings(&report)
	return report
}

// noLeaderCause describes how long the cluster has had no leader, and names the voters that the report lists as failed.
func (c *Checker) noLeaderCause(report *Report) string {
	var unresponsive []string
	for _, member := range report.Members {
		if member.Voter && member.State == MemberFailed {
			unresponsive = append(unresponsive, member.Label())
		}
	}

	leaderlessSince := wait.Later(c.local.LeaderChanged(), c.started)
	cause := fmt.Sprintf("no leader for %s", formatDuration(time.Since(leaderlessSince)))
	if len(unresponsive) > 0 {
		voters := report.Voters()
		quorum := voters/2 + 1
		cause += fmt.Sprintf(": a quorum requires %d of %d voters; no response from %s",
			quorum, voters, strings.Join(unresponsive, " and "))
	}
	return cause
}
