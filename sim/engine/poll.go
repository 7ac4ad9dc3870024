package engine

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"github.com/tetratelabs/wazero/api"
)

// The layout of the subscriptions and events of poll_oneoff.
const (
	subscriptionBytes = 48
	eventBytes        = 32
	pollClock         = 0
	pollRead          = 1
	pollWrite         = 2
	clockRealtime     = 0
	clockMonotonic    = 1
	clockAbsolute     = 1 // flag
	maxSubscriptions  = 1 << 16
	never             = int64(-1)
	// longestWait bounds the time in a subscription. Later times are treated like this one.
	longestWait = 1 << 62
)

// poll implements poll_oneoff. It waits until a subscription is due and returns all that are due
// then. Apart from an fsync this is the only call in which a process waits.
func (p *Process) poll(mem api.Memory, a []uint64) uint32 {
	in, out, n, result := uint32(a[0]), uint32(a[1]), uint32(a[2]), uint32(a[3])
	if n == 0 || n > maxSubscriptions {
		return p.pollRefused(n, 0)
	}
	asked, ok := mem.Read(in, n*subscriptionBytes)
	if !ok {
		return p.pollRefused(n, 0)
	}
	sum := xxhash.Sum64(asked)
	events, ok := mem.Read(out, n*eventBytes)
	if !ok || !mem.WriteUint32Le(result, 0) {
		return p.pollRefused(n, sum)
	}
	p.subs = append(p.subs[:0], asked...) // a copy, because deadlines are written to it
	subs := p.subs
	p.fixDeadlines(subs)
	// The deadline is computed again after each wake-up: the clocks may have been set, or run at
	// another rate.
	due := p.deadline(subs)
	for !p.anyReady(subs) && (due == never || p.local < due) {
		p.park(due)
		due = p.deadline(subs)
	}
	count := p.answer(subs, events)
	mem.WriteUint32Le(result, count)
	p.step(opPoll, uint64(n)<<32|uint64(count), uint64(due), sum, events[:count*eventBytes])
	return 0
}

// pollRefused answers an invalid call. Parameter sum is the hash of the subscriptions if they could
// be read.
func (p *Process) pollRefused(n uint32, sum uint64) uint32 {
	p.step(opPoll, uint64(n)<<32, errInvalid, sum, nil)
	return errInvalid
}

// answer writes the events that are due now and returns their number. An invalid subscription gets
// an error.
func (p *Process) answer(subs, events []byte) (count uint32) {
	clear(events)
	for at := 0; at < len(subs); at += subscriptionBytes {
		sub := subs[at:]
		valid := validSubscription(sub)
		if valid && sub[8] == pollClock && p.local < p.dueAt(sub) || valid && sub[8] != pollClock && !p.ready(sub) {
			continue
		}
		e := events[count*eventBytes:]
		copy(e, sub[:8]) // user data
		if !valid {
			binary.LittleEndian.PutUint16(e[8:], errInvalid)
		}
		e[10] = sub[8]
		count++
	}
	return count
}

// validSubscription reports whether the type of event and the clock exist.
func validSubscription(sub []byte) bool {
	if sub[8] == pollClock {
		return binary.LittleEndian.Uint32(sub[16:]) <= clockMonotonic
	}
	return sub[8] <= pollWrite
}

// fixDeadlines converts relative times to absolute ones of the monotonic clock, to which they are
// relative.
func (p *Process) fixDeadlines(subs []byte) {
	now := p.m.clock.monotonic(p.local)
	for at := 0; at < len(subs); at += subscriptionBytes {
		sub := subs[at:]
		if sub[8] != pollClock || !validSubscription(sub) {
			continue
		}
		timeout := int64(min(binary.LittleEndian.Uint64(sub[24:]), longestWait))
		if binary.LittleEndian.Uint16(sub[40:])&clockAbsolute == 0 {
			timeout = min(timeout+now, longestWait)
			binary.LittleEndian.PutUint32(sub[16:], clockMonotonic)
		}
		binary.LittleEndian.PutUint64(sub[24:], uint64(timeout))
	}
}

// deadline returns the earliest time at which a clock subscription is due, given how its clock runs
// at present.
func (p *Process) deadline(subs []byte) int64 {
	due := never
	for at := 0; at < len(subs); at += subscriptionBytes {
		if sub := subs[at:]; sub[8] == pollClock && validSubscription(sub) {
			if d := p.dueAt(sub); due == never || d < due {
				due = d
			}
		}
	}
	return due
}

// dueAt returns the virtual time at which a clock subscription is due: the first moment at which
// its clock shows the requested time or a later one.
func (p *Process) dueAt(sub []byte) int64 {
	shown := int64(binary.LittleEndian.Uint64(sub[24:]))
	if binary.LittleEndian.Uint32(sub[16:]) == clockRealtime {
		return p.m.clock.wallAt(shown)
	}
	return p.m.clock.monotonicAt(shown)
}

// anyReady reports whether there is an event other than a clock's.
func (p *Process) anyReady(subs []byte) bool {
	for at := 0; at < len(subs); at += subscriptionBytes {
		if sub := subs[at:]; !validSubscription(sub) || sub[8] != pollClock && p.ready(sub) {
			return true
		}
	}
	return false
}

// ready reports whether a file is ready. Only the doorbell ever makes a process wait.
func (p *Process) ready(sub []byte) bool {
	fd := int32(binary.LittleEndian.Uint32(sub[16:]))
	return sub[8] == pollWrite || fd != p.door.fd || len(p.door.queue) > 0
}
