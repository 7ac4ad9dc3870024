package etcdv2

import (
	"fmt"
	"time"

	"holdfast/jepsen"
)

var ttlKinds = []weightedKind{
	{kind: jepsen.Write, weight: 24},
	{kind: jepsen.Create, weight: 12},
	{kind: jepsen.Refresh, weight: 18},
	{kind: jepsen.Update, weight: 6},
	{kind: jepsen.Delete, weight: 4},
	{kind: jepsen.MakeDir, weight: 4},
	{kind: jepsen.SetDir, weight: 2},
	{kind: jepsen.RemoveAll, weight: 2},
	{kind: jepsen.Read, weight: 16},
	{kind: jepsen.LocalRead, weight: 6},
	{kind: jepsen.List, weight: 6},
}

// Bounds of the window around a key's expiry in which a client reads the key.
const (
	tooEarly = 300 * time.Millisecond
	tooLate  = 900 * time.Millisecond
)

// workTTL sets TTLs on keys and a directory, refreshes some, and lets others expire. Around an expiry, it reads the key
// from every member.
func workTTL(s *Session) {
	own := fmt.Sprintf("%s/p%d", s.root, s.client.Process)
	for s.Next() {
		if s.oneIn(12) {
			s.letExpire(own)
			continue
		}
		o := jepsen.Operation{Op: s.choose(ttlKinds), Key: pick(s, s.names)}
		switch o.Op {
		case jepsen.Write, jepsen.Create:
			if s.oneIn(5) {
				o.Key = s.root + "/d/k"
			}
			o.TTL = s.lifetime()
		case jepsen.Refresh:
			if s.oneIn(4) {
				o.Key = s.root + "/d"
			}
			o.TTL = s.lifetime()
		case jepsen.MakeDir, jepsen.SetDir:
			o.Key = s.root + "/d"
			o.TTL = s.lifetime()
		case jepsen.RemoveAll:
			o.Key = s.root + "/d"
		case jepsen.Update: // an update without a TTL clears the existing TTL
			if s.oneIn(2) {
				o.TTL = s.lifetime()
			}
		case jepsen.List:
			o.Key = s.root
		}
		if writes(o.Op) {
			o.Arg = s.uniqueValue()
		}
		s.do(o)
	}
}

// lifetime returns a random TTL in seconds.
func (s *Session) lifetime() int64 { return 1 + s.rng.Int64N(6) }

// letExpire writes a private key, optionally refreshes it, and reads it around the time that it expires.
func (s *Session) letExpire(key string) {
	o := s.do(jepsen.Operation{Op: jepsen.Write, Key: key, Arg: s.uniqueValue(), TTL: 1 + s.rng.Int64N(3)})
	if s.oneIn(3) {
		if !s.sleep(time.Duration(s.rng.Int64N(o.TTL * int64(time.Second)))) {
			return
		}
		renewal := jepsen.Operation{Op: jepsen.Refresh, Key: key, TTL: 1 + s.rng.Int64N(3)}
		if s.oneIn(2) {
			renewal.PrevIndex = o.ModifiedIndex // 0 if unknown, which makes the refresh unconditional
		}
		o = s.do(renewal)
	}
	wait := time.Duration(o.TTL)*time.Second - tooEarly + time.Duration(s.rng.Int64N(int64(tooEarly+tooLate)))
	if !s.sleep(wait) {
		return
	}
	k := jepsen.Read
	if s.oneIn(3) {
		k = jepsen.LocalRead
	}
	s.readFromAllMembers(k, key)
}
