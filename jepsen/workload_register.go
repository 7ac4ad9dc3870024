package jepsen

import "time"

var registerKinds = []weightedKind{
	{kind: Read, weight: 32},
	{kind: LocalRead, weight: 15},
	{kind: Write, weight: 28},
	{kind: CAS, weight: 20},
	{kind: Delete, weight: 5},
}

// workRegister reads, writes, swaps and deletes a few registers. It occasionally reads a register from every member.
func workRegister(s *session) {
	if s.runRoamingClient() {
		return
	}
	last := make([]lastSeen, len(s.names))
	for s.next() {
		k := s.rng.IntN(len(s.names))
		if s.oneIn(30) {
			s.readFromAllMembers(Read, s.names[k])
			continue
		}
		o := Operation{Op: s.choose(registerKinds), Key: s.names[k]}
		if o.Op == CAS {
			o.Prev = last[k].value
			if o.Prev == "" {
				o.Op = Read
			}
		}
		if writes(o.Op) {
			o.Arg = s.uniqueValue()
		}
		o = s.do(o)
		last[k].learn(&o)
	}
}

var casKinds = []weightedKind{
	{kind: CAS, weight: 60},
	{kind: CAD, weight: 12},
	{kind: Create, weight: 14},
	{kind: Update, weight: 11},
	{kind: Delete, weight: 3},
}

var readKinds = []weightedKind{{kind: LocalRead, weight: 1}, {kind: Read, weight: 4}}

// workCAS reads a key and conditionally updates it, usually immediately but sometimes after a delay that lets other
// clients interfere. Some reads are local, so the condition may be stale.
func workCAS(s *session) {
	if s.runRoamingClient() {
		return
	}
	last := make([]lastSeen, len(s.names))
	for s.next() {
		k := s.rng.IntN(len(s.names))
		o := Operation{Op: s.choose(casKinds), Key: s.names[k]}
		if (o.Op == CAS || o.Op == CAD) && !s.oneIn(4) {
			look := s.do(Operation{Op: s.choose(readKinds), Key: o.Key})
			last[k].learn(&look)
			if s.oneIn(3) && !s.next() {
				return
			}
		}
		if (o.Op == CAS || o.Op == CAD) && !s.condition(&o, last[k]) {
			o.Op = Create
		}
		if writes(o.Op) {
			o.Arg = s.uniqueValue()
		}
		o = s.do(o)
		last[k].learn(&o)
	}
}

// roamingTimeout is the request timeout of the client started by wanders.
const roamingTimeout = 400 * time.Millisecond

// runRoamingClient reports whether s is the last of several clients and, if so, runs it to completion as a reader of random
// members. Its short timeout lets it keep probing a deposed leader while the other clients are blocked.
func (s *session) runRoamingClient() bool {
	if s.index == 0 || s.index != s.env.Clients-1 {
		return false
	}
	s.client.Timeout = min(s.client.Timeout, roamingTimeout)
	for s.next() {
		s.move()
		s.perform(Operation{Op: s.choose(readKinds), Key: pick(s, s.names)})
	}
	return true
}
