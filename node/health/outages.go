package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
)

const (
	// outageInterval is how often RecordOutages samples the health report.
	outageInterval = time.Second
	// recentPeriod and maxRecentOutages limit the outages that a report mentions.
	recentPeriod     = time.Hour
	maxRecentOutages = 4
)

// Events returns the latest elections, membership changes, restores and outages that this member has observed since it
// started, oldest first.
func (c *Checker) Events() []members.Event {
	events := c.journal.Events()
	names := map[uint64]string{}
	for _, e := range events {
		if e.Name != "" { // a removed member is no longer in the table
			names[e.Member] = e.Name
		}
	}
	table, _ := c.roster.Table()
	for i := range table {
		names[table[i].ID] = cmp.Or(table[i].Name, names[table[i].ID])
	}
	for i := range events {
		events[i].Name = names[events[i].Member]
	}
	return events
}

// describeRecentOutages describes the outages that ended within recentPeriod. It mentions only the longest outage of
// each topic, and lists the loss of the leader first.
func describeRecentOutages(events []members.Event) []string {
	events = slices.DeleteFunc(events, func(e members.Event) bool { return time.Since(e.End) > recentPeriod })
	slices.SortStableFunc(events, func(a, b members.Event) int { return cmp.Compare(b.Duration(), a.Duration()) })
	counts := map[members.Topic]int{}
	var longest []members.Event
	for _, e := range events {
		counts[e.Topic]++
		if counts[e.Topic] == 1 {
			longest = append(longest, e)
		}
	}

	var list []string
	for _, e := range longest {
		text := fmt.Sprintf("%v, until %v ago", e, time.Since(e.End).Round(time.Second))
		if count := counts[e.Topic]; count > 1 {
			text += fmt.Sprintf(" (the longest of its last %d outages)", count)
		}
		if e.Kind == members.NoLeader {
			list = slices.Insert(list, 0, text)
		} else {
			list = append(list, text)
		}
	}
	return list[:min(len(list), maxRecentOutages)]
}

// RecordOutages records the periods in which this member has no leader, or its health report lists another member as
// failed. It returns when the member stops, and must be called at most once.
func (c *Checker) RecordOutages() {
	hadLeader := c.roster.Leader() != 0
	for wait.Tick(c.ctx, outageInterval) {
		hasLeader := c.roster.Leader() != 0
		hadLeader = hadLeader || hasLeader
		if hadLeader { // waiting for the first leader is not an outage
			recordOutages(c.journal, c.buildReport(false).Members, hasLeader)
		}
	}
}

// recordOutages begins and ends outages according to the members of one report.
func recordOutages(journal *members.Journal, reported []Member, hasLeader bool) {
	if noLeader := (members.Topic{Kind: members.NoLeader}); hasLeader {
		journal.EndOutage(noLeader)
	} else {
		journal.BeginOutage(noLeader)
	}
	for _, e := range journal.Events() {
		if e.Kind != members.Unreachable || !e.Ongoing() {
			continue
		}
		i := slices.IndexFunc(reported, func(m Member) bool { return m.ID == e.Member })
		if removed := i < 0; removed || reported[i].respondedWithin(e.Duration()) {
			journal.EndOutage(e.Topic)
		}
	}
	for _, m := range reported {
		if m.State == MemberFailed && m.Name != "" { // a member without a name has never started
			journal.BeginOutage(unreachable(m.ID))
		}
	}
}

// respondedWithin reports whether the member is up and has responded to the leader within d. Its state alone does not
// show that, because a new leader initially reports all members as alive.
func (m *Member) respondedWithin(d time.Duration) bool {
	return m.State != MemberFailed && m.Replication != nil && m.Replication.LastContact <= d
}

func unreachable(id uint64) members.Topic {
	return members.Topic{Kind: members.Unreachable, Member: id}
}
