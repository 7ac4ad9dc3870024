package etcdv2

import (
	"time"

	"holdfast/jepsen"
)

var registerKinds = []weightedKind{
	{kind: jepsen.Read, weight: 32},
	{kind: jepsen.LocalRead, weight: 15},
	{kind: jepsen.Write, weight: 28},
	{kind: jepsen.CAS, weight: 20},
	{kind: jepsen.Delete, weight: 5},
}

// workRegister reads, writes, swaps and deletes a few registers. It occasionally reads a register from every member.
func workRegister(s *Session) {
	if s.runRoamingClient() {
		return
	}
	last := make([]lastSeen, len(s.names))
	for s.Next() {
		k := s.rng.IntN(len(s.names))
		if s.oneIn(30) {
			s.readFromAllMembers(jepsen.Read, s.names[k])
			continue
		}
		o := jepsen.Operation{Op: s.choose(registerKinds), Key: s.names[k]}
		if o.Op == jepsen.CAS {
			o.Prev = last[k].value
			if o.Prev == "" {
				o.Op = jepsen.Read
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
	{kind: jepsen.CAS, weight: 60},
	{kind: jepsen.CAD, weight: 12},
	{kind: jepsen.Create, weight: 14},
	{kind: jepsen.Update, weight: 11},
	{kind: jepsen.Delete, weight: 3},
}

var readKinds = []weightedKind{{kind: jepsen.LocalRead, weight: 1}, {kind: jepsen.Read, weight: 4}}

// workCAS reads a key and conditionally updates it, usually immediately but sometimes after a delay that lets other
// clients interfere. Some reads are local, so the condition may be stale.
func workCAS(s *Session) {
	if s.runRoamingClient() {
		return
	}
	last := make([]lastSeen, len(s.names))
	for s.Next() {
		k := s.rng.IntN(len(s.names))
		o := jepsen.Operation{Op: s.choose(casKinds), Key: s.names[k]}
		if (o.Op == jepsen.CAS || o.Op == jepsen.CAD) && !s.oneIn(4) {
			look := s.do(jepsen.Operation{Op: s.choose(readKinds), Key: o.Key})
			last[k].learn(&look)
			if s.oneIn(3) && !s.Next() {
				return
			}
		}
		if (o.Op == jepsen.CAS || o.Op == jepsen.CAD) && !s.condition(&o, last[k]) {
			o.Op = jepsen.Create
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
func (s *Session) runRoamingClient() bool {
	if s.index == 0 || s.index != s.env.Clients-1 {
		return false
	}
	s.client.Timeout = min(s.client.Timeout, roamingTimeout)
	for s.Next() {
		if !s.Aimed() {
			s.move()
		}
		s.perform(jepsen.Operation{Op: s.choose(readKinds), Key: pick(s, s.names)})
	}
	return true
}
