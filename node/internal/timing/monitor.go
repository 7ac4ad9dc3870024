package timing

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/logs"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
	"holdfast/wal/durable"
)

const (
	// sampleIdleFactor is how long a slow disk must be idle before it is sampled, in multiples of its last write's
	// duration.
	sampleIdleFactor = 4
	// sampleFile is the file in Config.Dir that sampleDisk writes to. It is never read.
	sampleFile = "probe"
)

// Config configures a [Monitor].
type Config struct {
	// ElectionTimeout is the minimum election timeout.
	ElectionTimeout time.Duration
	// Dir is a directory on the disk that holds the log.
	Dir string
	// Cluster returns the current facts. It must not block, and is also called on raft's goroutine.
	Cluster func() Cluster
	Log     *logs.Logger
}

// Monitor collects a member's [Facts], and publishes their [Assessment]. Its methods are safe for concurrent use.
type Monitor struct {
	cfg     Config
	disk    diskMonitor
	cpu     latency.Estimator // how late the goroutine of Run wakes up
	current atomic.Pointer[Assessment]

	// mu also keeps an update for raft's previous role from overwriting a later update.
	mu        sync.Mutex
	role      Role
	leader    uint64
	changedAt time.Time // when role or leader last changed
}

// NewMonitor returns a monitor that has no measurements yet.
func NewMonitor(cfg Config) *Monitor {
	m := &Monitor{cfg: cfg, changedAt: time.Now()}
	m.current.Store(new(Assess(cfg.ElectionTimeout, Facts{})))
	return m
}

// Current returns the result of the last Update.
func (m *Monitor) Current() *Assessment { return m.current.Load() }

// Update assesses the current facts, and publishes the result. Call it whenever the role or the leader changes.
func (m *Monitor) Update() *Assessment {
	m.mu.Lock()
	defer m.mu.Unlock()
	cluster := m.cfg.Cluster()
	now := time.Now()
	if cluster.Role != m.role || cluster.Leader != m.leader {
		m.role = cluster.Role
		m.leader = cluster.Leader
		m.changedAt = now
	}
	a := Assess(m.cfg.ElectionTimeout, Facts{
		Cluster:      cluster,
		SinceChange:  now.Sub(m.changedAt),
		Disk:         summarize(&m.disk.writes, now),
		CPU:          summarize(&m.cpu, now),
		PendingWrite: m.disk.oldestWriteAge(),
		Dir:          m.cfg.Dir,
	})
	m.current.Store(&a)
	return &a
}

func summarize(e *latency.Estimator, now time.Time) Latency {
	return Latency{Estimate: e.Estimate(now), Typical: e.Typical(now), Last: e.Last().Took}
}

// Run measures the CPU and logs problems until ctx is done. About twice per election timeout it calls tick, which must call
// Update and must not block.
func (m *Monitor) Run(ctx context.Context, tick func()) {
	for {
		// Followers campaign at a tick, so equal intervals would cause split votes.
		interval := m.cfg.ElectionTimeout/4 + rand.N(m.cfg.ElectionTimeout/2)
		due := time.Now().Add(interval)
		if !wait.Sleep(ctx, interval) {
			return
		}
		m.cpu.Observe(due, time.Now())
		tick()
		for _, p := range m.Current().Problems {
			if p.Detail != "" {
				m.cfg.Log.WarnRecurring(p.Summary, p.Detail)
			} else if p.Over {
				m.cfg.Log.Recovered(p.Summary, p.Recovery)
			}
		}
	}
}

// ElectionTimeout returns the current value of Timeouts.Election.
func (m *Monitor) ElectionTimeout() time.Duration { return m.Current().Timeouts.Election }

// TypicalLocalLatency is like Assessment.LocalLatency, but ignores occasional slow operations, and has no upper limit.
func (m *Monitor) TypicalLocalLatency() time.Duration {
	now := time.Now()
	return max(m.disk.writes.Typical(now), m.cpu.Typical(now))
}

// MeasureWrite runs a disk write that replication or an election waits for, and records its duration.
func (m *Monitor) MeasureWrite(write func() error) error {
	return m.disk.measure(m.Current().Timeouts.Write, write)
}

// Writing reports whether a disk write is in progress.
func (m *Monitor) Writing() bool { return m.disk.oldestWriteAge() > 0 }

// Overdue reports whether a disk write has exceeded Timeouts.Write at this moment.
func (m *Monitor) Overdue() bool { return m.disk.oldestWriteAge() > m.Current().Timeouts.Write }

// OverdueTime returns the total time by which disk writes have exceeded Timeouts.Write. It never decreases.
func (m *Monitor) OverdueTime() time.Duration { return m.disk.overdueTime() }

// Withdrawn is like Assessment.Withdrawn, but ends as soon as the write returns.
func (m *Monitor) Withdrawn() bool {
	a := m.Current()
	return a.Withdrawn && m.disk.oldestWriteAge() > a.Timeouts.Request
}

// sampleDisk measures a small write. A failure is not fatal, because the file holds no data.
func (m *Monitor) sampleDisk() {
	path := filepath.Join(m.cfg.Dir, sampleFile)
	err := m.MeasureWrite(func() error { return durable.WriteFile(path, []byte("\n")) })
	if err != nil {
		m.cfg.Log.WarnRecurring("cannot measure the disk latency", err)
	}
	m.Update()
}

// SampleDiskAtStart measures the disk before the first election. An estimate needs two slow writes.
func (m *Monitor) SampleDiskAtStart() {
	m.sampleDisk()
	if m.Current().IsSlow(m.disk.writes.Last().Took) {
		m.sampleDisk()
	}
}

// SampleDiskWhileSlow measures a slow disk whenever it is idle, until ctx is done. An idle member would otherwise
// not notice that its disk has recovered.
func (m *Monitor) SampleDiskWhileSlow(ctx context.Context) {
	for wait.Tick(ctx, m.cfg.ElectionTimeout/2) {
		last := m.disk.writes.Last()
		minIdle := sampleIdleFactor * min(last.Took, latency.Max)
		idle := !m.Writing() && time.Since(last.End) >= minIdle
		if idle && m.Current().IsSlow(m.disk.writes.Estimate(time.Now())) {
			m.sampleDisk()
		}
	}
}
