package etcdv2

import (
	"fmt"
	"math"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/kernel"
)

// wallClock is the offset that members add to cluster time to obtain Unix time. Each clock session begins with its own offset,
// and may adopt the wall clock of one of its entries later.
type wallClock struct {
	session uint64 // 0 if unknown
	offset  int64
}

// isAdopted reports whether w is the wall clock of an entry of its session.
func (p *replay) isAdopted(w wallClock) bool {
	if p.entryClocks == nil {
		p.entryClocks = map[wallClock]bool{}
		for _, k := range p.log.entries {
			if t, err := kernel.DecodeEntryTime(k.Entry); err == nil && !t.Opens && t.UnixMilli != 0 {
				p.entryClocks[wallClock{session: k.Session, offset: t.UnixMilli*int64(time.Millisecond) - k.Now}] = true
			}
		}
	}
	return p.entryClocks[w]
}

// followWallClock checks that an event's offset matches its clock session, and records the offset.
func (p *replay) followWallClock(g *loggedEvent) {
	w, next := p.wall, wallClock{session: g.Session, offset: g.Offset}
	switch {
	case g.Action == jepsen.ActionRestore:
		next = wallClock{} // the archive's cluster time resumes with a new offset
	case w.session != 0 && w.session == g.Session && w.offset != g.Offset && g.Event.Now == 0 && !p.isAdopted(next):
		p.c.Add(anomaly.WrongTimestamp, g.Key, g.At,
			"event %d (%s) has a wall clock that is %s ahead of the previous event's, within the same clock session of term %d",
			g.Index, g, jepsen.Seconds(g.Offset-w.offset), g.Session)
	}
	p.wall = next
}

// wallError is the maximum error of a leader's wall clock, excluding drift and stalls.
const wallError = 2 * time.Second

// checkSessionOffset checks the wall-clock offset of an event's clock session. The session must have started after its
// leader was elected and before any member applied its first entry.
func (p *replay) checkSessionOffset(g *loggedEvent) {
	i := slices.IndexFunc(p.log.entries, func(k *jepsen.Commit) bool { return k.Session == g.Session })
	if p.r.Epoch == 0 || i < 0 || len(p.log.restores) > 0 { // a restore opens another session in the same term
		return
	}
	from := int64(0)
	to := p.log.entries[i].At
	for i := range p.r.Roles {
		if o := &p.r.Roles[i]; o.State == "leader" && o.Term == g.Session {
			from = o.At
		}
	}
	off := int64(wallError) + int64(p.r.Rho*float64(to))
	for _, s := range p.r.Stalls {
		off += s.To - s.From
	}
	opened := g.Offset + p.log.entries[i].Now - p.r.Epoch
	if (opened < from-off || opened > to+off) && !p.isAdopted(wallClock{session: g.Session, offset: g.Offset}) {
		p.c.Add(anomaly.WrongTimestamp, g.Key, g.At,
			"event %d (%s) has a wall clock that implies a session start of %s, but the session started between %s and %s, in term %d",
			g.Index, g, jepsen.Seconds(opened), jepsen.Seconds(from), jepsen.Seconds(to), g.Session)
	}
}

// expirationViolation returns the reason why expires is not a valid expiration time for n, or "" if it is valid. k is the
// entry at the response's Raft index.
func (p *replay) expirationViolation(k *jepsen.Commit, n *treeNode, expires int64) string {
	w := p.wall
	want := n.deadline + w.offset
	switch {
	case (n.deadline == 0) != (expires == 0):
		return fmt.Sprintf("expiration present=%v; expected %v", expires != 0, n.deadline != 0)
	case n.deadline == 0 || k == nil || w.session == 0 || w.session != k.Session || expires == want:
		return ""
	case p.isAdopted(wallClock{session: k.Session, offset: expires - n.deadline}):
		return ""
	}
	return fmt.Sprintf("the expiration time %s (Unix time); expected %s", jepsen.Seconds(expires), jepsen.Seconds(want))
}

// termViolation returns the reason why the X-Raft-Term of a read is invalid, or "" if it is valid. The term must be at
// least the term of entry k, and at most the highest term in which any member voted.
func (p *replay) termViolation(o *jepsen.Operation, k *jepsen.Commit) string {
	switch {
	case o.RaftTerm < k.Term:
		return fmt.Sprintf("the term of its entry is %d", k.Term)
	case p.newestTerm != 0 && o.RaftTerm > p.newestTerm:
		return fmt.Sprintf("the highest term was %d", p.newestTerm)
	}
	return ""
}

// wallTolerance bounds the error of a member's wall clock at time 0, if Run.Epoch is known.
const wallTolerance = 550 * time.Millisecond

// wallTimes returns the range of Unix times, in nanoseconds, that a member's wall clock may report at the given true
// time.
func wallTimes(r *jepsen.Run, at int64) (earliest, latest int64) {
	if r.Epoch == 0 {
		return 0, math.MaxInt64
	}
	off := int64(wallTolerance) + int64(r.Rho*float64(at))
	for _, s := range r.Stalls {
		off += max(min(s.To, at)-s.From, 0)
	}
	return r.Epoch + at - off, r.Epoch + at + off
}
