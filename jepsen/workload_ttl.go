package jepsen

import (
	"fmt"
	"time"
)

var ttlKinds = []weightedKind{
	{kind: Write, weight: 24},
	{kind: Create, weight: 12},
	{kind: Refresh, weight: 18},
	{kind: Update, weight: 6},
	{kind: Delete, weight: 4},
	{kind: MakeDir, weight: 4},
	{kind: SetDir, weight: 2},
	{kind: RemoveAll, weight: 2},
	{kind: Read, weight: 16},
	{kind: LocalRead, weight: 6},
	{kind: List, weight: 6},
}

// Bounds of the window around a key's expiry in which a client reads the key.
const (
	tooEarly = 300 * time.Millisecond
	tooLate  = 900 * time.Millisecond
)

// workTTL sets TTLs on keys and a directory, refreshes some, and lets others expire. Around an expiry, it reads the key
// from every member.
func workTTL(s *session) {
	own := fmt.Sprintf("%s/p%d", s.root, s.client.Process)
	for s.next() {
		if s.oneIn(12) {
			s.letExpire(own)
			continue
		}
		o := Operation{Op: s.choose(ttlKinds), Key: pick(s, s.names)}
		switch o.Op {
		case Write, Create:
			if s.oneIn(5) {
				o.Key = s.root + "/d/k"
			}
			o.TTL = s.lifetime()
		case Refresh:
			if s.oneIn(4) {
				o.Key = s.root + "/d"
			}
			o.TTL = s.lifetime()
		case MakeDir, SetDir:
			o.Key = s.root + "/d"
			o.TTL = s.lifetime()
		case RemoveAll:
			o.Key = s.root + "/d"
		case Update: // an update without a TTL clears the existing TTL
			if s.oneIn(2) {
				o.TTL = s.lifetime()
			}
		case List:
			o.Key = s.root
		}
		if writes(o.Op) {
			o.Arg = s.uniqueValue()
		}
		s.do(o)
	}
}

// lifetime returns a random TTL in seconds.
func (s *session) lifetime() int64 { return 1 + s.rng.Int64N(6) }

// letExpire writes a private key, optionally refreshes it, and reads it around the time that it expires.
func (s *session) letExpire(key string) {
	o := s.do(Operation{Op: Write, Key: key, Arg: s.uniqueValue(), TTL: 1 + s.rng.Int64N(3)})
	if s.oneIn(3) {
		if !s.sleep(time.Duration(s.rng.Int64N(o.TTL * int64(time.Second)))) {
			return
		}
		renewal := Operation{Op: Refresh, Key: key, TTL: 1 + s.rng.Int64N(3)}
		if s.oneIn(2) {
			renewal.PrevIndex = o.ModifiedIndex // 0 if unknown, which makes the refresh unconditional
		}
		o = s.do(renewal)
	}
	wait := time.Duration(o.TTL)*time.Second - tooEarly + time.Duration(s.rng.Int64N(int64(tooEarly+tooLate)))
	if !s.sleep(wait) {
		return
	}
	k := Read
	if s.oneIn(3) {
		k = LocalRead
	}
	s.readFromAllMembers(k, key)
}
