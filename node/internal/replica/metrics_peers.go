package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/metric"
	"holdfast/transport/link"

	"github.com/hashicorp/raft"
)

// PeerMetrics describes the communication with one other member.
type PeerMetrics struct {
	ID   uint64
	Link link.MemberStats
	// RoundTrip holds the round-trip times of the link's pings, in nanoseconds.
	RoundTrip metric.Histogram
	// ClockOffset is how far the member's wall clock was ahead of this member's at the last ping.
	ClockOffset time.Duration
	// FailedAppends counts the AppendEntries requests to the member that have failed, including heartbeats.
	FailedAppends                    uint64
	SnapshotsSent, SnapshotsReceived TransferMetrics
}

// TransferMetrics describes the snapshot transfers to or from one member.
type TransferMetrics struct {
	Running, Succeeded, Failed uint64
	// Time holds the durations of the successful transfers in nanoseconds, including the installation.
	Time metric.Histogram
}

// peerTable holds the counters for each other member.
type peerTable struct {
	mu   sync.Mutex
	byID map[raft.ServerID]*peerCounters
}

type peerCounters struct {
	roundTrips     *metric.Recorder
	failedAppends  atomic.Uint64
	sent, received transferCounters
}

// of returns the counters of a peer, and creates them on first use.
func (t *peerTable) of(peer raft.ServerID) *peerCounters {
	t.mu.Lock()
	defer t.mu.Unlock()
	if counters := t.byID[peer]; counters != nil {
		return counters
	}

	// Entries are never deleted one by one. A full map mostly holds removed members, so start again with an empty one.
	if t.byID == nil || len(t.byID) >= kernel.MaxMembers {
		t.byID = map[raft.ServerID]*peerCounters{}
	}
	t.byID[peer] = &peerCounters{
		roundTrips: metric.NewRecorder(metric.TimeBounds),
		sent:       transferCounters{times: metric.NewRecorder(metric.TransferBounds)},
		received:   transferCounters{times: metric.NewRecorder(metric.TransferBounds)},
	}
	return t.byID[peer]
}

func (t *peerTable) beginSending(to raft.ServerID) (ended func(error)) { return t.of(to).sent.begin() }

func (t *peerTable) beginReceiving(from raft.ServerID) (ended func(error)) {
	return t.of(from).received.begin()
}

// transferCounters is the live form of TransferMetrics.
type transferCounters struct {
	running           atomic.Int64
	succeeded, failed atomic.Uint64
	times             *metric.Recorder
}

// begin counts the start of a transfer, and returns a function that counts its end.
func (c *transferCounters) begin() (ended func(error)) {
	began := time.Now()
	c.running.Add(1)
	return func(err error) {
		defer c.running.Add(-1)
		if err != nil {
			c.failed.Add(1)
			return
		}
		c.times.ObserveDuration(time.Since(began))
		c.succeeded.Add(1)
	}
}

func (c *transferCounters) read() TransferMetrics {
	return TransferMetrics{
		Running:   uint64(c.running.Load()),
		Succeeded: c.succeeded.Load(),
		Failed:    c.failed.Load(),
		Time:      c.times.Read(),
	}
}

// observePing records a round trip on a link. A peer can claim any ID, so only those in the configuration count.
func (r *Replica) observePing(memberID string, s link.Sample) {
	peer := raft.ServerID(memberID)
	servers := r.raft.servers()
	if i := indexOfServer(servers, peer); i >= 0 {
		r.counters.peers.of(peer).roundTrips.ObserveDuration(s.RoundTrip)
		r.observeClock(servers[i], s)
	}
}

// peerMetrics returns the metrics of every other member in the table.
func (r *Replica) peerMetrics(table []kernel.Member) (list []PeerMetrics) {
	for _, member := range table {
		if member.ID == r.cfg.ID {
			continue
		}
		id := members.ServerID(member.ID)
		counters := r.counters.peers.of(id)
		list = append(list, PeerMetrics{
			ID:                member.ID,
			Link:              r.cfg.links.MemberStats(string(id)),
			RoundTrip:         counters.roundTrips.Read(),
			ClockOffset:       r.clocks.of(member.ID).offset,
			FailedAppends:     counters.failedAppends.Load(),
			SnapshotsSent:     counters.sent.read(),
			SnapshotsReceived: counters.received.read(),
		})
	}
	return list
}
