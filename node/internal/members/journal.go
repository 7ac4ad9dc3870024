package members

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"holdfast/kernel"
)

// Limits of a Journal.
const (
	journalEvents  = 256
	topicEvents    = 20 // keeps a flapping member from displacing other events
	maxNameRunes   = 100
	maxDetailRunes = 600
)

// Journal retains the latest events that this member has observed, in memory. It is for display only. The zero value is
// an empty journal. Except for ObserveTable, its methods are safe for concurrent use.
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
	j.add(Event{Topic: Topic{Kind: Elected, Member: id}, Time: time.Now(), Term: term})
}

// ObserveRestore records the restore that was committed at a log index, and returns its event with the detail in full.
// If live is false, the log is being replayed, so the event has the time that the log recorded.
func (j *Journal) ObserveRestore(index uint64, swapped *kernel.Swapped, live bool) Event {
	event := Event{
		Topic:  Topic{Kind: Restored},
		Time:   time.UnixMilli(swapped.UnixMilli),
		Index:  index,
		Detail: swapped.Source,
	}
	if live {
		event.Time = time.Now()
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
	j.add(clipped)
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
	j.add(Event{Topic: Topic{Kind: kind, Member: m.ID}, Name: name, Time: time.Now()})
}

// BeginOutage records the start of an outage, unless one is ongoing.
func (j *Journal) BeginOutage(topic Topic) { j.add(Event{Topic: topic, Time: time.Now()}) }

// EndOutage records the end of an outage, if one is ongoing.
func (j *Journal) EndOutage(topic Topic) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for i, e := range j.events {
		if e.Topic == topic && e.Ongoing() {
			j.events[i].End = time.Now()
		}
	}
}

// add appends an event, and discards the oldest event that exceeds a limit. It ignores a repeated observation, such as
// an outage that is still ongoing or a log entry that is applied again.
func (j *Journal) add(event Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	var series []int // the positions of the topic's events
	for i, e := range j.events {
		if e.Topic != event.Topic {
			continue
		}
		if e.Term == event.Term && e.Index == event.Index && e.End.IsZero() {
			return
		}
		series = append(series, i)
	}
	switch {
	case len(series) == topicEvents:
		j.events = slices.Delete(j.events, series[0], series[0]+1)
	case len(j.events) == journalEvents:
		j.events = slices.Delete(j.events, 0, 1)
	}
	j.events = append(j.events, event)
}
