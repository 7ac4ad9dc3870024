package jepsen

var dirKinds = []chosen{
	{MakeDir, 16}, {Write, 22}, {Create, 6}, {Update, 4}, {Delete, 8}, {RemoveDir, 10}, {RemoveAll, 7},
	{List, 12}, {LocalList, 5}, {Read, 7}, {LocalRead, 2}, {Head, 2}, {InOrder, 4}, {SetDir, 4},
}

// dirNames is kept small so that keys and directories collide. It includes a hidden name.
var dirNames = []string{"a", "b", "_x"}

const dirDepth = 3

// workDirs creates, fills, lists and removes directories in a small tree. Some requests are expected to fail, such as
// setting a value on a directory, creating a key under a key, or removing a non-empty directory.
func workDirs(s *session) {
	for s.next() {
		if s.oneIn(40) {
			s.everywhere(List, s.root)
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
			o.Arg = s.fresh()
		}
		s.do(o)
	}
}

var mixedKinds = []chosen{
	{Read, 12}, {LocalRead, 8}, {List, 6}, {LocalList, 4}, {Write, 18}, {Create, 6}, {Update, 6}, {CAS, 10}, {Refresh, 4},
	{Delete, 6}, {CAD, 6}, {InOrder, 4}, {MakeDir, 3}, {SetDir, 2}, {Head, 2}, {RemoveDir, 2}, {RemoveAll, 3}, {Watch, 4}, {Stream, 1},
	{Save, 2}, {StaleSave, 1},
}

var mixedPaths = []string{"/a", "/b", "/d", "/d/a", "/d/b", "/d/_x"}

// workMixed runs all kinds of operations on one small tree.
func workMixed(s *session) {
	last := make([]seen, len(mixedPaths))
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

func mixedDetails(s *session, o *Operation, last seen) {
	switch o.Op {
	case CAS, CAD:
		if !s.condition(o, last) {
			o.Op = Write
		}
	case Refresh:
		if o.TTL = 1 + s.rng.Int64N(6); s.oneIn(2) {
			s.condition(o, last)
		}
	case InOrder, MakeDir, RemoveDir, RemoveAll:
		o.Key = s.root + "/d"
	case List, LocalList:
		o.Key = s.root
	case Save, StaleSave:
		o.Key = "/"
	case Watch, Stream: // start at a recent index to limit the number of events
		o.Key, o.Recursive, o.WaitIndex = s.root, true, s.latest+1-min(s.latest, s.rng.Uint64N(12))
	}
	if writes(o.Op) {
		o.Arg = s.fresh()
		if s.oneIn(8) {
			o.TTL = 1 + s.rng.Int64N(6)
		}
	}
}
