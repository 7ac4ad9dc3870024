package jepsen

import "holdfast/kernel"

// Commit is a log entry, or a restored snapshot, as one member applied it. The committed log shows
// what clients do not know: whether a write without an answer took place.
type Commit struct {
	Member string `json:"member"`
	// Life is the number of the member's process, from 1.
	Life int `json:"life"`
	// At is the true time, on the clock of the history.
	At       int64  `json:"at"`
	LogIndex uint64 `json:"log_index"`
	Term     uint64 `json:"term"`
	// Hash is the member's history hash after the entry, StoreIndex its X-Etcd-Index.
	Hash       uint64 `json:"hash"`
	StoreIndex uint64 `json:"store_index"`
	// Now is the cluster time after the entry, in nanoseconds. Session is the term of the current
	// clock session.
	Now     int64  `json:"now"`
	Session uint64 `json:"session"`
	// Quota is the quota after the entry, in bytes; 0: none.
	Quota int64 `json:"quota,omitempty"`
	// Restored reports that the member replaced its whole state by a snapshot, at its start or from
	// its leader. Then there are no events.
	Restored bool    `json:"restored,omitempty"`
	Events   []Event `json:"events,omitempty"`
	// Entry is the encoded entry, and Results has the result of each of its commands. They are optional, and explain findings.
	Entry   []byte          `json:"-"`
	Results []CommandResult `json:"-"`
}

// CommandResult is the error code of a command, and the store index of its event; 0: it has none.
type CommandResult struct{ Code, EventIndex uint64 }

// Role is a change of a member's Raft role: "follower", "candidate" or "leader". Each process
// reports one at its start.
type Role struct {
	Member string `json:"member"`
	Life   int    `json:"life"`
	At     int64  `json:"at"`
	State  string `json:"state"`
	Term   uint64 `json:"term"`
}

// Vote is a vote of a member, which can be for itself. It is reported once it is durable. ReadBack
// marks the vote that a process found on its disk.
type Vote struct {
	Member    string `json:"member"`
	Life      int    `json:"life"`
	At        int64  `json:"at"`
	Term      uint64 `json:"term"`
	Candidate string `json:"candidate"`
	ReadBack  bool   `json:"read_back,omitempty"`
}

// Server is a member in Raft's configuration or in the table of members.
type Server struct {
	ID   string `json:"id"`
	Addr string `json:"addr"` // of its peer port: "10.0.0.1:2380"
	// Votes reports in a configuration that it is a voter, and in a table that it has run, and so is to
	// vote.
	Votes bool `json:"votes,omitempty"`
}

// The stages of a Configuration.
const (
	Stored  = "stored"  // the member is about to store it, and uses it from then on
	Applied = "applied" // the member has applied it, so it is committed
	Used    = "used"    // the member uses it; Index and Term are unknown
)

// Configuration is a configuration of Raft as a member reported it.
type Configuration struct {
	Member  string   `json:"member,omitempty"`
	Life    int      `json:"life,omitempty"`
	At      int64    `json:"at,omitempty"`
	Stage   string   `json:"stage"`
	Index   uint64   `json:"index,omitempty"`
	Term    uint64   `json:"term,omitempty"`
	Servers []Server `json:"servers"`
}

// Table is the table of members after an entry that has changed it, or in a snapshot.
type Table struct {
	Member   string   `json:"member,omitempty"`
	Life     int      `json:"life,omitempty"`
	At       int64    `json:"at,omitempty"`
	LogIndex uint64   `json:"log_index"`
	Servers  []Server `json:"servers"`
}

// Access has the users and roles of a member after an entry that has changed them, or in a snapshot.
type Access struct {
	Member   string        `json:"member,omitempty"`
	Life     int           `json:"life,omitempty"`
	At       int64         `json:"at,omitempty"`
	LogIndex uint64        `json:"log_index"`
	Is       kernel.Access `json:"is"`
}

// Joined says that a machine got a new member with an empty disk while the cluster ran. What it reports
// and answers from then on is that member's.
type Joined struct {
	Member string `json:"member"`
	At     int64  `json:"at"`
}
