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
	NoLeader      EventKind = "no_leader"      // this member had no leader
)

// Topic identifies a series of events, such as the outages of one member.
type Topic struct {
	Kind EventKind
	// Member is the ID of the affected member, or 0 for NoLeader and restores.
	Member uint64
}

// Event is an election, a membership change, a restore or an outage.
type Event struct {
	Topic
	// Name is the member's name, or its peer URL if it has never started. It may be empty.
	Name string
	// Time is when the event was first observed.
	Time time.Time
	// End is when an outage ended. It is zero for an ongoing outage and for other events.
	End time.Time
	// Term is the Raft term of an election, and otherwise 0.
	Term uint64
	// Index is the log index of a restore, and otherwise 0.
	Index uint64
	// Detail describes the source, the author and the effects of a restore. Only the root role may receive it.
	Detail string
}

// IsOutage reports whether the event has a duration.
func (e Event) IsOutage() bool { return e.Kind == Unreachable || e.Kind == NoLeader }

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
		return time.Since(e.Time)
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
	case NoLeader:
		if e.Ongoing() {
			return fmt.Sprintf("this member has had no leader for %v", duration)
		}
		return fmt.Sprintf("this member had no leader for %v", duration)
	default:
		return fmt.Sprintf("%s was %s", member, e.Kind)
	}
}
