package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
	"holdfast/transport/peer"
)

const (
	// outageInterval is how often a member checks for outages. In a healthy cluster, a check sends no messages.
	outageInterval = 500 * time.Millisecond
	// exchangeRetryInterval is how often an exchange of events is repeated while a member does not respond.
	exchangeRetryInterval = 30 * time.Second
	// failoverTimeouts is the number of election timeouts that an ordinary failover may take. A longer time without
	// a leader is a loss of quorum.
	failoverTimeouts = 3
	// recentPeriod and maxRecentOutages limit the outages that a report mentions.
	recentPeriod     = time.Hour
	maxRecentOutages = 4
)

// eventsResponse is a member's journal, after it has merged the caller's events.
type eventsResponse struct {
	Events    []members.Event `json:"events"`
	HasLeader bool            `json:"has_leader"`
}

var eventsMethod = peer.Method[[]members.Event, eventsResponse]{Service: members.Service, Name: "events"}

func (c *Checker) serveEvents(_ context.Context, _ peer.Caller, events []members.Event) (eventsResponse, error) {
	c.journal.Merge(events)
	return eventsResponse{Events: c.journal.Events(), HasLeader: c.roster.Leader() != 0}, nil
}

// Events returns the cluster's latest elections, membership changes and outages, oldest first. It does not contact
// other members.
func (c *Checker) Events() []members.Event {
	events := members.MergeEvents(c.journal.Events(), c.suspected.Events())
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
	offset := c.journal.ClockOffset()
	for i := range events {
		events[i].Name = names[events[i].Member]
		events[i].ClockOffset = offset
	}
	return events
}

// describeRecentOutages describes the outages that ended within recentPeriod. It mentions only the longest outage of
// each topic, and lists a loss of quorum first.
func describeRecentOutages(events []members.Event) []string {
	events = slices.DeleteFunc(events, func(e members.Event) bool { return e.Now().Sub(e.End) > recentPeriod })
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
		text := fmt.Sprintf("%v, until %v ago", e, max(e.Now().Sub(e.End), 0).Round(time.Second))
		if count := counts[e.Topic]; count > 1 {
			text += fmt.Sprintf(" (the longest of its last %d outages)", count)
		}
		if e.Kind == members.NoQuorum {
			list = slices.Insert(list, 0, text)
		} else {
			list = append(list, text)
		}
	}
	return list[:min(len(list), maxRecentOutages)]
}

// RecordOutages records outages, and shares all events with the other members, until the member stops. It must be
// called at most once.
//
// The leader records which members are unreachable. A member without a leader cannot distinguish a loss of quorum from
// its own isolation, so it only suspects outages, and decides when it has a leader again. Events bypass the Raft log,
// because they matter most when nothing can be committed.
func (c *Checker) RecordOutages() {
	r := &outageRecorder{Checker: c, lastLed: map[uint64]time.Time{}}
	for wait.Tick(c.ctx, outageInterval) {
		r.check()
	}
}

// outageRecorder is the state of RecordOutages.
type outageRecorder struct {
	*Checker
	lastLed map[uint64]time.Time // when each member was last seen as the leader
	shared  []members.Event      // the events that the last exchange sent
	retryAt time.Time            // zero if the last exchange reached all members
}

func unreachable(id uint64) members.Topic {
	return members.Topic{Kind: members.Unreachable, Member: id}
}

func (r *outageRecorder) check() {
	leader := r.roster.Leader()
	if leader == 0 {
		r.suspectOutages()
		return
	}
	r.lastLed[leader] = time.Now()
	r.resolveSuspected(leader)
	if leader == r.roster.Self.ID && r.hasQuorum() {
		r.checkFollowers()
	}
	retry := !r.retryAt.IsZero() && time.Now().After(r.retryAt)
	if retry || !slices.Equal(r.shared, r.journal.Events()) {
		r.exchange()
	}
}

// responds reports whether a member has responded to this leader within an election timeout.
func (r *outageRecorder) responds(id uint64) bool {
	return id == r.roster.Self.ID || time.Since(r.roster.Progress(id).Heard) < r.roster.ElectionTimeout()
}

