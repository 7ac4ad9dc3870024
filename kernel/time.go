package kernel

// Time is cluster time, in nanoseconds since the cluster was created. It is the only clock of
// this package. Entries advance it by the monotonic time that has passed on the leader. It
// never goes backwards.
type Time int64

// Second is one second of cluster time.
const Second Time = 1e9

// Cluster time stops at maxTime, after about 146 years, and maxDeadline is the latest possible deadline. These bounds
// keep time arithmetic from overflowing int64.
const (
	maxTime     Time = 1 << 62
	maxDeadline      = maxTime + MaxTTLSeconds*Second
)

// ClockSession identifies the period during which one leader advances cluster time. It is unrelated to client sessions.
// A leader opens its session with the first entry of its term, and each later entry carries the session and the time
// elapsed since.
//
// Entries of any other session leave cluster time unchanged, so a deposed leader's clock has no effect.
type ClockSession struct {
	// Term is the Raft term in which the session was opened, at least 1.
	Term uint64
	// ArchiveRestores counts the restores of the whole store. Each one ends the session, and the leader then opens a
	// new one in the same term.
	ArchiveRestores uint64
}

// Clock converts deadlines to the TTLs and expiration times that clients see.
type Clock struct {
	Now Time
	// WallOffset is added to cluster time to get Unix nanoseconds. It is the leader's wall clock
	// at the beginning of the clock session minus cluster time at that moment. It is only for
	// display and does not decide when a node expires.
	WallOffset int64
}

// TTLSeconds returns the seconds until deadline as clients see them: rounded up, and zero or
// less if it has passed.
func (c Clock) TTLSeconds(deadline Time) int64 {
	left := deadline - c.Now
	seconds := left / Second
	if left%Second > 0 {
		seconds++
	}
	return int64(seconds)
}

// UnixNano returns the wall time at which deadline is expected, in nanoseconds since 1970.
func (c Clock) UnixNano(deadline Time) int64 { return int64(deadline) + c.WallOffset }

// clock tracks cluster time inside a state.
type clock struct {
	session ClockSession
	now     Time
	base    Time  // cluster time when the session was opened
	wall    int64 // the leader's wall clock when the session was opened, in Unix nanoseconds
}

// open starts a session. Opening the same session again is a no-op: later entries measure their time from the first
// opening, so a new base would make cluster time run ahead. For the same reason, a session from before a restore cannot
// be opened after it.
func (c *clock) open(s ClockSession, wallUnixNano int64) {
	if s == c.session || s.ArchiveRestores < c.session.ArchiveRestores {
		return
	}
	c.session = s
	c.base = c.now
	c.wall = wallUnixNano
}

// restart sets cluster time to now, the time of a restored store. It ends the session, whose elapsed times are relative
// to the old cluster time.
func (c *clock) restart(now Time) {
	c.wall += int64(c.now - c.base)
	c.now = now
	c.base = now
	c.session = ClockSession{ArchiveRestores: c.session.ArchiveRestores + 1}
}

// advance moves cluster time forward to elapsed after the start of session s. It does nothing unless s is the open
// session.
func (c *clock) advance(s ClockSession, elapsed Time) {
	if s == c.session && s.Term != 0 {
		c.now = max(c.now, c.base+min(elapsed, maxTime-c.base))
	}
}

// unixMicro returns the leader's wall clock at the current cluster time, in Unix microseconds.
func (c *clock) unixMicro() int64 { return c.export().UnixNano(c.now) / 1000 }

func (c *clock) export() Clock {
	return Clock{Now: c.now, WallOffset: c.wall - int64(c.base)}
}
