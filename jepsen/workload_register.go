package jepsen

import "time"

var registerKinds = []chosen{{Read, 32}, {LocalRead, 15}, {Write, 28}, {CAS, 20}, {Delete, 5}}

// workRegister reads, writes, swaps and deletes a few registers. Sometimes it reads one of them
// from all members.
func workRegister(s *session) {
	if s.wanders() {
		return
	}
	last := make([]seen, len(s.names))
	for s.next() {
		k := s.rng.IntN(len(s.names))
		if s.oneIn(30) {
			s.everywhere(Read, s.names[k])
			continue
		}
		o := Operation{Op: s.choose(registerKinds), Key: s.names[k]}
		if o.Op == CAS {
			if o.Prev = last[k].value; o.Prev == "" {
				o.Op = Read
			}
		}
		if writes(o.Op) {
			o.Arg = s.fresh()
		}
		o = s.do(o)
		last[k].learn(&o)
	}
}

var casKinds = []chosen{{CAS, 60}, {CAD, 12}, {Create, 14}, {Update, 11}, {Delete, 3}}

// workCAS reads a key and changes it on the condition of what it read, mostly at once, otherwise
// after other clients had time to change it. If it reads the local view of a member the value, and
// thus the condition, may be old.
func workCAS(s *session) {
	if s.wanders() {
		return
	}
	last := make([]seen, len(s.names))
	for s.next() {
		k := s.rng.IntN(len(s.names))
		o := Operation{Op: s.choose(casKinds), Key: s.names[k]}
		if (o.Op == CAS || o.Op == CAD) && !s.oneIn(4) {
			look := Operation{Op: Read, Key: o.Key}
			if s.oneIn(5) {
				look.Op = LocalRead
			}
			look = s.do(look)
			last[k].learn(&look)
			if s.oneIn(3) && !s.next() {
				return
			}
		}
		if (o.Op == CAS || o.Op == CAD) && !s.condition(&o, last[k]) {
			o.Op = Create
		}
		if writes(o.Op) {
			o.Arg = s.fresh()
		}
		o = s.do(o)
		last[k].learn(&o)
	}
}

// wanderPatience is the time-out of a wanderer.
const wanderTimeout = 400 * time.Millisecond

// wanders turns the last of several clients into a wanderer. It reads from random members with a
// short time-out. So it sends many requests to a deposed leader that still believes to lead, while
// other clients wait for the answer to their first request.
func (s *session) wanders() bool {
	if s.index == 0 || s.index != s.env.Clients-1 {
		return false
	}
	s.client.Timeout = min(s.client.Timeout, wanderTimeout)
	for s.next() {
		s.move()
		k := Read
		if s.oneIn(5) {
			k = LocalRead
		}
		s.perform(Operation{Op: k, Key: pick(s, s.names)})
	}
	return true
}