// hasQuorum reports whether a majority responds to this leader. An isolated leader must not blame its followers.
func (r *outageRecorder) hasQuorum() bool {
	voters := r.roster.Voters()
	responding := 0
	for _, voter := range voters {
		if r.responds(voter.ID) {
			responding++
		}
	}
	return responding > len(voters)/2
}

// checkFollowers begins an outage for each member that has failed, and ends the outages of members that have returned
// or were removed.
func (r *outageRecorder) checkFollowers() {
	elected := r.local.LeaderChanged()
	timeout := r.roster.ElectionTimeout()
	silent := map[uint64]bool{}
	for _, m := range r.Members() {
		if r.responds(m.ID) {
			continue
		}
		silent[m.ID] = true
		since := wait.Later(r.roster.Progress(m.ID).Heard, elected)
		if m.Name == "" || time.Since(since) < failureTimeouts*timeout { // a member without a name has never started
			continue
		}
		term := r.roster.Raft().CurrentTerm()
		if led := r.lastLed[m.ID]; since.Equal(elected) && elected.Sub(led) < failoverTimeouts*timeout+outageInterval {
			since = led // its failure caused the election
			term--
		}
		r.journal.BeginOutage(unreachable(m.ID), r.journal.Next(term), since)
	}
	for _, e := range r.journal.Events() {
		if e.Ongoing() && !silent[e.Member] {
			r.journal.EndOutage(e.Topic, time.Now())
		}
	}
}

// suspectOutages suspects a loss of quorum, and the members that do not respond, once an election is overdue.
func (r *outageRecorder) suspectOutages() {
	since := wait.Later(r.local.LeaderChanged(), r.started)
	forming := r.roster.Raft().CurrentTerm() <= 1 // the first election starts term 2
	if forming || time.Since(since) < failoverTimeouts*r.roster.ElectionTimeout() {
		return
	}
	responses := r.exchange()
	for _, response := range responses {
		if response.HasLeader {
			return
		}
	}
	if len(r.suspected.Events()) > 0 {
		since = time.Now() // any member that is not suspected yet responded to the previous check
	}
	position := r.journal.Next(max(r.roster.Raft().CurrentTerm(), r.journal.Term()))
	r.suspected.BeginOutage(members.Topic{Kind: members.NoQuorum}, position, since)
	for _, server := range r.others() {
		_, responded := responses[server.ID]
		if !responded && !r.journal.Latest(unreachable(server.ID)).Ongoing() {
			r.suspected.BeginOutage(unreachable(server.ID), position, since)
		}
	}
}

// resolveSuspected moves the suspected outages to the journal, unless the cluster has recorded that this member was
// unreachable at the time.
func (r *outageRecorder) resolveSuspected(leader uint64) {
	quorum := r.suspected.Latest(members.Topic{Kind: members.NoQuorum})
	if !quorum.IsOutage() {
		return
	}
	r.suspected.EndOutage(quorum.Topic, r.local.LeaderChanged())
	if _, responded := r.exchange()[leader]; !responded && leader != r.roster.Self.ID {
		return // the decision needs the leader's journal
	}
	if !r.journal.Latest(unreachable(r.roster.Self.ID)).After(quorum.Time) {
		r.journal.Merge(r.suspected.Events())
	}
	r.suspected.Clear()
}

func (r *outageRecorder) others() []members.Peer {
	return slices.DeleteFunc(r.roster.Servers(), func(p members.Peer) bool { return p.ID == r.roster.Self.ID })
}

// exchange sends the journal to the other members and merges theirs. It returns the responses by member ID, and ends
// the suspected outages of the members that responded.
func (r *outageRecorder) exchange() map[uint64]eventsResponse {
	ctx, cancel := latency.WithTimeout(r.ctx, r.roster.ElectionTimeout())
	defer cancel()
	r.shared = r.journal.Events()
	r.retryAt = time.Time{}
	others := r.others()
	responses := map[uint64]eventsResponse{}
	for reply := range eventsMethod.CallAll(ctx, r.roster.PeerClient(), members.Addrs(others, r.roster.Self.ID), r.shared) {
		if reply.Err != nil {
			r.retryAt = time.Now().Add(exchangeRetryInterval)
			continue
		}
		id := others[reply.Index].ID
		responses[id] = reply.Value
		r.journal.Merge(reply.Value.Events)
		r.suspected.EndOutage(unreachable(id), time.Now())
	}
	return responses
}
