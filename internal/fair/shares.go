package fair

import (
	"container/list"
	"fmt"
	"iter"

	"holdfast/internal/invariant"
)

// Shares records which client holds which items. The zero value is empty. It is not safe for concurrent use. Results
// never depend on map iteration order, because the simulator requires determinism.
type Shares[T any] struct{ root Share[T] }

// Share is a node of the tree in Shares, whose levels are users, hosts, origins and items.
type Share[T any] struct {
	item     T
	name     string
	weight   int // total weight of the subtree
	parent   *Share[T]
	element  *list.Element // this node's element in parent.children
	children list.List     // elements are *Share[T], oldest first
	byName   map[string]*Share[T]
}

// Add records that c holds an item of the given weight, and returns a handle to pass to Remove.
func (s *Shares[T]) Add(c Client, item T, weight int) *Share[T] {
	leaf := s.root.group(c.User).group(c.Host).group(c.Origin).adopt(&Share[T]{item: item})
	for n := leaf; n != nil; n = n.parent {
		n.weight += weight
	}
	return leaf
}

// group returns the child with the given name, creating it if necessary.
func (n *Share[T]) group(name string) *Share[T] {
	if n.byName == nil {
		n.byName = map[string]*Share[T]{}
	}
	if n.byName[name] == nil {
		n.byName[name] = n.adopt(&Share[T]{name: name})
	}
	return n.byName[name]
}

func (n *Share[T]) adopt(child *Share[T]) *Share[T] {
	child.parent, child.element = n, n.children.PushBack(child)
	return child
}

// Remove removes an item, and reports whether it was still present. The handle may be nil.
func (s *Shares[T]) Remove(leaf *Share[T]) bool {
	if leaf == nil || leaf.parent == nil {
		return false
	}

	// Subtract the item's weight from its ancestors, and unlink each node that has no children left.
	for n := leaf; n.parent != nil; n = n.parent {
		n.parent.weight -= leaf.weight
		if n.children.Len() == 0 {
			n.parent.children.Remove(n.element)
			delete(n.parent.byName, n.name)
		}
	}
	invariant.Check(leaf.verify)
	leaf.parent = nil
	return true
}

// Update changes the weight of an item that is present, and makes it its client's newest item.
func (s *Shares[T]) Update(leaf *Share[T], weight int) {
	change := weight - leaf.weight
	for n := leaf; n != nil; n = n.parent {
		n.weight += change
	}
	leaf.parent.children.MoveToBack(leaf.element)
	invariant.Check(leaf.verify)
}

// verify recomputes the weights and the name indexes of a node's ancestors.
func (n *Share[T]) verify() error {
	for group := n.parent; group != nil; group = group.parent {
		if group.byName != nil && len(group.byName) != group.children.Len() {
			return fmt.Errorf("shares: %q has %d names for %d children", group.name, len(group.byName), group.children.Len())
		}
		if group.children.Len() > invariant.MaxItems {
			continue
		}
		weight := 0
		for e := group.children.Front(); e != nil; e = e.Next() {
			weight += e.Value.(*Share[T]).weight
		}
		if weight != group.weight {
			return fmt.Errorf("shares: %q has weight %d, want %d", group.name, group.weight, weight)
		}
	}
	return nil
}

// Total returns the weight of all items.
func (s *Shares[T]) Total() int { return s.root.weight }

// Held returns the weight of a client's items.
func (s *Shares[T]) Held(c Client) int {
	return s.root.child(c.User).child(c.Host).child(c.Origin).total()
}

func (n *Share[T]) child(name string) *Share[T] {
	if n == nil {
		return nil
	}
	return n.byName[name]
}

func (n *Share[T]) total() int {
	if n == nil {
		return 0
	}
	return n.weight
}

// Largest selects the client to preempt in favor of c, and returns its items, oldest first. It picks the largest origin
// on the largest host of the largest user, preferring c in a tie. lead is how much more that client holds than c, at
// the first of these levels at which they differ.
func (s *Shares[T]) Largest(c Client) (items iter.Seq[T], lead int) {
	if s.root.children.Len() == 0 {
		return s.All(), 0
	}
	n, lead := s.largest(c)
	return func(yield func(T) bool) { n.walk(yield) }, lead
}

// NewestOfLargest is like Largest, but returns only the newest item. s must not be empty.
func (s *Shares[T]) NewestOfLargest(c Client) (item T, lead int) {
	n, lead := s.largest(c)
	return n.children.Back().Value.(*Share[T]).item, lead
}

func (s *Shares[T]) largest(c Client) (n *Share[T], lead int) {
	n = &s.root
	same := true // n is one of c's own nodes
	for _, name := range [...]string{c.User, c.Host, c.Origin} {
		if !same {
			n = n.largestChild(nil)
			continue
		}
		own := n.child(name)
		n = n.largestChild(own)
		same = n == own
		lead = n.weight - own.total()
	}
	return n, lead
}

// largestChild returns the child with the most weight, or nil if n has no children. A tie goes to preferred, which may
// be nil, and otherwise to the first child.
func (n *Share[T]) largestChild(preferred *Share[T]) *Share[T] {
	largest := preferred
	for e := n.children.Front(); e != nil; e = e.Next() {
		child := e.Value.(*Share[T])
		if largest == nil || child.weight > largest.weight {
			largest = child
		}
	}
	return largest
}

// All returns an iterator over the items of all clients.
func (s *Shares[T]) All() iter.Seq[T] { return func(yield func(T) bool) { s.root.walk(yield) } }

// walk calls yield for each item in the subtree of n. It stops and returns false as soon as yield does.
func (n *Share[T]) walk(yield func(T) bool) bool {
	isItem := n.parent != nil && n.children.Len() == 0 // an empty root has no children either
	if isItem {
		return yield(n.item)
	}
	for e := n.children.Front(); e != nil; e = e.Next() {
		if !e.Value.(*Share[T]).walk(yield) {
			return false
		}
	}
	return true
}

// peekNext returns the item that popNext would remove. s must not be empty.
func (s *Shares[T]) peekNext() T {
	n := &s.root
	for n.children.Len() > 0 {
		n = n.children.Front().Value.(*Share[T])
	}
	return n.item
}

// popNext removes and returns the oldest item of the next client in round-robin order. s must not be empty.
func (s *Shares[T]) popNext() T {
	// At each level, descend into the first child and move it to the back, so that its siblings come first next time.
	n := &s.root
	for n.children.Len() > 0 {
		first := n.children.Front()
		n.children.MoveToBack(first)
		n = first.Value.(*Share[T])
	}
	s.Remove(n)
	return n.item
}
