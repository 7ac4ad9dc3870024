package jepsen

var dirKinds = []weightedKind{
	{kind: MakeDir, weight: 16},
	{kind: Write, weight: 22},
	{kind: Create, weight: 6},
	{kind: Update, weight: 4},
	{kind: Delete, weight: 8},
	{kind: RemoveDir, weight: 10},
	{kind: RemoveAll, weight: 7},
	{kind: List, weight: 12},
	{kind: LocalList, weight: 5},
	{kind: Read, weight: 7},
	{kind: LocalRead, weight: 2},
	{kind: Head, weight: 2},
	{kind: InOrder, weight: 4},
	{kind: SetDir, weight: 4},
}

// dirNames is kept small so that keys and directories collide. It includes a hidden name.
var dirNames = []string{"a", "b", "_x"}

const dirDepth = 3

// workDirs creates, fills, lists and removes directories in a small tree. Some requests are expected to fail, such as
// setting a value on a directory, creating a key under a key, or removing a non-empty directory.
func workDirs(s *session) {
	for s.next() {
		if s.oneIn(40) {
			s.readFromAllMembers(List, s.root)
			continue
		}
		o := Operation{Op: s.choose(dirKinds), Key: s.root}
		depth := 1 + s.rng.IntN(dirDepth)
		if (o.Op == List || o.Op == LocalList) && s.oneIn(2) {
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
	{kind: Read, weight: 12},
	{kind: LocalRead, weight: 8},
	{kind: List, weight: 6},
	{kind: LocalList, weight: 4},
	{kind: Write, weight: 18},
	{kind: Create, weight: 6},
	{kind: Update, weight: 6},
	{kind: CAS, weight: 10},
	{kind: Refresh, weight: 4},
	{kind: Delete, weight: 6},
	{kind: CAD, weight: 6},
	{kind: InOrder, weight: 4},
	{kind: MakeDir, weight: 3},
	{kind: SetDir, weight: 2},
	{kind: Head, weight: 2},
	{kind: RemoveDir, weight: 2},
	{kind: RemoveAll, weight: 3},
	{kind: Watch, weight: 4},
	{kind: Stream, weight: 1},
	{kind: Save, weight: 2},
	{kind: StaleSave, weight: 1},
}

var mixedPaths = []string{"/a", "/b", "/d", "/d/a", "/d/b", "/d/_x"}

// workMixed runs all kinds of operations on one small tree.
func workMixed(s *session) {
	last := make([]lastSeen, len(mixedPaths))
	for s.next() {
		if s.oneIn(20 * burstOneIn) {
			s.burst()
			continue
		}
		k := s.rng.IntN(len(mixedPaths))
		o := Operation{Op: s.choose(mixedKinds), Key: s.root + mixedPaths[k]}
		mixedDetails(s, &o, last[k])
		o = s.do(o)
		if o.Key == s.root+mixedPaths[k] {
			last[k].learn(&o)
		}
	}
}

func mixedDetails(s *session, o *Operation, last lastSeen) {
	switch o.Op {
	case CAS, CAD:
		if !s.condition(o, last) {
			o.Op = Write
		}
	case Refresh:
		o.TTL = 1 + s.rng.Int64N(6)
		if s.oneIn(2) {
			s.condition(o, last)
		}
	case InOrder, MakeDir, RemoveDir, RemoveAll:
		o.Key = s.root + "/d"
	case List, LocalList:
		o.Key = s.root
	case Save, StaleSave:
		o.Key = "/"
	case Watch, Stream: // start at a recent index to limit the number of events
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
