package jepsen

import (
	"fmt"
	"slices"

	"holdfast/kernel/access"
	"holdfast/kernel/author"
)

// Commit is a log entry or snapshot as applied by one member. Commits reveal whether a write that received no response
// took effect.
type Commit struct {
	Member string `json:"member"`
	// Life is the incarnation number of the member's process, starting at 1.
	Life int `json:"life"`
	// At is the time at which the member applied the entry, in nanoseconds on the history's clock.
	At       int64  `json:"at"`
	LogIndex uint64 `json:"log_index"`
	Term     uint64 `json:"term"`
	// Hash and StoreIndex are the member's history hash and X-Etcd-Index after the entry.
	Hash       uint64 `json:"hash"`
	StoreIndex uint64 `json:"store_index"`
	// Now is the cluster time after the entry, in nanoseconds. Session is the term of the current
	// clock session.
	Now     int64  `json:"now"`
	Session uint64 `json:"session"`
	// Quota is the storage quota in bytes after the entry, or 0 if there is none.
	Quota int64 `json:"quota,omitempty"`
	// Restored reports whether the member replaced its state with a snapshot, loaded at startup or received from the
	// leader. If so, Events is empty.
	Restored bool    `json:"restored,omitempty"`
	Events   []Event `json:"events,omitempty"`
	// Entry is the encoded entry, and Results holds the result of each command. Both are optional and only add detail
	// to findings.
	Entry   []byte          `json:"-"`
	Results []CommandResult `json:"-"`
	// Stamps describes the v3 revisions that the entry created, or that the snapshot contained.
	Stamps []Stamp `json:"-"`
}

// Stamp is the time and the author that a member has recorded for a v3 revision.
type Stamp struct {
	Revision, UnixMilli int64
	Author              author.Author
}

// ClockReading is what a member's wall clock showed at a time on the history's clock.
type ClockReading struct{ At, UnixMilli int64 }

// CommandResult holds the error code of a command and the store index of its event. Each is 0 if absent.
type CommandResult struct{ Code, EventIndex uint64 }

// Role records a change of a member's Raft role to "follower", "candidate" or "leader". Each process also reports its
// initial role.
type Role struct {
	Member string `json:"member"`
	Life   int    `json:"life"`
	At     int64  `json:"at"`
	State  string `json:"state"`
	Term   uint64 `json:"term"`
}

// Vote records a member's vote, possibly for itself, once the vote is durable. ReadBack marks a vote that was loaded
// from disk.
type Vote struct {
	Member    string `json:"member"`
	Life      int    `json:"life"`
	At        int64  `json:"at"`
	Term      uint64 `json:"term"`
	Candidate string `json:"candidate"`
	ReadBack  bool   `json:"read_back,omitempty"`
}

// MemberInfo is a member in the Raft configuration or the member table.
type MemberInfo struct {
	ID   string `json:"id"`
	Addr string `json:"addr"` // peer address, such as "10.0.0.1:2380"
	// Votes reports whether the member is a voter. In the member table, it means that the member has started and should
	// become a voter.
	Votes bool `json:"votes,omitempty"`
	// Learner is set in the member table if the member has started, but may not vote until it is promoted.
	Learner bool `json:"learner,omitempty"`
}

// The stages of a Configuration.
const (
	Stored  = "stored"  // the member is about to store the configuration and start using it
	Applied = "applied" // the configuration is committed and the member has applied it
	Used    = "used"    // the configuration is in use; Index and Term are unknown
)

// Configuration is a Raft configuration as reported by a member.
type Configuration struct {
	Member  string       `json:"member,omitempty"`
	Life    int          `json:"life,omitempty"`
	At      int64        `json:"at,omitempty"`
	Stage   string       `json:"stage"`
	Index   uint64       `json:"index,omitempty"`
	Term    uint64       `json:"term,omitempty"`
	Servers []MemberInfo `json:"servers"`
}

// Table is the member table as reported after a change or a snapshot restore.
type Table struct {
	Member   string       `json:"member,omitempty"`
	Life     int          `json:"life,omitempty"`
	At       int64        `json:"at,omitempty"`
	LogIndex uint64       `json:"log_index"`
	Servers  []MemberInfo `json:"servers"`
}

// Access holds a member's users and roles as reported after a change or a snapshot restore.
type Access struct {
	Member   string        `json:"member,omitempty"`
	Life     int           `json:"life,omitempty"`
	At       int64         `json:"at,omitempty"`
	LogIndex uint64        `json:"log_index"`
	Is       access.Access `json:"is"`
}

// Joined records that a new member with an empty disk joined the running cluster. Later reports and responses from that
// machine belong to the new member.
type Joined struct {
	Member string `json:"member"`
	At     int64  `json:"at"`
}

// Swaps reports whether the entry restored a snapshot or a table.
func (k *Commit) Swaps() bool {
	return slices.ContainsFunc(k.Events, func(e Event) bool { return e.Action == ActionRestore })
}

// SwapsTime reports whether the entry restored the whole store, including the cluster time.
func (k *Commit) SwapsTime() bool {
	return slices.ContainsFunc(k.Events, func(e Event) bool { return e.Action == ActionRestore && e.Table == "" })
}

// Summary describes the revision and the permissions of the visitor role for reports.
func (a *Access) Summary() string {
	if !a.Is.Enabled {
		return fmt.Sprintf("revision %d, authentication is disabled", a.Is.Revision)
	}
	for _, r := range a.Is.Roles {
		if r.Name == Visitor {
			return fmt.Sprintf("revision %d, %s may read %q and write %q", a.Is.Revision, Visitor, r.Read, r.Write)
		}
	}
	return fmt.Sprintf("revision %d, %s does not exist", a.Is.Revision, Visitor)
}
