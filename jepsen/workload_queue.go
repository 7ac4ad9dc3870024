package jepsen

// backlog is the length of the queue at which clients stop appending, to keep the listings short.
const backlog = 8

// workQueue appends in-order keys to a directory, lists the directory, and deletes the first key by value, by index, or
// unconditionally. Even-numbered clients mostly append, and odd-numbered clients mostly delete.
func workQueue(s *session) {
	length := 0
	appends := 70 - 50*(s.index%2)
	for s.next() {
		if length < backlog && s.rng.IntN(100) < appends {
			s.do(Operation{Op: InOrder, Key: s.root, Arg: s.uniqueValue()})
			length++
			continue
		}
		list := Operation{Op: List, Key: s.root}
		if s.oneIn(8) {
			list.Op = LocalList
		}
		list = s.do(list)
		length = len(list.Nodes)
		if length > 0 {
			take(s, &list.Nodes[0])
			length--
		}
	}
}

func take(s *session, head *ListedNode) {
	o := Operation{Op: CAD, Key: head.Key}
	switch p := s.rng.IntN(100); {
	case p < 45:
		o.Prev = head.Value
	case p < 80:
		o.PrevIndex = head.ModifiedIndex
	default:
		o.Op = Delete
	}
	s.do(o)
}
