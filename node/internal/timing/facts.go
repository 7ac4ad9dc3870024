package timing

import (
	"time"

	"holdfast/transport/link"
)

// Role is a member's part in its cluster.
type Role int

// The roles.
const (
	Starting Role = iota // raft is not running yet
	Learner              // not a voter in the latest configuration
	Follower             // a voter that does not lead, including a candidate
	Leader
)

// Facts holds what a member has measured at one moment.
type Facts struct {
	Cluster
	// SinceChange is the time since Role or Leader last changed.
	SinceChange time.Duration
	// Disk describes the writes that raft waits for, and CPU how late the process wakes up.
	Disk, CPU Latency
	// PendingWrite is how long the oldest write in progress has taken so far, or 0.
	PendingWrite time.Duration
	// Dir is the directory that warnings about the disk mention.
	Dir string
}

// Latency summarizes recent operations of one kind; see [holdfast/transport/latency.Estimator].
type Latency struct {
	// Estimate is the duration that timeouts allow for, Typical the one that a third of the operations reach, and Last
	// that of the latest operation.
	Estimate, Typical, Last time.Duration
}

// Cluster holds the facts that come from raft and the network.
type Cluster struct {
	Role Role
	// Leader is the member ID of the leader, or 0 if there is none.
	Leader uint64
	// LeaderSilence is the time since a follower or a learner last heard from its leader.
	LeaderSilence time.Duration
	// CommitWait is how long a leader's entries have been waiting for the commit index to advance, or 0.
	CommitWait time.Duration
	// Serving reports whether the member has caught up since it started, and Installing whether it is installing a snapshot.
	Serving, Installing bool
	// Peers lists the other members, including a leader that the configuration does not list yet.
	Peers []Peer
}

// Peer holds the facts about another member.
type Peer struct {
	ID    uint64
	Addr  string
	Voter bool
	// Link measures the working link to the member. It is nil if there is none.
	Link *link.Measurement

	// Silence is the time since the member last responded to this leader, and Lag the time since it last had all committed
	// entries. Like Ahead, they are meaningful only on a leader.
	Silence, Lag time.Duration
	// Ahead is how long the member has kept up since it synced an entry that this leader has not synced yet.
	Ahead time.Duration
}

// voters returns the number of voters, including this member if it votes.
func (c *Cluster) voters() int {
	count := c.countOtherVoters(anyPeer)
	if c.Role == Follower || c.Role == Leader {
		count++
	}
	return count
}

// othersFormMajority reports whether the other voters that meet a condition are a majority without this member.
func (c *Cluster) othersFormMajority(meets func(Peer) bool) bool {
	return c.countOtherVoters(meets) > c.voters()/2
}

func (c *Cluster) countOtherVoters(meets func(Peer) bool) (count int) {
	for _, p := range c.Peers {
		if p.Voter && meets(p) {
			count++
		}
	}
	return count
}

func anyPeer(Peer) bool { return true }
