package jepsen

import "time"

// A burst of reads of one member: the number of reads, the longest pause between two, and their
// time-out.
const (
	burstReads   = 16
	burstPause   = 12 * time.Millisecond
	burstTimeout = 60 * time.Millisecond
	// A poll returns with the next change and keeps its connection. So there are more polls by this
	// factor, with shorter pauses.
	pollsPerRead = 3
	// burstOneIn is the chance of a watcher to make a burst instead of a watch: one in so many. For
	// other clients bursts are rarer.
	burstOneIn = 2
	// restartTime is how long a burst waits for a member that takes no connections.
	restartTimeout = 250 * time.Millisecond
	// burstFailures is the number of requests in a row without an answer that ends a burst.
	burstFailures = 4
)

// burst reads the local view of one member many times in a short time, by reads, or by streams or
// long polls for the next event in the whole tree. Some states are visible only at that moment:
// what a member shows while it catches up after its start, and what a watcher gets of a change that
// the member is just sending to others.
func (s *session) burst() {
	switch s.rng.IntN(8) {
	case 0:
		s.repeat(Operation{Op: Stream, Key: "/", Recursive: true}, burstReads, burstPause)
	case 1, 2, 3:
		s.repeat(Operation{Op: Watch, Key: "/", Recursive: true}, pollsPerRead*burstReads, burstPause/pollsPerRead)
	default:
		s.repeat(Operation{Op: LocalRead, Key: s.root}, burstReads, burstPause)
	}
}

// repeat performs an operation so many times, with pauses up to the given one. Reads without an answer test
// nothing. So it waits for a member that is down, and ends if that does not come back or does not answer.
func (s *session) repeat(o Operation, times int, pause time.Duration) {
	c := s.client
	timeout, watchTimeout := c.Timeout, c.WatchTimeout
	defer func() { c.Timeout, c.WatchTimeout = timeout, watchTimeout }()
	c.Timeout, c.WatchTimeout = min(timeout, burstTimeout), burstTimeout
	for failures := 0; times > 0 && failures < burstFailures; times-- {
		failures++
		if done := s.perform(o); done.answered() {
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

// awaitRestart reports whether the client's member takes a connection within restartTime.
func (s *session) awaitRestart() bool {
	for until := time.Now().Add(restartTimeout); time.Now().Before(until) && s.sleep(burstPause); {
		if _, err := s.client.reach(s.ctx, until); err == nil {
			return true
		}
	}
	return false
}
