package members

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// EventKind is the type of an [Event].
type EventKind string

// Kinds of events. The last two are outages, which have a duration.
const (
	Elected       EventKind = "elected"        // the member became the leader
	Added         EventKind = "added"          // the member was added to the cluster
	Started       EventKind = "started"        // an added member published its name
	Removed       EventKind = "removed"        // the member was removed from the cluster
	Restored      EventKind = "restored"       // the whole store was replaced
	TableRestored EventKind = "table_restored" // one table was replaced
	Unreachable   EventKind = "unreachable"    // the member did not respond
	NoQuorum      EventKind = "no_quorum"      // no leader could be elected
)

// Topic identifies a series of events, such as the outages of one member.
type Topic struct {
	Kind EventKind `json:"kind"`
	// Member is the ID of the affected member, or 0 for NoQuorum and restores.
	Member uint64 `json:"member"`
}

// Event is an election, a membership change, a restore or an outage.
type Event struct {
	Topic
	// Name is the member's name, or its peer URL if it has never started. It may be empty.
	Name string `json:"name,omitempty"`
	// Position orders the events, which their times cannot do if a clock is wrong.
	Position Position `json:"position"`
	// Time is when the event was first observed; see [Journal.ClockOffset].
	Time time.Time `json:"time"`
	// Replayed is set if Time comes from the log, and therefore from the clock of one leader, which may have been wrong.
	Replayed bool `json:"replayed,omitempty"`
	// End is when an outage ended. It is zero for an ongoing outage and for other events.
	End time.Time `json:"end,omitzero"`
	// Term is the Raft term of an election, and otherwise 0.
	Term uint64 `json:"term,omitempty"`
	// Index is the log index of a restore, and otherwise 0.
	Index uint64 `json:"index,omitempty"`
	// Detail describes the source, the author and the effects of a restore. Only the root role may receive it.
	Detail string `json:"detail,omitempty"`
	// ClockOffset is the result of [Journal.ClockOffset] on the member that reports the event. It is 0 in a journal.
	ClockOffset time.Duration `json:"-"`
}

// Position is a logical time.
type Position struct {
	// Term is the Raft term in which an event began.
	Term uint64 `json:"term"`
	// Sequence is 0 for an election, and otherwise exceeds that of the term's events that the observer had recorded.
	Sequence uint64 `json:"sequence"`
}

// Now returns the current time on the clock that measures the event.
func (e Event) Now() time.Time { return time.Now().Add(e.ClockOffset) }

// IsOutage reports whether the event has a duration.
func (e Event) IsOutage() bool { return e.Kind == Unreachable || e.Kind == NoQuorum }

// Ongoing reports whether the event is an outage that has not ended.
func (e Event) Ongoing() bool { return e.IsOutage() && e.End.IsZero() }

// After reports whether any part of the event is later than t.
func (e Event) After(t time.Time) bool { return e.Ongoing() || e.Time.After(t) || e.End.After(t) }

// Duration returns how long an outage has lasted. It returns 0 for other events.
func (e Event) Duration() time.Duration {
	if !e.IsOutage() {
		return 0
	}
	if e.Ongoing() {
		return max(e.Now().Sub(e.Time), 0)
	}
	return e.End.Sub(e.Time)
}

// String returns a description such as "member n3 was unreachable for 42s". The name is not escaped.
func (e Event) String() string {
	member := "member " + cmp.Or(e.Name, string(ServerID(e.Member)))
	duration := e.Duration().Round(time.Second)
	switch e.Kind {
	case Elected:
		return fmt.Sprintf("%s became the leader in term %d", member, e.Term)
	case Started:
		return member + " joined"
	case Restored:
		return strings.TrimSpace("the store was restored " + e.Detail)
	case TableRestored:
		return strings.TrimSpace("a table was restored " + e.Detail)
	case Unreachable:
		if e.Ongoing() {
			return fmt.Sprintf("%s has been unreachable for %v", member, duration)
		}
		return fmt.Sprintf("%s was unreachable for %v", member, duration)
	case NoQuorum:
		if e.Ongoing() { // the other members may have a quorum
			return fmt.Sprintf("this member has not reached a quorum for %v", duration)
		}
		return fmt.Sprintf("the cluster had no quorum for %v", duration)
	default:
		return fmt.Sprintf("%s was %s", member, e.Kind)
	}
}
