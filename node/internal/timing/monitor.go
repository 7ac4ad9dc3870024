package timing

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/logs"
	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
	"holdfast/transport/link"
	"holdfast/wal/durable"
)

// Timeouts in multiples of the latency, which is the duration of the slowest kind of step: a disk write, a round trip,
// or a wait for the CPU.
const (
	// electionLatencies covers an election: two writes on the candidate, two on a voter, and a round trip.
	electionLatencies = 5
	// followerLatencies covers the longest silence of a working candidate or leader: the candidate's two writes between
	// its pre-vote and its vote request, and a round trip.
	followerLatencies = 3
	// transferLatencies covers either phase of a leadership transfer: the requests that bring the successor up
	// to date, and its writes.
	transferLatencies = 10
)

const (
	// stallDelay is how long a write can be overdue before the member reports that it is not ready.
	stallDelay = 500 * time.Millisecond
	// sampleIdleFactor is how long a slow disk must be idle before it is sampled, in multiples of its last write's
	// duration.
	sampleIdleFactor = 4
	// sampleFile is the file in Config.Dir that sampleDisk writes to. It is never read.
	sampleFile = "probe"
)

// DefaultElectionTimeout is the default for Config.ElectionTimeout.
const DefaultElectionTimeout = 500 * time.Millisecond

// Config configures a [Monitor].
type Config struct {
	// ElectionTimeout is the minimum election timeout.
	ElectionTimeout time.Duration
	// Dir is a directory on the disk that holds the log.
	Dir string
	// Links measures the links to the peers that the timeouts must allow for. It must not block.
	Links func() Links
	Log   *logs.Logger
}

// Links holds measurements of the working links to the peers for which a member waits.
type Links struct {
	// Election covers the voters whose votes the member would need.
	Election []link.Measurement
	// Replication covers the member's leader, or its followers.
	Replication []link.Measurement
}

// networkDominates reports whether the latency of a link is due to the network, rather than to the peer's disk or CPU.
// The margin is wide, because the figure that a slow peer reports lags behind.
func networkDominates(l link.Measurement) bool { return max(l.Latency, l.RoundTrip) > 3*l.PeerLatency }

// Raft is the member's current raft instance.
type Raft interface {
	// Voters returns the voters of the latest configuration, or nil while raft is starting.
	Voters() []members.Peer
	// UpdateTimeouts passes the monitor's current timeouts to raft, unless raft is still starting.
	UpdateTimeouts()
}

// Monitor adapts this member's timeouts to its disk, its CPU and its peers.
//
// Config.ElectionTimeout is a minimum, which suits fast machines. On slow ones an election would never finish within
// it, so the timeouts grow with the measured latency, and shrink with it. Growing them after every failed election
// would be simpler. But then a partition would delay the election that follows it, and nothing would show when it is
// safe to shrink them again.
type Monitor struct {
	cfg  Config
	raft Raft

	disk diskMonitor
	cpu  latency.Estimator // how late the goroutine of Run wakes up

	// Update caches three latencies. local covers the disk and the CPU, and overall also covers the peers. heartbeats is
	// like overall, but omits the disk and the CPU of a leader that an election could do without.
	local, overall, heartbeats atomic.Int64
	// updateMu keeps an update for raft's previous role from overwriting a later update.
	updateMu sync.Mutex
}

// NewMonitor returns a monitor that has no measurements yet. Its methods are safe for concurrent use.
func NewMonitor(cfg Config, raft Raft) *Monitor { return &Monitor{cfg: cfg, raft: raft} }

// MeasureWrite runs a disk write that replication or an election waits for, and records its duration.
func (m *Monitor) MeasureWrite(write func() error) error { return m.disk.measure(write) }

// Writing reports whether a disk write is in progress.
func (m *Monitor) Writing() bool { return m.disk.oldestWriteAge() > 0 }

// SlowWrite reports whether the current or the last disk write has taken more than two election timeouts, and at least
// a second. It also returns that duration, up to [latency.Max].
func (m *Monitor) SlowWrite() (took time.Duration, isSlow bool) {
	limit := 2 * max(m.cfg.ElectionTimeout, DefaultElectionTimeout)
	took = m.disk.oldestWriteAge()
	// The last write must not count forever, because an idle disk is measured again only if it is consistently slow.
	last := m.disk.writes.Last()
	isRecent := time.Since(last.End) < latency.Max
	isConsistentlySlow := m.LocalLatency() >= min(limit, latency.Max)
	if took > 0 || isRecent || isConsistentlySlow {
		took = max(took, last.Took)
	}
	return min(took, latency.Max), took > limit
}

// CandidateDelay returns a delay that is long enough for one candidate to complete an election.
func (m *Monitor) CandidateDelay() time.Duration {
	return max(m.cfg.ElectionTimeout/4, followerLatencies*m.Latency())
}

// LocalLatency returns the latency of this member's disk and CPU.
func (m *Monitor) LocalLatency() time.Duration { return time.Duration(m.local.Load()) }

// TypicalLocalLatency is like LocalLatency, but ignores occasional slow operations, and has no upper limit.
func (m *Monitor) TypicalLocalLatency() time.Duration {
	now := time.Now()
	return max(m.disk.writes.Typical(now), m.cpu.Typical(now))
}

