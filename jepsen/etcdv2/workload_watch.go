package etcdv2

import "holdfast/jepsen"

var mutationKinds = []weightedKind{
	{kind: jepsen.Write, weight: 45},
	{kind: jepsen.Create, weight: 8},
	{kind: jepsen.Update, weight: 8},
	{kind: jepsen.Delete, weight: 12},
	{kind: jepsen.MakeDir, weight: 5},
	{kind: jepsen.RemoveAll, weight: 8},
	{kind: jepsen.InOrder, weight: 8},
	{kind: jepsen.Refresh, weight: 6},
}

var mutationPaths = []string{"/a", "/b", "/d/a", "/d/b", "/d/_x", "/d/e/a"}

// pausedStreamOneIn is the inverse probability that a misbehaving watcher stops reading for a while.
const pausedStreamOneIn = 3

// workWatch watches the directories of this and other workloads. If there are several clients, the first generates
// events for the others.
func workWatch(s *Session) {
	if s.index == 0 && s.env.Clients > 1 {
		s.mutateTree()
		return
	}
	for s.Next() {
		if s.oneIn(burstOneIn) {
			s.burst()
			continue
		}
		if c := &s.misbehavior; c.rng != nil && c.oneIn(pausedStreamOneIn) {
			s.streamAll(jepsen.Pauses)
			continue
		}
		w := &watcher{Session: s}
		w.target()
		if !w.begin() {
			continue
		}
		if s.oneIn(4) {
			w.follow(jepsen.Stream, 1+s.rng.IntN(2))
		} else {
			w.follow(jepsen.Watch, 2+s.rng.IntN(8))
		}
	}
}

// mutateTree modifies a small tree, generating both visible and hidden events.
func (s *Session) mutateTree() {
	for s.Next() {
		o := jepsen.Operation{Op: s.choose(mutationKinds), Key: s.root + pick(s, mutationPaths)}
		switch o.Op {
		case jepsen.MakeDir, jepsen.RemoveAll, jepsen.InOrder:
			o.Key = s.root + pick(s, []string{"/d", "/d/e"})
		case jepsen.Refresh:
			o.TTL = s.lifetime()
		}
		if writes(o.Op) {
			o.Arg = s.uniqueValue()
			if s.oneIn(6) {
				o.TTL = 1 + s.rng.Int64N(2)
			}
		}
		s.do(o)
	}
}

// watcher is a session that issues a series of watches on one key.
type watcher struct {
	*Session
	key       string
	recursive bool
	from      uint64 // waitIndex of the next watch
}

func (w *watcher) target() {
	of := pick(w.Session, keyWorkloads())
	w.key = "/" + of.Name
	w.recursive = true
	if w.oneIn(2) {
		w.key = w.root
	}
	switch p := w.rng.IntN(100); {
	case p < 5:
		w.key = "/"
	case p < 30 && w.key == w.root:
		w.key, w.recursive = w.key+pick(w.Session, mutationPaths), w.oneIn(3)
	case p < 30 && of.keys > 0:
		w.key, w.recursive = w.key+"/0", w.oneIn(3)
	case p < 35: // non-recursive: only changes to the directory itself
		w.recursive = false
	}
}

// begin picks a random start index. It returns false if the current index is needed but cannot be read.
func (w *watcher) begin() bool {
	p := w.rng.IntN(100)
	if p < 15 {
		return true // start at the next event
	}
	look := w.do(jepsen.Operation{Op: jepsen.LocalRead, Key: w.key})
	if look.EtcdIndex == 0 {
		return false
	}
	w.from = look.EtcdIndex + 1
	back := uint64(0)
	switch {
	case p < 55: // start immediately after the read
	case p < 80:
		back = w.rng.Uint64N(40)
	case p < 88: // start near the oldest event in the ring
		back = uint64(w.env.Ring) + w.rng.Uint64N(20)
		back -= min(back, 10)
	case p < 95:
		back = w.from - 1
	default: // start at a future index
		w.from += 1 + w.rng.Uint64N(20)
	}
	w.from -= min(back, w.from-1)
	return true
}

// follow issues a series of watches, each resuming after the previous one, and occasionally switches members.
func (w *watcher) follow(k jepsen.Kind, times int) {
	for range times {
		o := w.do(jepsen.Operation{
			Op:           k,
			Key:          w.key,
			WatchOptions: jepsen.WatchOptions{Recursive: w.recursive, WaitIndex: w.from},
		})
		switch {
		case len(o.Events) > 0:
			w.from = o.Events[len(o.Events)-1].Index + 1
		case o.ErrorCode != 0 && o.EtcdIndex != 0: // the index was evicted from the event ring
			w.from = o.EtcdIndex + 1
		}
		if w.oneIn(6) {
			w.move()
		}
		if !w.Next() {
			return
		}
	}
}
