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
	// longestWait is the maximum timeout of a subscription. Larger values are clamped.
	longestWait = 1 << 62
)

// poll implements poll_oneoff. It blocks until at least one subscription is ready and returns all that are ready. Apart
// from fsync, this is the only blocking host call.
func (p *Process) poll(mem api.Memory, a []uint64) uint32 {
	in := uint32(a[0])
	out := uint32(a[1])
	n := uint32(a[2])
	result := uint32(a[3])
	if n == 0 || n > maxSubscriptions {
		return p.rejectPoll(n, 0)
	}
	request, ok := mem.Read(in, n*subscriptionBytes)
	if !ok {
		return p.rejectPoll(n, 0)
	}
	sum := xxhash.Sum64(request)
	events, ok := mem.Read(out, n*eventBytes)
	if !ok || !mem.WriteUint32Le(result, 0) {
		return p.rejectPoll(n, sum)
	}
	p.subs = append(p.subs[:0], request...) // copy, because fixDeadlines modifies the subscriptions
	subs := p.subs
	p.fixDeadlines(subs)
	// Recompute the deadline after each wakeup, because the clock may have been stepped or changed rate.
	due := p.deadline(subs)
	for !p.anyReady(subs) && (due == never || p.local < due) {
		p.park(due)
		due = p.deadline(subs)
	}
	count := p.writeEvents(subs, events)
	mem.WriteUint32Le(result, count)
	p.step(opPoll, uint64(n)<<32|uint64(count), uint64(due), sum, events[:count*eventBytes])
	return 0
}

// rejectPoll fails an invalid call. sum is the hash of the subscriptions, or 0 if they could not be read.
func (p *Process) rejectPoll(n uint32, sum uint64) uint32 {
	p.step(opPoll, uint64(n)<<32, errInvalid, sum, nil)
	return errInvalid
}

// writeEvents writes an event for each ready subscription and returns the count. An invalid subscription yields an
// error event.
func (p *Process) writeEvents(subs, events []byte) (count uint32) {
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

// validSubscription reports whether sub has a valid event type and clock ID.
func validSubscription(sub []byte) bool {
	if sub[8] == pollClock {
		return binary.LittleEndian.Uint32(sub[16:]) <= clockMonotonic
	}
	return sub[8] <= pollWrite
}

// fixDeadlines converts relative timeouts to absolute deadlines on the monotonic clock.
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

// deadline returns the earliest time at which a clock subscription expires, at the current clock rate.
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

// dueAt returns the virtual time at which a clock subscription expires.
func (p *Process) dueAt(sub []byte) int64 {
	shown := int64(binary.LittleEndian.Uint64(sub[24:]))
	if binary.LittleEndian.Uint32(sub[16:]) == clockRealtime {
		return p.m.clock.wallAt(shown)
	}
	return p.m.clock.monotonicAt(shown)
}

// anyReady reports whether any non-clock subscription is ready or any subscription is invalid.
func (p *Process) anyReady(subs []byte) bool {
	for at := 0; at < len(subs); at += subscriptionBytes {
		if sub := subs[at:]; !validSubscription(sub) || sub[8] != pollClock && p.ready(sub) {
			return true
		}
	}
	return false
}

// ready reports whether a file is ready for I/O. Only the readiness file can block.
func (p *Process) ready(sub []byte) bool {
	fd := int32(binary.LittleEndian.Uint32(sub[16:]))
	return sub[8] == pollWrite || fd != p.readiness.fd || len(p.readiness.queue) > 0
}
