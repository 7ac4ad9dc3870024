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
	// ClockOffset, if not nil, returns how far the clock of most members is ahead of this member's. The journal records
	// times by that clock, so that the observations of a member with a wrong clock match those of the others.
	ClockOffset func() time.Duration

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

// convert converts a time on this member's clock; see ClockOffset.
func (j *Journal) convert(t time.Time) time.Time {
	if j.ClockOffset != nil {
		t = t.Add(j.ClockOffset())
	}
	return t.UTC()
}

// Term returns the term of the last event, or 0.
func (j *Journal) Term() uint64 {
	events := j.Events()
	if len(events) == 0 {
		return 0
	}
	return events[len(events)-1].Position.Term
}

// Next returns the position of a new event in a term.
func (j *Journal) Next(term uint64) Position {
	next := Position{Term: term, Sequence: 1}
	for _, e := range j.Events() {
		if e.Position.Term == term {
			next.Sequence = e.Position.Sequence + 1
		}
	}
	return next
}

// ObserveLeader records an election.
func (j *Journal) ObserveLeader(id, term uint64) {
	j.Merge([]Event{{Topic: Topic{Kind: Elected, Member: id}, Position: Position{Term: term}, Time: j.convert(time.Now()), Term: term}})
}

// ObserveRestore records the restore that was committed at a log index, and returns its event with the detail in full.
// The index identifies the event, on all members and after a replay, for which live is false.
func (j *Journal) ObserveRestore(term, index uint64, swapped *kernel.Swapped, live bool) Event {
	event := Event{
		Topic:    Topic{Kind: Restored},
		Position: j.Next(term),
		Time:     time.UnixMilli(swapped.UnixMilli).UTC(),
		Index:    index,
		Detail:   swapped.Source,
		Replayed: !live,
	}
	if live {
		event.Time = j.convert(time.Now())
	}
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
	j.Merge([]Event{{Topic: Topic{Kind: kind, Member: m.ID}, Name: name, Position: j.Next(j.Term()), Time: j.convert(time.Now())}})
}

// Latest returns the last outage of a topic, or the zero Event.
func (j *Journal) Latest(topic Topic) (latest Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.events {
		if e.Topic == topic && !e.Time.Before(latest.Time) { // BeginOutage keeps the times of a topic in order
			latest = e
		}
	}
	return latest
}

// BeginOutage records the start of an outage, unless one is ongoing.
func (j *Journal) BeginOutage(topic Topic, position Position, start time.Time) {
	if last := j.Latest(topic); !last.Ongoing() {
		// The previous outage may have been timed by another member's clock. An overlap would merge the two.
		start = wait.Later(j.convert(start), last.End.Add(time.Millisecond))
		j.Merge([]Event{{Topic: topic, Position: position, Time: start.UTC()}})
	}
}

// EndOutage records the end of an outage, if one is ongoing.
func (j *Journal) EndOutage(topic Topic, end time.Time) {
	if last := j.Latest(topic); last.Ongoing() {
		last.End = wait.Later(j.convert(end), last.Time).UTC()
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
	slices.SortFunc(all, func(a, b Event) int { return cmp.Or(a.Time.Compare(b.Time), compareEvents(a, b)) }) // to find overlaps
	byTopic := map[Topic][]Event{}
	for _, e := range all {
		byTopic[e.Topic] = appendEvent(byTopic[e.Topic], e)
	}
	var merged []Event
	for _, series := range byTopic {
		slices.SortFunc(series, compareEvents)
		merged = append(merged, newest(series, topicEvents)...)
	}
	slices.SortFunc(merged, compareEvents)
	return newest(merged, journalEvents)
}

// appendEvent adds e to the earlier events of its topic, or combines it with another observation of the same event.
func appendEvent(series []Event, e Event) []Event {
	i := slices.IndexFunc(series, func(other Event) bool { return other.Term == e.Term && other.Index == e.Index })
	if !e.IsOutage() && i >= 0 {
		if series[i].Replayed && !e.Replayed {
			series[i] = e
		}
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
	return cmp.Or(
		cmp.Compare(a.Position.Term, b.Position.Term),
		cmp.Compare(a.Position.Sequence, b.Position.Sequence),
		cmp.Compare(a.Index, b.Index),
		a.Time.Compare(b.Time), // only between concurrent events
		cmp.Compare(a.Member, b.Member),
		cmp.Compare(a.Kind, b.Kind),
	)
}

func newest(events []Event, limit int) []Event { return events[max(len(events)-limit, 0):] }
