package kernel

import "holdfast/kernel/clustertime"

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

// clock tracks cluster time inside a state.
type clock struct {
	session ClockSession
	now     clustertime.Time
	base    clustertime.Time // cluster time when the session was opened
	wall    int64            // the leader's wall clock at base, in Unix nanoseconds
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
func (c *clock) restart(now clustertime.Time) {
	c.wall += int64(c.now - c.base)
	c.now = now
	c.base = now
	c.session = ClockSession{ArchiveRestores: c.session.ArchiveRestores + 1}
}

// advance moves cluster time forward to elapsed after the start of session s. It does nothing unless s is the open
// session.
func (c *clock) advance(s ClockSession, elapsed clustertime.Time) {
	if s == c.session && s.Term != 0 {
		elapsed = min(elapsed, clustertime.Max-c.base)
		c.now = max(c.now, c.base+elapsed)
	}
}

// alignWall adopts the wall clock in an entry of session s if it differs from the expected one by a second or more. The
// expiration times that clients see would otherwise stay wrong after the leader has stopped cluster time during a stall, or
// its clock was corrected. unixMilli is 0 if the time is unknown.
func (c *clock) alignWall(s ClockSession, unixMilli int64) {
	const second = int64(clustertime.Second)
	drift := unixMilli*(second/1000) - c.export().UnixNano(c.now)
	if s == c.session && unixMilli != 0 && (drift >= second || drift <= -second) {
		c.wall += drift
	}
}

// unixMicro returns the leader's wall clock at the current cluster time, in Unix microseconds.
func (c *clock) unixMicro() int64 { return c.export().UnixNano(c.now) / 1000 }

func (c *clock) export() clustertime.Clock {
	return clustertime.Clock{Now: c.now, WallOffset: c.wall - int64(c.base)}
}
