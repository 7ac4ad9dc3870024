package members

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

// Limits of a Journal. They also keep its encoding within the request size of [Service].
const (
	journalEvents  = 256
	topicEvents    = 20 // keeps a flapping member from displacing other events
	maxNameRunes   = 100
	maxDetailRunes = 600
)

// Journal retains the latest events in memory. It is for display only. The zero value is an empty journal. Except for
// ObserveTable, its methods are safe for concurrent use.
type Journal struct {
	table []kernel.Member // used only by ObserveTable

	mu     sync.Mutex
	events []Event
}

// Events returns the retained events, oldest first.
func (j *Journal) Events() []Event {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.events)
}

// ObserveLeader records an election.
func (j *Journal) ObserveLeader(id, term uint64) {
	j.Merge([]Event{{Topic: Topic{Kind: Elected, Member: id}, Time: time.Now().UTC(), Term: term}})
}

// ObserveRestore records the restore that was committed at a log index, and returns its event with the detail in full.
// The event depends only on the log, so it is the same on all members, and after a replay.
func (j *Journal) ObserveRestore(index uint64, swapped *kernel.Swapped) Event {
	event := Event{Topic: Topic{Kind: Restored}, Time: time.UnixMilli(swapped.UnixMilli).UTC(), Index: index, Detail: swapped.Source}
	if swapped.Table != "" {
		event.Kind = TableRestored // a topic of its own, because one backup can have thousands of tables
		event.Detail += fmt.Sprintf(": %.*q", maxNameRunes, swapped.Table)
	}
	if swapped.Effects != "" {
		event.Detail += "; " + swapped.Effects
	}
	clipped := event
	clipped.Detail = fmt.Sprintf("%.*s", maxDetailRunes, event.Detail)
	j.Merge([]Event{clipped})
	return event
}

// ObserveTable records the differences between the member table and its value in the previous call. If live is false,
// the table comes from replaying the log, so the times of its changes are unknown and nothing is recorded. Calls must
// not overlap.
func (j *Journal) ObserveTable(table []kernel.Member, live bool) {
	before := j.table
	j.table = table
	if !live || sameTable(table, before) {
		return
	}

	for _, m := range before {
		if indexOfMember(table, m.ID) < 0 {
			j.addChange(Removed, m)
		}
	}
	for _, m := range table {
		i := indexOfMember(before, m.ID)
		if i < 0 {
			j.addChange(Added, m)
		} else if before[i].Name == "" && m.Name != "" { // a member publishes its name when it first starts
			j.addChange(Started, m)
		}
	}
}

// indexOfMember returns the position of a member in table, or -1.
func indexOfMember(table []kernel.Member, id uint64) int {
	return slices.IndexFunc(table, func(m kernel.Member) bool { return m.ID == id })
}

// sameTable reports whether a and b are the same slice. Tables are immutable, so an unchanged table has the same
// address.
func sameTable(a, b []kernel.Member) bool {
	if len(a) != len(b) {
		return false
	}
	return len(a) == 0 || &a[0] == &b[0]
}

// addChange records a membership change with the current time.
func (j *Journal) addChange(kind EventKind, m kernel.Member) {
	name := fmt.Sprintf("%.*s", maxNameRunes, cmp.Or(m.Name, MainURL(m.PeerURLs)))
	j.Merge([]Event{{Topic: Topic{Kind: kind, Member: m.ID}, Name: name, Time: time.Now().UTC()}})
}

// Latest returns the last event of a topic, or the zero Event.
func (j *Journal) Latest(topic Topic) Event {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range slices.Backward(j.events) {
		if e.Topic == topic {
			return e
		}
	}
	return Event{}
}

// BeginOutage records the start of an outage, unless one is ongoing.
func (j *Journal) BeginOutage(topic Topic, start time.Time) {
	if last := j.Latest(topic); !last.Ongoing() {
		// The previous outage may have been timed by another member's clock. An overlap would merge the two.
		start = wait.Later(start, last.End.Add(time.Millisecond))
		j.Merge([]Event{{Topic: topic, Time: start.UTC()}})
	}
}

// EndOutage records the end of an outage, if one is ongoing.
func (j *Journal) EndOutage(topic Topic, end time.Time) {
	if last := j.Latest(topic); last.Ongoing() {
		last.End = wait.Later(end, last.Time).UTC()
		j.Merge([]Event{last})
	}
}

// Clear discards all events.
func (j *Journal) Clear() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events = nil
}

// Merge adds events, which may come from another member's journal; see [MergeEvents].
func (j *Journal) Merge(events []Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events = MergeEvents(j.events, events)
}

// MergeEvents returns the union of two lists, oldest first and within the limits of a Journal. Observations of the same
// event are combined, so members that exchange their journals arrive at the same list.
func MergeEvents(a, b []Event) []Event {
	all := slices.Concat(a, b)
	slices.SortFunc(all, compareEvents)
	byTopic := map[Topic][]Event{}
	for _, e := range all {
		byTopic[e.Topic] = appendEvent(byTopic[e.Topic], e)
	}
	var merged []Event
	for _, series := range byTopic {
		merged = append(merged, newest(series, topicEvents)...)
	}
	slices.SortFunc(merged, compareEvents)
	return newest(merged, journalEvents)
}

// appendEvent adds e to the earlier events of its topic, or combines it with another observation of the same event.
func appendEvent(series []Event, e Event) []Event {
	if !e.IsOutage() && slices.ContainsFunc(series, func(other Event) bool { return other.Term == e.Term && other.Index == e.Index }) {
		return series
	}
	if !e.IsOutage() || len(series) == 0 {
		return append(series, e)
	}
	last := &series[len(series)-1]
	switch {
	case last.Ongoing() && !e.Ongoing():
		*last = e // last is a stale copy, from a member that missed the end
	case last.Ongoing() || !e.Time.After(last.End):
		last.End = wait.Later(last.End, e.End)
	default:
		return append(series, e)
	}
	return series
}

func compareEvents(a, b Event) int {
	return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Member, b.Member), cmp.Compare(a.Kind, b.Kind),
		cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

func newest(events []Event, limit int) []Event { return events[max(len(events)-limit, 0):] }
