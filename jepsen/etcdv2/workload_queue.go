package etcdv2

import "holdfast/jepsen"

// backlog is the length of the queue at which clients stop appending, to keep the listings short.
const backlog = 8

// workQueue appends in-order keys to a directory, lists the directory, and deletes the first key by value, by index, or
// unconditionally. Even-numbered clients mostly append, and odd-numbered clients mostly delete.
func workQueue(s *Session) {
	length := 0
	appends := 70 - 50*(s.index%2)
	for s.Next() {
		if length < backlog && s.rng.IntN(100) < appends {
			s.do(jepsen.Operation{Op: jepsen.InOrder, Key: s.root, Arg: s.uniqueValue()})
			length++
			continue
		}
		list := jepsen.Operation{Op: jepsen.List, Key: s.root}
		if s.oneIn(8) {
			list.Op = jepsen.LocalList
		}
		list = s.do(list)
		length = len(list.Nodes)
		if length > 0 {
			take(s, &list.Nodes[0])
			length--
		}
	}
}

func take(s *Session, head *jepsen.ListedNode) {
	o := jepsen.Operation{Op: jepsen.CAD, Key: head.Key}
	switch p := s.rng.IntN(100); {
	case p < 45:
		o.Prev = head.Value
	case p < 80:
		o.PrevIndex = head.ModifiedIndex
	default:
		o.Op = jepsen.Delete
	}
	s.do(o)
}
