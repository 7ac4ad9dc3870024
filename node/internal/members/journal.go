package members

import (
	"slices"
	"sync"
	"time"

	"holdfast/kernel"
)

// journalEvents is the number of events that a Journal retains.
const journalEvents = 50

// EventKind is the type of an [Event].
type EventKind string

// Kinds of events.
const (
	Elected EventKind = "elected" // the member became the leader
	Added   EventKind = "added"   // the member was added to the cluster
	Started EventKind = "started" // an added member published its name
	Removed EventKind = "removed" // the member was removed from the cluster
)

// Event is an election or a membership change.
type Event struct {
	// Time is when this member observed the event.
	Time time.Time
	Kind EventKind
	// Member is the affected member. For an election, only its ID is set.
	Member kernel.Member
	// Term is the Raft term of an election, and otherwise 0.
	Term uint64
}

// Journal retains the latest elections and membership changes that a member has observed since it started. It is for
// display only. The zero value is an empty journal.
type Journal struct {
	table []kernel.Member // used only by ObserveTable

	mu     sync.Mutex
	events []Event
}

// Events returns the retained events, oldest first. It is safe for concurrent use.
func (j *Journal) Events() []Event {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.events)
}

// ObserveLeader records an election. It is safe for concurrent use.
func (j *Journal) ObserveLeader(id, term uint64) {
	j.add(Event{Kind: Elected, Member: kernel.Member{ID: id}, Term: term})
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
			j.add(Event{Kind: Removed, Member: m})
		}
	}
	for _, m := range table {
		i := indexOfMember(before, m.ID)
		if i < 0 {
			j.add(Event{Kind: Added, Member: m})
		} else if before[i].Name == "" && m.Name != "" { // a member publishes its name when it first starts
			j.add(Event{Kind: Started, Member: m})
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

// add records an event with the current time. If the journal is full, it drops the oldest event.
func (j *Journal) add(e Event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.events) == journalEvents {
		j.events = slices.Delete(j.events, 0, 1)
	}
	e.Time = time.Now()
	j.events = append(j.events, e)
}
