package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/node/internal/wait"
	"holdfast/node/members"
	"holdfast/transport/latency"
	"holdfast/transport/raftrpc"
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
)

const (
	// stallDelay is how long a write can be overdue before the member reports that it is not ready.
	stallDelay = time.Second
	// probeIdleFactor is how long a slow disk must be idle before it is probed, in multiples of its last write's
	// duration.
	probeIdleFactor = 4
	// probeFile is the file in Config.Dir that probes write to. It is never read.
	probeFile = "probe"
)

// timing adapts this member's timeouts to its disk, its CPU and its peers.
//
// Config.ElectionTimeout is a minimum, which suits fast machines. On slow ones an election would never finish within
// it, so the timeouts grow with the measured latency, and shrink with it. Growing them after every failed election
// would be simpler. But then a partition would delay the election that follows it, and nothing would show when it is
// safe to shrink them again.
type timing struct {
	cfg  *Config
	raft *raftHandle

	disk diskMonitor
	cpu  latency.Estimator // how late the goroutine of run wakes up

	// transport is nil until the stores are open.
	transport atomic.Pointer[raftrpc.Transport]
	// local is the latency of the disk and the CPU, and overall also includes the peers. Both are cached by update.
	local, overall atomic.Int64
}

// localLatency returns the latency of this member's disk and CPU.
func (t *timing) localLatency() time.Duration { return time.Duration(t.local.Load()) }

// latency returns the highest latency of this member and its peers.
func (t *timing) latency() time.Duration { return time.Duration(t.overall.Load()) }

// electionTimeout returns the current election timeout. It also bounds most calls to other members.
func (t *timing) electionTimeout() time.Duration {
	return max(t.cfg.ElectionTimeout, electionLatencies*t.latency())
}

// requestTimeout is like [Config.RequestTimeout], but uses the current election timeout.
func (t *timing) requestTimeout() time.Duration { return baseRequestTimeout + 2*t.electionTimeout() }

// raisesTimeout reports whether a latency raises the election timeout.
func (t *timing) raisesTimeout(d time.Duration) bool {
	return electionLatencies*d > t.cfg.ElectionTimeout
}

// isSlow reports whether a latency needs an operator's attention. A very short election timeout is raised much sooner.
func (t *timing) isSlow(d time.Duration) bool {
	return t.raisesTimeout(d) && electionLatencies*d > DefaultElectionTimeout
}

// overdue returns by how much the oldest write in progress has exceeded the time that this disk needs. It is negative
// if no write is overdue.
func (t *timing) overdue() time.Duration {
	return t.disk.waiting() - max(t.cfg.ElectionTimeout, followerLatencies*t.localLatency())
}

// errStalled is the reason why a leader with a hung disk stops sending heartbeats.
var errStalled = errors.New("the leader's disk is not responding; a new leader must be elected")

// checkAppend returns an error if a write is overdue, which makes a leader stop sending heartbeats.
//
// A leader stores entries on raft's main goroutine but sends heartbeats from other goroutines. With a hung disk it
// would otherwise keep suppressing elections, and block all writes (hashicorp/raft#503).
func (t *timing) checkAppend() error {
	if t.overdue() > 0 {
		return errStalled
	}
	return nil
}

// Stalled reports whether the disk has stopped responding. raft's main goroutine is then blocked, so the role and the
// leader that raft reports are out of date. The member continues when the write returns.
func (t *timing) Stalled() bool { return t.overdue() > stallDelay }

// run measures the CPU, updates the timeouts and logs problems until ctx is done.
func (t *timing) run(ctx context.Context) {
	interval := t.cfg.ElectionTimeout / 2
	for {
		due := time.Now().Add(interval)
		if !wait.Sleep(ctx, interval) {
			return
		}
		t.cpu.Observe(due, time.Now())
		if rf := t.raft.Load(); rf != nil {
			t.configure(rf)
		}
		t.logProblems()
	}
}

// update recomputes the cached latencies.
func (t *timing) update() {
	now := time.Now()
	local := max(t.disk.writes.Estimate(now), t.cpu.Estimate(now))
	overall := local
	if transport := t.transport.Load(); transport != nil {
		overall = max(overall, transport.SlowestLatency(), transport.SenderLatency())
	}
	t.local.Store(int64(local))
	t.overall.Store(int64(overall))
}

// configure passes the current timeouts to raft. Call it also whenever raft's role changes.
func (t *timing) configure(rf *raftInstance) {
	t.update()
	follower := t.followerTimeout()
	if err := rf.shortenFollowerTimer(follower); err != nil {
		t.cfg.Log.WarnRecurring("cannot lower the election timeout", err)
	}
	rf.reconfigure(func(c *raft.Config) {
		c.ElectionTimeout = max(t.electionTimeout(), follower)
		c.HeartbeatTimeout = follower
		c.LeaderLeaseTimeout = t.cfg.ElectionTimeout // unused, but ReloadConfig rejects a lease above HeartbeatTimeout
		if rf.State() == raft.Leader {
			c.HeartbeatTimeout = t.cfg.ElectionTimeout // raft derives the interval between heartbeats from it
			// The lease is longer than the followers' timeout, so that the leader survives the first writes on disks
			// that have just become slow.
			c.LeaderLeaseTimeout = max(2*t.cfg.ElectionTimeout, c.ElectionTimeout)
		}
	})
}

