package replica

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// SlowThreshold is the duration from which a request, an fsync or a round trip to a follower is logged, as in etcd.
const SlowThreshold = 100 * time.Millisecond

func (r *Replica) observeSync(took time.Duration) {
	r.counters.syncTime.observeDuration(took)
	if took >= SlowThreshold {
		r.cfg.Log.Trouble("slow fsync", fmt.Sprintf("writing the log took %v; the disk may be overloaded", took.Round(time.Millisecond)))
	}
}

func (r *Replica) observeAppend(peer raft.ServerID, addr raft.ServerAddress, took time.Duration) {
	if took < SlowThreshold {
		return
	}
	m := MemberHealth{ID: memberID(peer), Addr: string(addr)}
	table, _, _ := r.Cluster()
	for i := range table {
		if table[i].ID == m.ID {
			m.Name = table[i].Name
		}
	}
	r.cfg.Log.Trouble("slow replication to "+m.label(), fmt.Sprintf("a round trip took %v; check that member's disk, CPU and network", took.Round(time.Millisecond)))
}

// FollowerMetrics describes the replication from a leader to one other member.
type FollowerMetrics struct {
	ID   uint64
	Name string // empty until the member has started
	// Appends counts the AppendEntries requests that it has responded to, without heartbeats. AppendSeconds is their total
	// round-trip time.
	Appends       uint64
	AppendSeconds float64
	// LagEntries is the number of the leader's entries that it has not acknowledged.
	LagEntries uint64
}

func (r *Replica) followerMetrics(lastIndex uint64) (list []FollowerMetrics) {
	stats := r.transport.PeerStats()
	for _, m := range r.members() {
		if m.ID == r.cfg.ID {
			continue
		}
		id := serverID(m.ID)
		f := FollowerMetrics{ID: m.ID, Name: m.Name, LagEntries: lastIndex - min(lastIndex, r.transport.Progress(id).Match)}
		for _, s := range stats {
			if s.ID == id {
				f.Appends, f.AppendSeconds = s.Success, s.Latency.Average*float64(s.Success)
			}
		}
		list = append(list, f)
	}
	return list
}