// Latency returns the highest latency of this member and of Config.Links.
func (m *Monitor) Latency() time.Duration { return time.Duration(m.overall.Load()) }

// ElectionTimeout returns the current election timeout. It also bounds most calls to other members.
func (m *Monitor) ElectionTimeout() time.Duration {
	return max(m.cfg.ElectionTimeout, electionLatencies*m.Latency())
}

// TransferTimeout returns how long a leader waits for its successor to accept a transfer, and then to campaign.
func (m *Monitor) TransferTimeout() time.Duration {
	return max(m.cfg.ElectionTimeout, transferLatencies*m.Latency())
}

// raisesTimeout reports whether a latency raises the election timeout.
func (m *Monitor) raisesTimeout(d time.Duration) bool {
	return electionLatencies*d > m.cfg.ElectionTimeout
}

// IsSlow reports whether a latency needs an operator's attention. A very short election timeout is raised much sooner.
func (m *Monitor) IsSlow(d time.Duration) bool {
	return m.raisesTimeout(d) && electionLatencies*d > DefaultElectionTimeout
}

// overdue returns by how much the oldest write in progress has exceeded the time that this disk needs. It is negative
// if no write is overdue. Two election timeouts are always allowed, so that one slow sync does not cost the leadership.
func (m *Monitor) overdue() time.Duration {
	return m.disk.oldestWriteAge() - max(2*m.cfg.ElectionTimeout, followerLatencies*m.LocalLatency())
}

// ErrStalled is the reason why a member with a hung disk neither sends nor accepts heartbeats.
var ErrStalled = errors.New("the member's disk is not responding")

// CheckAppend returns an error if a write is overdue, which makes a leader stop sending heartbeats.
//
// Heartbeats do not need the disk. A leader would otherwise keep suppressing elections, and block all writes
// (hashicorp/raft#503).
func (m *Monitor) CheckAppend() error {
	if m.overdue() > 0 {
		return ErrStalled
	}
	return nil
}

// Stalled reports whether the disk has stopped responding. raft's main goroutine may then be blocked, so the role and
// the leader that raft reports can be out of date. The member continues when the write returns.
func (m *Monitor) Stalled() bool { return m.overdue() > stallDelay }

// Run measures the CPU, updates the timeouts and logs problems until ctx is done.
func (m *Monitor) Run(ctx context.Context) {
	interval := m.cfg.ElectionTimeout / 2
	for {
		due := time.Now().Add(interval)
		if !wait.Sleep(ctx, interval) {
			return
		}
		m.cpu.Observe(due, time.Now())
		m.raft.UpdateTimeouts()
		m.logProblems()
	}
}

// Update recomputes the cached latencies.
func (m *Monitor) Update() {
	m.updateMu.Lock()
	defer m.updateMu.Unlock()
	now := time.Now()
	local := max(m.disk.writes.Estimate(now), m.cpu.Estimate(now))
	links := m.cfg.Links()
	heartbeats := local
	for _, l := range links.Election {
		heartbeats = max(heartbeats, l.Latency)
	}
	overall := heartbeats
	for _, l := range links.Replication {
		overall = max(overall, l.Latency)
		if networkDominates(l) {
			heartbeats = max(heartbeats, l.Latency)
		}
	}
	m.heartbeats.Store(int64(heartbeats))
	m.local.Store(int64(local))
	m.overall.Store(int64(overall))
}

// FollowerTimeout returns how long a follower waits for its leader. A leader that is too short of CPU time to send
// heartbeats is also too slow to hand over, so the followers replace it if they are faster.
func (m *Monitor) FollowerTimeout() time.Duration {
	return max(m.cfg.ElectionTimeout, followerLatencies*time.Duration(m.heartbeats.Load()))
}

// sampleDisk measures a small write. A failure is not fatal, because the file holds no data.
func (m *Monitor) sampleDisk() {
	path := filepath.Join(m.cfg.Dir, sampleFile)
	err := m.disk.measure(func() error { return durable.WriteFile(path, []byte("\n")) })
	if err != nil {
		m.cfg.Log.WarnRecurring("cannot measure the disk latency", err)
	}
	m.Update()
}

// SampleDiskAtStart measures the disk before the first election. An estimate needs two slow writes.
func (m *Monitor) SampleDiskAtStart() {
	m.sampleDisk()
	if m.raisesTimeout(m.disk.writes.Last().Took) {
		m.sampleDisk()
	}
}

// SampleDiskWhileSlow measures a slow disk whenever it is idle, until ctx is done. An idle member would otherwise
// not notice that its disk has recovered.
func (m *Monitor) SampleDiskWhileSlow(ctx context.Context) {
	for wait.Tick(ctx, m.cfg.ElectionTimeout) {
		last := m.disk.writes.Last()
		minIdle := sampleIdleFactor * min(last.Took, latency.Max)
		idle := m.disk.oldestWriteAge() == 0 && time.Since(last.End) >= minIdle
		if idle && m.raisesTimeout(m.disk.writes.Estimate(time.Now())) {
			m.sampleDisk()
		}
	}
}
