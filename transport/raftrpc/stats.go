package raftrpc

import (
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Class groups RPCs by their demands on the network. Heartbeats and other AppendEntries use
// separate lanes, so that a large request does not delay a heartbeat.
type Class int

// The classes of RPCs.
const (
	ClassHeartbeat Class = iota // AppendEntries that only assert leadership
	ClassAppend                 // any other AppendEntries
	ClassVote                   // RequestVote, RequestPreVote, TimeoutNow
	ClassInstall                // InstallSnapshot
	classes        = iota
)

// String returns the name of the class.
func (c Class) String() string {
	switch c {
	case ClassHeartbeat:
		return "heartbeat"
	case ClassAppend:
		return "append"
	case ClassVote:
		return "vote"
	case ClassInstall:
		return "install"
	}
	return "unknown class"
}

// Traffic counts the requests and bytes of one class. It includes frame headers and snapshot bodies, but not responses.
type Traffic struct {
	SentRequests     uint64
	SentBytes        uint64
	ReceivedRequests uint64
	ReceivedBytes    uint64
}

// Rate is the throughput over the last 200 requests, as in etcd's statistics. It is zero if the last request is more
// than a second old.
type Rate struct {
	RequestsPerSecond float64
	BytesPerSecond    float64
}

// Stats holds the transport's counters.
type Stats struct {
	Traffic    [classes]Traffic // indexed by Class
	SendAppend Rate             // outbound ClassAppend requests
	RecvAppend Rate             // inbound ClassAppend requests
	Faults
}

// Faults counts inbound requests that were rejected or stale.
type Faults struct {
	RejectedMalformed   uint64 // requests that could not be decoded
	RejectedNotAdmitted uint64 // requests that Config.Admit rejected
	StaleInstalls       uint64 // installs of snapshots whose entries this server already had
}

type counters struct {
	mu sync.Mutex
	Faults
	traffic    [classes]Traffic
	sendAppend rateWindow
	recvAppend rateWindow
}

func (c *counters) add(n *uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*n++
}

func (c *counters) sent(class Class, bytes int, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic[class].SentRequests++
	c.traffic[class].SentBytes += uint64(bytes)
	if class == ClassAppend {
		c.sendAppend.add(now, bytes)
	}
}

func (c *counters) sentMore(class Class, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic[class].SentBytes += uint64(bytes)
}

func (c *counters) received(class Class, bytes int) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic[class].ReceivedRequests++
	c.traffic[class].ReceivedBytes += uint64(bytes)
	if class == ClassAppend {
		c.recvAppend.add(now, bytes)
	}
}

func (c *counters) receivedMore(class Class, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic[class].ReceivedBytes += uint64(bytes)
}

func (c *counters) read(now time.Time) Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Stats{
		Traffic:    c.traffic,
		SendAppend: c.sendAppend.rate(now),
		RecvAppend: c.recvAppend.rate(now),
		Faults:     c.Faults,
	}
}

// rateWindow is a ring buffer of the last 200 requests, as in etcd.
type rateWindow struct {
	at    [200]time.Time
	size  [200]int
	next  int // index of the next slot to write
	count int
	bytes int
}

// add records a request, replacing the oldest one if the window is full.
func (w *rateWindow) add(now time.Time, bytes int) {
	if w.count == len(w.at) {
		w.bytes -= w.size[w.next]
	} else {
		w.count++
	}
	w.at[w.next] = now
	w.size[w.next] = bytes
	w.bytes += bytes
	w.next = (w.next + 1) % len(w.at)
}

// rate computes the rate as etcd does: the requests in the window, divided by the time between the
// first and the last. A single request has no rate; etcd would divide by zero.
func (w *rateWindow) rate(now time.Time) Rate {
	if w.count == 0 {
		return Rate{}
	}
	capacity := len(w.at)
	newest := w.at[(w.next+capacity-1)%capacity]
	oldest := w.at[(w.next+capacity-w.count)%capacity]
	if now.Sub(newest) > time.Second {
		// Traffic has paused. Empty the window, so that the pause does not lower the next rate.
		*w = rateWindow{}
		return Rate{}
	}
	span := newest.Sub(oldest).Seconds()
	if span <= 0 {
		return Rate{}
	}
	return Rate{RequestsPerSecond: float64(w.count) / span, BytesPerSecond: float64(w.bytes) / span}
}

// PeerStats describes the ClassAppend requests sent to one follower.
type PeerStats struct {
	ID      raft.ServerID
	Success uint64 // requests that received a response from raft
	Fail    uint64 // requests that failed or received an error
	Latency Latency
}

// Latency describes round-trip times in seconds. All fields are zero until the first response.
type Latency struct {
	Current           float64
	Average           float64
	Minimum           float64
	Maximum           float64
	StandardDeviation float64 // population standard deviation
}

// peerTable holds the PeerStats of each follower, sorted by ID.
type peerTable struct {
	mu    sync.Mutex
	peers []peerState
}

type peerState struct {
	PeerStats
	squares float64 // sum of squared deviations from the mean (Welford's algorithm)
}

// record counts a request to a peer, adding the peer to the table if it is new.
func (p *peerTable) record(id raft.ServerID, took time.Duration, succeeded bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	i, found := slices.BinarySearchFunc(p.peers, id, func(s peerState, id raft.ServerID) int {
		return strings.Compare(string(s.ID), string(id))
	})
	if !found {
		if len(p.peers) >= maxTrackedPeers {
			return // the table is full, so this peer gets no statistics
		}
		p.peers = slices.Insert(p.peers, i, peerState{PeerStats: PeerStats{ID: id}})
	}
	if succeeded {
		p.peers[i].recordSuccess(took.Seconds())
	} else {
		p.peers[i].Fail++
	}
}

// recordSuccess counts a successful request, and adds its round-trip time to the latency statistics.
func (s *peerState) recordSuccess(seconds float64) {
	s.Success++
	latency := &s.Latency
	latency.Current = seconds
	latency.Maximum = max(latency.Maximum, seconds)
	if s.Success == 1 || seconds < latency.Minimum {
		latency.Minimum = seconds
	}

	// Welford's algorithm updates the mean and the deviation without keeping the samples.
	delta := seconds - latency.Average
	latency.Average += delta / float64(s.Success)
	s.squares += delta * (seconds - latency.Average)
	latency.StandardDeviation = math.Sqrt(s.squares / float64(s.Success))
}

func (p *peerTable) read() []PeerStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	stats := make([]PeerStats, len(p.peers))
	for i := range p.peers {
		stats[i] = p.peers[i].PeerStats
	}
	return stats
}
