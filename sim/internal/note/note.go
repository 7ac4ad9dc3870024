package note

// Kind is the type of a note.
type Kind int32

// The types of notes. The host knows them by number.
const (
	// Role is a change of a member's Raft role: "leader 3", a role and a term.
	Role Kind = 1
	// History is one or more whole lines of the clients' history.
	History Kind = 2
	// Commit is an entry that a member applied, see [AppendApplied].
	Commit Kind = 3
	// Vote is a vote: "3 10.0.0.1:2380 given" or "... read-back".
	Vote Kind = 4
	// Probe is the name of a rare state that a member reached.
	Probe Kind = 5
	// Storing has entries that a member is about to store: "7 9 3", the first and the last index, and the
	// term.
	Storing Kind = 6
	// Configuration is a configuration of Raft: a jepsen.Configuration in JSON.
	Configuration Kind = 7
	// Table is the table of members after an entry that has changed it: a jepsen.Table in JSON.
	Table Kind = 8
	// Operator is what an operator did or got, see package sim/operator.
	Operator Kind = 9
	// Access has the users and roles after an entry that has changed them: a jepsen.Access in JSON.
	Access Kind = 10
	// Identity has the cluster ID and the member ID of a server, in hexadecimal: "1f 2e".
	Identity Kind = 11
	// Connected reports that a client agent has found a server.
	Connected Kind = 12
	// State describes the state of the kernel at every StateInterval-th log index: the index, a space, and any text.
	State Kind = 20
)

// StateInterval is the distance between the log indexes that have a State note.
const StateInterval = 16
