package fault

import (
	"slices"
	"time"
)

// Trigger determines when a fault is injected: at a time, then in its turn as an episode or after another fault, and
// then at an event.
type Trigger struct {
	// At is the earliest time, from the start of the run.
	At time.Duration `json:"at"`
	// Gap, if positive, makes the fault and its follow-ups an episode. Episodes start in ID order, each one this long after
	// the cluster has recovered from the preceding episode. Later episodes overtake one whose time has not come, or
	// whose action is not applicable yet.
	Gap time.Duration `json:"gap,omitempty"`
	// Overlaps makes Gap count from the start of the preceding episode instead.
	Overlaps bool `json:"overlaps,omitempty"`
	// After is the ID of a fault that must have been injected first. It is ignored if the run has no such fault, so
	// that any line can be removed from a decision log.
	After int `json:"after,omitempty"`
	// Event, if set, makes the fault wait for that event on any machine, and ignore the first Skip occurrences.
	Event Event `json:"event,omitempty"`
	Skip  int64 `json:"skip,omitempty"`
	// Timeout, if positive, limits the wait for the event. An episode then starts anyway, and any other fault is abandoned.
	Timeout time.Duration `json:"timeout,omitempty"`
}

// Event is a moment in the life of a member or of the cluster.
type Event string

// Events on a member. Those that concern a file occur just before the disk operation.
const (
	Request       Event = "request"        // a gRPC request, or an HTTP request other than a GET, arrives
	Append        Event = "append"         // the leader begins to store entries
	Commit        Event = "commit"         // an entry is applied for the first time
	EarlyApply    Event = "early-apply"    // the member has applied an entry that it has not synced
	LogWrite      Event = "log-write"      // a file of the log is written
	TearableWrite Event = "tearable-write" // like LogWrite, but the write spans disk sectors
	SnapshotFile  Event = "snapshot-file"  // a file of a Raft snapshot is accessed
	StateFile     Event = "state-file"     // another file, such as the member's identity, is renamed into place
	Install       Event = "install"        // a Raft snapshot has been loaded
	Vote          Event = "vote"           // the term or the vote is written or synced
	Elected       Event = "elected"        // the member has become the leader
	Start         Event = "start"          // a process starts
	Join          Event = "join"           // a machine's first process starts next to a running cluster
	Replay        Event = "replay"         // a restarted process applies its first entry

	MemberTable            Event = "member-table"            // a change of the member table is first applied
	ConfigurationStored    Event = "configuration-stored"    // the leader begins to store a Raft configuration
	ConfigurationCommitted Event = "configuration-committed" // a Raft configuration is first applied

	RestoreRequest Event = "restore-request" // a request to restore a snapshot or tables arrives
	RestoreApplied Event = "restore-applied" // the member has applied the last step of a restore
	BackupFile     Event = "backup-file"     // a file of a table backup is accessed
	Revocation     Event = "revocation"      // the member has enabled authentication or revoked the root role
)

// EventSpec describes when an event occurs, and which triggers are worth drawing.
type EventSpec struct {
	Event Event
	// Spontaneous is set if the event occurs without a preceding fault, in any run that provides Needs.
	Spontaneous bool
	Needs       Requirement
	// Burst is the typical number of occurrences in quick succession, across all members.
	Burst int64
	// Calls is the typical number of host calls that a member needs to finish what the event begins.
	Calls int64
	// When describes the moment in reports, as an adverbial phrase.
	When string
}

var events = []EventSpec{
	{Event: Request, Spontaneous: true, Burst: 1, Calls: 100, When: "as a request arrives"},
	{Event: Append, Spontaneous: true, Burst: 2, Calls: 16, When: "as the leader stores entries"},
	{Event: Commit, Spontaneous: true, Burst: 2, Calls: 16, When: "as an entry is committed"},
	{Event: EarlyApply, Spontaneous: true, Burst: 8, Calls: 4, When: "after an unsynced entry is applied"},
	{Event: LogWrite, Spontaneous: true, Burst: 6, Calls: 6, When: "during a log write"},
	{Event: TearableWrite, Spontaneous: true, Burst: 3, Calls: 1, When: "during a log write that spans disk sectors"},
	{Event: SnapshotFile, Spontaneous: true, Burst: 24, Calls: 8, When: "while a snapshot file is accessed"},
	{Event: StateFile, Burst: 6, Calls: 40, When: "while a state file is replaced"},
	{Event: Install, Burst: 2, Calls: 100, When: "after a snapshot is installed"},
	{Event: Vote, Burst: 10, Calls: 12, When: "while a term or vote is stored"},
	{Event: Elected, Burst: 1, Calls: 200, When: "right after an election"},
	{Event: Start, Burst: 1, Calls: 1000, When: "as a process starts"},
	{Event: Join, Burst: 1, Calls: 1000, When: "as a new member starts"},
	{Event: Replay, Burst: 1, Calls: 100, When: "as a restarted member replays its log"},
	{Event: MemberTable, Burst: 2, Calls: 8, When: "as the member list changes"},
	{Event: ConfigurationStored, Burst: 2, Calls: 8, When: "as the leader stores a configuration"},
	{Event: ConfigurationCommitted, Burst: 2, Calls: 8, When: "as a configuration is committed"},
	{Event: RestoreRequest, Spontaneous: true, Needs: Restores, Burst: 1, Calls: 1000, When: "as a restore request arrives"},
	{Event: RestoreApplied, Spontaneous: true, Needs: Restores, Burst: 2, Calls: 8, When: "right after a restore"},
	{Event: BackupFile, Spontaneous: true, Needs: Backups, Burst: 40, Calls: 60, When: "while a backup file is accessed"},
	{Event: Revocation, Spontaneous: true, Needs: Users, Burst: 3, Calls: 60, When: "right after permissions are revoked"},
}

// EventSpecs returns the descriptions of all events.
func EventSpecs() []EventSpec { return slices.Clone(events) }

// Events returns all events.
func Events() []Event {
	var all []Event
	for _, spec := range events {
		all = append(all, spec.Event)
	}
	return all
}

// LookupEvent returns the description of an event, and whether the event exists.
func LookupEvent(event Event) (EventSpec, bool) {
	i := slices.IndexFunc(events, func(spec EventSpec) bool { return spec.Event == event })
	if i < 0 {
		return EventSpec{}, false
	}
	return events[i], true
}