// followerTimeout returns how long a follower waits for its leader. It ignores the other followers, so that one slow
// member does not delay a failover.
func (t *timing) followerTimeout() time.Duration {
	expected := max(t.localLatency(), t.transport.Load().SenderLatency())
	return max(t.cfg.ElectionTimeout, followerLatencies*expected)
}

// probe measures a small write. A failure is not fatal, because the file holds no data.
func (t *timing) probe() {
	err := t.disk.measure(func() error { return durable.WriteFile(filepath.Join(t.cfg.Dir, probeFile), []byte("\n")) })
	if err != nil {
		t.cfg.Log.WarnRecurring("cannot measure the disk latency", err)
	}
	t.update()
}

// probeAtStart measures the disk before the first election. An estimate needs two slow writes.
func (t *timing) probeAtStart() {
	t.probe()
	if t.raisesTimeout(t.disk.writes.Last().Took) {
		t.probe()
	}
}

// probeWhileSlow measures a slow disk whenever it is idle, until ctx is done. An idle member would otherwise not notice
// that its disk has recovered.
func (t *timing) probeWhileSlow(ctx context.Context) {
	for wait.Sleep(ctx, t.cfg.ElectionTimeout) {
		last := t.disk.writes.Last()
		idle := t.disk.waiting() == 0 && time.Since(last.End) >= probeIdleFactor*min(last.Took, latency.Max)
		if idle && t.raisesTimeout(t.disk.writes.Estimate(time.Now())) {
			t.probe()
		}
	}
}

// A problem is a condition that slows down or stops this member.
type problem struct {
	summary  string // does not change while the problem lasts
	detail   string // empty unless the problem is present
	recovery string // the log message when the problem is over
	// over is set once the problem is clearly absent. A measurement near the threshold would otherwise flood the log.
	over bool
}

// problems returns all conditions that timing detects, whether or not they are present.
func (t *timing) problems() []problem {
	return []problem{t.diskStall(), t.slowDisk(), t.slowCPU(), t.slowNetwork()}
}

func (t *timing) diskStall() problem {
	p := problem{summary: "the disk is not responding", recovery: "the disk is responding again", over: !t.Stalled()}
	if !p.over {
		p.detail = fmt.Sprintf("a write to %s has been pending for %v; the member is not ready until it completes",
			t.cfg.Dir, t.disk.waiting().Round(100*time.Millisecond))
	}
	return p
}

func (t *timing) slowDisk() problem {
	now := time.Now()
	p := problem{
		summary:  "the disk is slow",
		recovery: "the disk is fast again",
		over:     !t.isSlow(t.disk.writes.Estimate(now)),
	}
	if took := t.disk.writes.Typical(now); t.isSlow(took) {
		p.detail = t.describe("a write to "+t.cfg.Dir+" takes", took, "use a faster disk")
	}
	return p
}

func (t *timing) slowCPU() problem {
	now := time.Now()
	p := problem{
		summary:  "the process is short of CPU time",
		recovery: "the process has enough CPU time again",
		over:     !t.isSlow(t.cpu.Estimate(now)),
	}
	if late := t.cpu.Typical(now); t.isSlow(late) {
		p.detail = t.describe("it is repeatedly paused for", late, "raise its CPU limit or reduce the machine's load")
	}
	return p
}

func (t *timing) slowNetwork() problem {
	p := problem{summary: "the network is slow", recovery: "the network is fast again", over: !t.isSlow(t.latency())}
	// A paused process also measures long round trips.
	if peer, took := t.slowestRoundTrip(); t.isSlow(took) && took > 2*t.cpu.Estimate(time.Now()) {
		p.detail = t.describe("a round trip to "+string(peer)+" takes", took, "check the network")
	}
	return p
}

// describe formats the detail of a problem that raises the election timeout.
func (t *timing) describe(what string, took time.Duration, advice string) string {
	const precision = 10 * time.Millisecond
	return fmt.Sprintf(
		"%s %v, so the election timeout has grown to %v; %s, or raise --election-timeout if this is expected",
		what, took.Round(precision), t.electionTimeout().Round(precision), advice)
}

// slowestRoundTrip returns the voter with the highest network latency.
func (t *timing) slowestRoundTrip() (peer raft.ServerAddress, took time.Duration) {
	rf := t.raft.Load()
	if rf == nil {
		return "", 0
	}
	for _, s := range members.Voters(members.Latest(rf)) {
		if d := t.transport.Load().NetworkLatency(s.ID); d > took {
			peer = raftrpc.HostPort(s.Address)
			took = d
		}
	}
	return peer, took
}

// warnings describes the problems that are present.
func (t *timing) warnings() []string {
	var list []string
	for _, p := range t.problems() {
		if p.detail != "" {
			list = append(list, p.summary+": "+p.detail)
		}
	}
	return list
}

func (t *timing) logProblems() {
	for _, p := range t.problems() {
		if p.detail != "" {
			t.cfg.Log.WarnRecurring(p.summary, p.detail)
		} else if p.over {
			t.cfg.Log.Recovered(p.summary, p.recovery)
		}
	}
}
