package note

// Kind is the type of a note.
type Kind int32

// Note kinds. The numeric values are part of the protocol between guest and host.
const (
	// Role reports a member's new Raft role and term, such as "leader 3".
	Role Kind = 1
	// History carries one or more complete lines of the client history.
	History Kind = 2
	// Commit reports an entry that a member has applied; see [AppendApplied].
	Commit Kind = 3
	// Vote reports a Raft vote, such as "3 10.0.0.1:2380 given". The last word can also be "read-back".
	Vote Kind = 4
	// Probe reports the name of a rare state that a member has reached.
	Probe Kind = 5
	// Storing reports the first index, last index and term of entries that a member is about to store, such as "7 9 3".
	Storing Kind = 6
	// Configuration reports a Raft configuration as a JSON-encoded jepsen.Configuration.
	Configuration Kind = 7
	// Table reports the updated member table as a JSON-encoded jepsen.Table.
	Table Kind = 8
	// Operator reports the result of an operator's change; see package sim/operator.
	Operator Kind = 9
	// Access reports the updated users and roles as a JSON-encoded jepsen.Access.
	Access Kind = 10
	// Identity reports a server's cluster ID and member ID in hexadecimal, such as "1f 2e".
	Identity Kind = 11
	// Connected reports that a client agent has found a server.
	Connected Kind = 12
	// Synced reports the index up to which a member's log is durable.
	Synced Kind = 13
	// ReadArrived and ReadServed report the start and the success of a linearizable read, with a number that is unique
	// within the process. ReadServed adds the read index and the log index of the returned state, such as "1 7 9".
	ReadArrived Kind = 14
	ReadServed  Kind = 15
	// ChangeArrived and ChangeAccepted report the start and the success of a leader's check of a membership change, as a
	// JSON-encoded [MemberChange].
	ChangeArrived  Kind = 16
	ChangeAccepted Kind = 17
	// State reports a summary of the kernel state every StateInterval log entries, as the log index, a space, and
	// opaque text.
	State Kind = 20
	// Idle reports that the clients are waiting. The host may respond on standard input with an instruction; see package
	// sim/client.
	Idle Kind = 21
	// Expirations reports a JSON-encoded suite.Expirations.
	Expirations Kind = 30
	// Stamps reports a JSON-encoded list of jepsen.Stamp, which belongs to the process's last Commit.
	Stamps Kind = 22
	// Sample reports how a member responded in liveness mode, as a JSON-encoded operator.Sample.
	Sample Kind = 23
	// Progress reports the JSON-encoded [Script] with which the drill resumes if its process dies.
	Progress Kind = 24
	// Interruptible reports that a drill begins a step that is worth interrupting.
	Interruptible Kind = 25
	// ObjectRequest carries an encoded objects.Request. The host responds on standard input, unless the response is lost.
	ObjectRequest Kind = 26
	// Reached reports the JSON-encoded [Position] of the process's last Commit, in a run with a snapshot location.
	Reached Kind = 27
	// Rebuilt reports a JSON-encoded [Replay].
	Rebuilt Kind = 28
	// BackupGap reports the text of a gap that the verification of the backup has found.
	BackupGap Kind = 29
)

// StateInterval is the number of log entries between State notes.
const StateInterval = 16

// MemberChange describes a requested change of the member table.
type MemberChange struct {
	Kind  ChangeKind
	ID    string
	Addrs []string // the member's new peer addresses, if any
	Self  bool     // the member registers the addresses at which it already runs
}

// ChangeKind is the type of a [MemberChange].
type ChangeKind string

// The types of membership changes.
const (
	Addition  ChangeKind = "addition"
	Removal   ChangeKind = "removal"
	Update    ChangeKind = "update"
	Promotion ChangeKind = "promotion"
)
