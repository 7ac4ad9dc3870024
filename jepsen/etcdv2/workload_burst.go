package etcdv2

import (
	"time"

	"holdfast/jepsen"
)

// Parameters of a burst: the number of reads, the maximum pause between reads, and the timeout of each read.
const (
	burstReads   = 16
	burstPause   = 12 * time.Millisecond
	burstTimeout = 60 * time.Millisecond
	// pollsPerRead multiplies the number and rate of requests in a burst of long polls, which are cheap because they
	// reuse their connection.
	pollsPerRead = 3
	// burstOneIn is the inverse probability that a watcher runs a burst instead of a watch. Other clients run bursts
	// less often.
	burstOneIn = 2
	// restartTimeout is how long a burst waits for a member to accept connections again.
	restartTimeout = 250 * time.Millisecond
	// burstFailures is the number of consecutive failed requests that aborts a burst.
	burstFailures = 4
)

// burst samples the local view of one member in rapid succession, using reads, streams or long polls. It exposes
// short-lived states, such as a member that is catching up after a restart, or a watch that races with the replication
// of a write.
func (s *Session) burst() {
	switch s.rng.IntN(8) {
	case 0:
		s.repeat(jepsen.Operation{
			Op:           jepsen.Stream,
			Key:          "/",
			WatchOptions: jepsen.WatchOptions{Recursive: true},
		}, burstReads, burstPause)
	case 1, 2, 3:
		s.repeat(jepsen.Operation{
			Op:           jepsen.Watch,
			Key:          "/",
			WatchOptions: jepsen.WatchOptions{Recursive: true},
		}, pollsPerRead*burstReads, burstPause/pollsPerRead)
	default:
		s.repeat(jepsen.Operation{Op: jepsen.LocalRead, Key: s.root}, burstReads, burstPause)
	}
}

// workPoll sends only bursts of local reads. It detects a view that is stale only until the next write.
func workPoll(s *Session) {
	for ; s.Next(); s.move() {
		s.repeat(jepsen.Operation{Op: jepsen.LocalRead, Key: s.root}, burstReads, burstPause/2)
	}
}

// repeat performs o the given number of times, with random pauses of up to pause. It waits for a member that is down,
// and stops early if the member does not restart or respond, because failed reads test nothing.
func (s *Session) repeat(o jepsen.Operation, times int, pause time.Duration) {
	c := s.client
	timeout, watchTimeout := c.Timeout, c.WatchTimeout
	defer func() {
		c.Timeout = timeout
		c.WatchTimeout = watchTimeout
	}()
	c.Timeout = min(timeout, burstTimeout)
	c.WatchTimeout = burstTimeout
	for failures := 0; times > 0 && failures < burstFailures; times-- {
		failures++
		if done := s.perform(o); hasResponse(&done) {
			failures = 0
		}
		if c.unreached && !s.awaitRestart() {
			s.moveAway()
			return
		}
		if !s.sleep(time.Duration(s.rng.Int64N(int64(pause)))) {
			return
		}
	}
}

// awaitRestart reports whether the client's member accepts a connection within restartTimeout.
func (s *Session) awaitRestart() bool {
	for until := time.Now().Add(restartTimeout); time.Now().Before(until) && s.sleep(burstPause); {
		if _, err := s.client.reach(s.ctx, until); err == nil {
			return true
		}
	}
	return false
}
