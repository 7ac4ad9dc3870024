package kernel

import (
	"strconv"
	"strings"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// The key operations behave like etcd's v2 store (server 3.4, etcdserver/api/v2store/store.go). The conformance tests
// compare them with a real server.

// deadline returns the deadline of the node that c writes, or 0 if c has no TTL.
func (s *State) deadline(c *KeyCommand) clustertime.Time {
	if !c.HasTTL {
		return 0
	}
	return max(s.clock.now+clustertime.Time(c.TTLSeconds)*clustertime.Second, 1)
}

func (s *State) set(c *KeyCommand) (*tree.Event, *Error) {
	if c.Path == "/" {
		return nil, s.newError(CodeRootReadOnly, "/")
	}
	old := s.tree.Get(c.Path)
	if old == nil {
		if c.Refresh {
			_, failure := resolve(&s.tree, c.Path, s.index)
			return nil, failure
		}
		if failure := s.checkNew(c, c.Path); failure != nil {
			return nil, failure
		}
	} else if old.Dir {
		return nil, s.newError(CodeNotFile, c.Path)
	} else if failure := s.checkOverwrite(c, old); failure != nil {
		return nil, failure
	}
	n := s.newNode(c, c.Path, old)
	if c.Refresh && !c.Dir {
		n.Value = old.Value
	}
	ev := s.event(tree.ActionSet, n.Modified, n, old)
	ev.Refresh = c.Refresh
	s.tree.Put(n)
	return ev, nil
}

// newNode returns the node that a set or create stores at path in place of old.
func (s *State) newNode(c *KeyCommand, path string, old *tree.Node) *tree.Node {
	index := s.nextIndex()
	n := &tree.Node{Created: index, Modified: index, Deadline: s.deadline(c), Dir: c.Dir}
	if old != nil {
		// Reuse the tree's string instead of copying the path.
		n.Path = old.Path
	} else {
		n.Path = strings.Clone(path)
	}
	if !c.Dir {
		n.Value = strings.Clone(c.Value)
	}
	return n
}

func (s *State) create(c *KeyCommand, path string) (*tree.Event, *Error) {
	if failure := s.checkCreate(c, path); failure != nil {
		return nil, failure
	}
	n := s.newNode(c, path, nil)
	s.tree.Put(n)
	return s.event(tree.ActionCreate, n.Modified, n, nil), nil
}

func (s *State) checkCreate(c *KeyCommand, path string) *Error {
	if path == "/" {
		return s.newError(CodeRootReadOnly, "/")
	}
	if s.tree.Get(path) != nil {
		return s.newError(CodeNodeExist, path)
	}
	return s.checkNew(c, path)
}

// checkParents returns the size of the missing parent directories of a new node, or an error if they cannot be created.
func (s *State) checkParents(path string) (int64, *Error) {
	ancestor, missing, missingBytes := s.tree.NearestAncestor(path)
	if ancestor != nil && !ancestor.Dir {
		return 0, s.newError(CodeNotDir, ancestor.Path)
	}
	if missingBytes > parentBytes+parentFactor*len(path) {
		return 0, s.newError(CodeInvalidField, "the key needs too many new parent directories; create some of them first")
	}
	return int64(missing*tree.ItemOverheadBytes + missingBytes), nil
}

// createInOrder creates a key in the directory c.Path. The key's name is the next store index, zero-padded to 20
// digits, so names sort in creation order.
func (s *State) createInOrder(c *KeyCommand) (*tree.Event, *Error) {
	digits := strconv.FormatUint(uint64(s.index+1), 10)
	path := strings.TrimSuffix(c.Path, "/") + "/" + "00000000000000000000"[len(digits):] + digits
	if !tree.ValidPath(path) {
		return nil, s.newError(CodeInvalidField, "path too long")
	}
	return s.create(c, path)
}

func (s *State) update(c *KeyCommand) (*tree.Event, *Error) {
	if c.Path == "/" {
		return nil, s.newError(CodeRootReadOnly, "/")
	}
	old, failure := resolve(&s.tree, c.Path, s.index)
	if failure != nil {
		return nil, failure
	}
	if old.Dir && c.Value != "" {
		return nil, s.newError(CodeNotFile, c.Path)
	}
	// The API layer cannot do this check, because a key may become a directory before the command is applied.
	if old.Dir && !c.Recursive && s.access.Enabled {
		return nil, s.newError(CodeUnauthorized, "Insufficient credentials")
	}
	if failure := s.checkOverwrite(c, old); failure != nil {
		return nil, failure
	}
	index := s.nextIndex()
	n := *old
	n.Deadline = s.deadline(c)
	reported := &n
	if old.Dir {
		// As in etcd, the directory keeps its modifiedIndex, but the response shows the
		// new index.
		stored := n
		s.tree.Put(&stored)
		n.Modified = index
	} else {
		n.Modified = index
		if !c.Refresh {
			n.Value = strings.Clone(c.Value)
		}
		s.tree.Put(reported)
	}
	ev := s.event(tree.ActionUpdate, index, reported, old)
	ev.Refresh = c.Refresh
	return ev, nil
}

func (s *State) compareAndSwap(c *KeyCommand) (*tree.Event, *Error) {
	old, failure := s.compareForSwap(c)
	if failure == nil {
		failure = s.checkOverwrite(c, old)
	}
	if failure != nil {
		return nil, failure
	}
	n := *old
	n.Modified = s.nextIndex()
	n.Deadline = s.deadline(c)
	if !c.Refresh {
		n.Value = strings.Clone(c.Value)
	}
	s.tree.Put(&n)
	ev := s.event(tree.ActionCompareAndSwap, n.Modified, &n, old)
	ev.Refresh = c.Refresh
	return ev, nil
}

// compareForSwap is like compare, but rejects the root with the code that etcd uses for a compare-and-swap.
func (s *State) compareForSwap(c *KeyCommand) (*tree.Node, *Error) {
	if c.Path == "/" {
		return nil, s.newError(CodeRootReadOnly, "/")
	}
	return s.compare(c)
}

// compare returns the key at c.Path if it meets the command's conditions.
func (s *State) compare(c *KeyCommand) (*tree.Node, *Error) {
	if c.Path == "/" {
		return nil, s.newError(CodeNotFile, "/")
	}
	n, failure := resolve(&s.tree, c.Path, s.index)
	if failure != nil {
		return nil, failure
	}
	if n.Dir {
		return nil, s.newError(CodeNotFile, c.Path)
	}
	if c.matches(n) {
		return n, nil
	}
	causes := make([]string, 0, 2)
	if c.PrevValue != "" && c.PrevValue != n.Value {
		causes = append(causes, "["+c.PrevValue+" != "+n.Value+"]")
	}
	if c.PrevIndex != 0 && c.PrevIndex != n.Modified {
		causes = append(causes,
			"["+strconv.FormatUint(uint64(c.PrevIndex), 10)+" != "+strconv.FormatUint(uint64(n.Modified), 10)+"]")
	}
	return nil, s.newError(CodeTestFailed, strings.Join(causes, " "))
}

func (c *KeyCommand) matches(n *tree.Node) bool {
	return (c.PrevValue == "" || c.PrevValue == n.Value) && (c.PrevIndex == 0 || c.PrevIndex == n.Modified)
}

func (s *State) delete(c *KeyCommand) (*tree.Event, *Error) {
	if c.Path == "/" {
		return nil, s.newError(CodeRootReadOnly, "/")
	}
	old, failure := resolve(&s.tree, c.Path, s.index)
	if failure != nil {
		return nil, failure
	}
	if old.Dir && !c.Dir && !c.Recursive {
		return nil, s.newError(CodeNotFile, c.Path)
	}
	if old.Dir && !c.Recursive && s.tree.HasChildren(c.Path) {
		return nil, s.newError(CodeDirNotEmpty, c.Path)
	}
	return s.remove(tree.ActionDelete, old), nil
}

func (s *State) compareAndDelete(c *KeyCommand) (*tree.Event, *Error) {
	old, failure := s.compare(c)
	if failure != nil {
		return nil, failure
	}
	return s.remove(tree.ActionCompareAndDelete, old), nil
}

// remove removes a node and all its descendants.
func (s *State) remove(a tree.Action, old *tree.Node) *tree.Event {
	index := s.nextIndex()
	s.tree.Delete(old.Path)
	gone := &tree.Node{Path: old.Path, Created: old.Created, Modified: index, Dir: old.Dir}
	return s.event(a, index, gone, old)
}

// checkGrowth is like Usage.Check, but sets the index of the error.
func (s *State) checkGrowth(growth int64) *Error {
	failure := s.Usage().Check(growth)
	if failure != nil {
		failure.Index = s.index
	}
	return failure
}

// checkOverwrite checks the quota for a command that replaces an existing node.
func (s *State) checkOverwrite(c *KeyCommand, old *tree.Node) *Error {
	if c.Refresh {
		return nil
	}
	return s.checkGrowth(int64(len(c.storedValue()) - len(old.Value)))
}

// checkNew checks the parents and the quota for a command that adds a node at path.
func (s *State) checkNew(c *KeyCommand, path string) *Error {
	parents, failure := s.checkParents(path)
	if failure != nil {
		return failure
	}
	return s.checkGrowth(parents + tree.ItemSize(path, c.storedValue()))
}

// resolve returns the node at path. If there is none, the error reports the first obstacle on a walk from the root: a
// missing component, or a key in place of a directory.
func resolve(t *tree.Tree, path string, index tree.Index) (*tree.Node, *Error) {
	if n := t.Get(path); n != nil {
		return n, nil
	}
	for i := 1; i < len(path); i++ {
		if path[i] != '/' {
			continue
		}
		n := t.Get(path[:i])
		if n == nil {
			return nil, &Error{Code: CodeKeyNotFound, Cause: path[:i], Index: index}
		}
		if !n.Dir {
			return nil, &Error{Code: CodeNotDir, Cause: path[:i], Index: index}
		}
	}
	return nil, &Error{Code: CodeKeyNotFound, Cause: path, Index: index}
}
