package etcdv2

import "holdfast/jepsen"

var dirKinds = []weightedKind{
	{kind: jepsen.MakeDir, weight: 16},
	{kind: jepsen.Write, weight: 22},
	{kind: jepsen.Create, weight: 6},
	{kind: jepsen.Update, weight: 4},
	{kind: jepsen.Delete, weight: 8},
	{kind: jepsen.RemoveDir, weight: 10},
	{kind: jepsen.RemoveAll, weight: 7},
	{kind: jepsen.List, weight: 12},
	{kind: jepsen.LocalList, weight: 5},
	{kind: jepsen.Read, weight: 7},
	{kind: jepsen.LocalRead, weight: 2},
	{kind: jepsen.Head, weight: 2},
	{kind: jepsen.InOrder, weight: 4},
	{kind: jepsen.SetDir, weight: 4},
}

// dirNames is kept small so that keys and directories collide. It includes a hidden name.
var dirNames = []string{"a", "b", "_x"}

const dirDepth = 3

// workDirs creates, fills, lists and removes directories in a small tree. Some requests are expected to fail, such as
// setting a value on a directory, creating a key under a key, or removing a non-empty directory.
func workDirs(s *Session) {
	for s.Next() {
		if s.oneIn(40) {
			s.readFromAllMembers(jepsen.List, s.root)
			continue
		}
		o := jepsen.Operation{Op: s.choose(dirKinds), Key: s.root}
		depth := 1 + s.rng.IntN(dirDepth)
		if (o.Op == jepsen.List || o.Op == jepsen.LocalList) && s.oneIn(2) {
			depth = 0
		}
		for range depth {
			o.Key += "/" + pick(s, dirNames)
		}
		if writes(o.Op) {
			o.Arg = s.uniqueValue()
		}
		s.do(o)
	}
}

var mixedKinds = []weightedKind{
	{kind: jepsen.Read, weight: 12},
	{kind: jepsen.LocalRead, weight: 8},
	{kind: jepsen.List, weight: 6},
	{kind: jepsen.LocalList, weight: 4},
	{kind: jepsen.Write, weight: 18},
	{kind: jepsen.Create, weight: 6},
	{kind: jepsen.Update, weight: 6},
	{kind: jepsen.CAS, weight: 10},
	{kind: jepsen.Refresh, weight: 4},
	{kind: jepsen.Delete, weight: 6},
	{kind: jepsen.CAD, weight: 6},
	{kind: jepsen.InOrder, weight: 4},
	{kind: jepsen.MakeDir, weight: 3},
	{kind: jepsen.SetDir, weight: 2},
	{kind: jepsen.Head, weight: 2},
	{kind: jepsen.RemoveDir, weight: 2},
	{kind: jepsen.RemoveAll, weight: 3},
	{kind: jepsen.Watch, weight: 4},
	{kind: jepsen.Stream, weight: 1},
	{kind: jepsen.Save, weight: 2},
	{kind: jepsen.StaleSave, weight: 1},
}

var mixedPaths = []string{"/a", "/b", "/d", "/d/a", "/d/b", "/d/_x"}

// workMixed runs all kinds of operations on one small tree.
func workMixed(s *Session) {
	last := make([]lastSeen, len(mixedPaths))
	for s.Next() {
		if s.oneIn(20 * burstOneIn) {
			s.burst()
			continue
		}
		k := s.rng.IntN(len(mixedPaths))
		o := jepsen.Operation{Op: s.choose(mixedKinds), Key: s.root + mixedPaths[k]}
		mixedDetails(s, &o, last[k])
		o = s.do(o)
		if o.Key == s.root+mixedPaths[k] {
			last[k].learn(&o)
		}
	}
}

func mixedDetails(s *Session, o *jepsen.Operation, last lastSeen) {
	switch o.Op {
	case jepsen.CAS, jepsen.CAD:
		if !s.condition(o, last) {
			o.Op = jepsen.Write
		}
	case jepsen.Refresh:
		o.TTL = 1 + s.rng.Int64N(6)
		if s.oneIn(2) {
			s.condition(o, last)
		}
	case jepsen.InOrder, jepsen.MakeDir, jepsen.RemoveDir, jepsen.RemoveAll:
		o.Key = s.root + "/d"
	case jepsen.List, jepsen.LocalList:
		o.Key = s.root
	case jepsen.Save, jepsen.StaleSave:
		o.Key = "/"
	case jepsen.Watch, jepsen.Stream: // start at a recent index to limit the number of events
		o.Key = s.root
		o.Recursive = true
		o.WaitIndex = s.latest + 1 - min(s.latest, s.rng.Uint64N(12))
	}
	if writes(o.Op) {
		o.Arg = s.uniqueValue()
		if s.oneIn(8) {
			o.TTL = 1 + s.rng.Int64N(6)
		}
	}
}
