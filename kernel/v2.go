package kernel

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/internal/wire"
	"holdfast/kernel/tree"
)

// Op is the operation of a [KeyCommand].
type Op uint8

// The write operations of etcd's v2 store. The numbers are part of the encoding.
const (
	OpSet              Op = 1
	OpCreate           Op = 2
	OpCreateInOrder    Op = 3
	OpUpdate           Op = 4
	OpCompareAndSwap   Op = 5
	OpDelete           Op = 6
	OpCompareAndDelete Op = 7
)

func (o Op) valid() bool { return o >= OpSet && o <= OpCompareAndDelete }

// KeyCommand writes or deletes a key or directory of the v2 store. An operation ignores the fields that it does not
// need.
type KeyCommand struct {
	Op Op
	// Path is the canonical path of the key or directory; see [tree.ValidPath].
	Path string
	// Value is the value to write, at most tree.MaxValueBytes.
	Value string
	// Dir declares that Path is a directory: a set or create makes one, and a delete accepts an empty one.
	Dir bool
	// Recursive allows the command to affect the descendants of a directory. Deleting a non-empty directory requires
	// it. So does updating a directory while authentication is on, because its TTL applies to everything below it.
	Recursive bool
	// Refresh renews only the TTL: the value is kept, and watchers are not notified.
	Refresh bool
	// TTLSeconds is the TTL if HasTTL is true, from 0 (expire immediately) to clustertime.MaxTTLSeconds. Without HasTTL
	// the node never expires.
	HasTTL     bool
	TTLSeconds uint64
	// PrevValue and PrevIndex are the conditions of a compare operation. As in etcd, "" and 0 match anything.
	PrevValue string
	PrevIndex tree.Index
	// AccessRevision is the Access.Revision that authorized the command. While authentication is on, the command is
	// rejected with CodeAccessChanged if that revision is no longer current.
	AccessRevision uint64
}

// keyCommandOverhead bounds the encoded size of a KeyCommand without the contents of its strings.
const keyCommandOverhead = 48

func (k *KeyCommand) opcode() opcode { return familyKeys | opcode(k.Op) }

const (
	keyDir = 1 << iota
	keyRecursive
	keyRefresh
	keyHasTTL
	keyFlagsEnd
)

// fields encodes or decodes k, and validates it. It runs on every write, so it bypasses the codec's helpers, which would
// add about 50 ns in each direction.
func (k *KeyCommand) fields(c *codec) {
	if c.decoding {
		k.readFields(c)
	} else {
		c.out = k.appendFields(c.out)
	}
	c.check(k.validate())
}

// readFields decodes the output of appendFields. The decoded strings point into the input.
func (k *KeyCommand) readFields(c *codec) {
	k.AccessRevision = c.Uvarint()

	flags := c.Byte()
	c.require(flags < keyFlagsEnd, "unknown flags")
	k.Dir = flags&keyDir != 0
	k.Recursive = flags&keyRecursive != 0
	k.Refresh = flags&keyRefresh != 0
	k.HasTTL = flags&keyHasTTL != 0

	k.Path = c.SharedString(MaxCommandBytes)
	k.Value = c.SharedString(MaxCommandBytes)
	k.TTLSeconds = c.Uvarint()
	k.PrevValue = c.SharedString(MaxCommandBytes)
	k.PrevIndex = tree.Index(c.Uvarint())
}

// appendFields appends the encoding of all fields except Op, which is part of the opcode.
func (k *KeyCommand) appendFields(b []byte) []byte {
	flags := wire.FlagIf(k.Dir, keyDir) |
		wire.FlagIf(k.Recursive, keyRecursive) |
		wire.FlagIf(k.Refresh, keyRefresh) |
		wire.FlagIf(k.HasTTL, keyHasTTL)

	b = binary.AppendUvarint(b, k.AccessRevision)
	b = append(b, flags)
	b = wire.AppendString(b, k.Path)
	b = wire.AppendString(b, k.Value)
	b = binary.AppendUvarint(b, k.TTLSeconds)
	b = wire.AppendString(b, k.PrevValue)
	return binary.AppendUvarint(b, uint64(k.PrevIndex))
}

// validate checks the constraints of the command that do not depend on the store.
func (k *KeyCommand) validate() error {
	longestValue := max(len(k.Value), len(k.PrevValue))
	switch {
	case !k.Op.valid():
		return fmt.Errorf("key operation %d: %w", k.Op, ErrMalformed)
	case longestValue > tree.MaxValueBytes:
		return fmt.Errorf("value of %d bytes is %w of %d", longestValue, ErrLimit, tree.MaxValueBytes)
	case k.TTLSeconds > clustertime.MaxTTLSeconds:
		return fmt.Errorf("TTL of %d seconds is %w of %d", k.TTLSeconds, ErrLimit, int64(clustertime.MaxTTLSeconds))
	}
	return checkPath(k.Path)
}

// apply executes the operation if its authorization is still current, counts it in the statistics, and emits its event.
func (k *KeyCommand) apply(s *State) Result {
	failure := s.checkAccessRevision(k.AccessRevision)
	if failure != nil {
		return Result{Err: failure}
	}

	var ev *tree.Event
	switch k.Op {
	case OpSet:
		ev, failure = s.set(k)
	case OpCreate:
		ev, failure = s.create(k, k.Path)
	case OpCreateInOrder:
		ev, failure = s.createInOrder(k)
	case OpUpdate:
		ev, failure = s.update(k)
	case OpCompareAndSwap:
		ev, failure = s.compareAndSwap(k)
	case OpDelete:
		ev, failure = s.delete(k)
	case OpCompareAndDelete:
		ev, failure = s.compareAndDelete(k)
	}

	s.stats.count(k, failure)
	if failure != nil {
		return Result{Err: failure}
	}
	return s.emit(ev)
}

// checkPath returns an error if path is not canonical or exceeds the limits.
func checkPath(path string) error {
	if len(path) > tree.MaxPathBytes {
		return fmt.Errorf("path of %d bytes is %w of %d", len(path), ErrLimit, tree.MaxPathBytes)
	}
	depth, canonical := tree.CountComponents(path)
	if !canonical {
		return fmt.Errorf("path %.100q: %w; use a path such as /a/b", path, ErrMalformed)
	}
	if depth > tree.MaxDepth {
		return fmt.Errorf("path depth of %d is %w of %d", depth, ErrLimit, tree.MaxDepth)
	}
	return nil
}

// storedValue returns the value that the command stores, or "" if it creates a directory.
func (k *KeyCommand) storedValue() string {
	mayCreate := k.Op != OpUpdate && k.Op != OpCompareAndSwap
	if k.Dir && mayCreate {
		return ""
	}
	return k.Value
}

// The key operations behave like etcd's v2 store (server 3.4, etcdserver/api/v2store/store.go). The conformance tests
// compare them with a real server.

// deadline returns the deadline of the node that c writes, or 0 if c has no TTL.
func (s *State) deadline(c *KeyCommand) clustertime.Time {
	if !c.HasTTL {
		return 0
	}
	ttl := clustertime.Time(c.TTLSeconds) * clustertime.Second
	return max(s.clock.now+ttl, 1) // 0 would mean never
}

// set creates or replaces the node at c.Path. It cannot replace a directory. A refresh keeps the value, and requires
// that the key exists.
func (s *State) set(c *KeyCommand) (*tree.Event, *Error) {
	if c.Path == "/" {
		return nil, s.newError(CodeRootReadOnly, "/")
	}

	old := s.tree.Get(c.Path)
	var failure *Error
	switch {
	case old == nil && c.Refresh:
		// There is nothing to refresh. resolve reports which part of the path is missing.
		_, failure = resolve(&s.tree, c.Path, s.index)
	case old == nil:
		failure = s.checkNew(c, c.Path)
	case old.Dir:
		failure = s.newError(CodeNotFile, c.Path)
	default:
		failure = s.checkOverwrite(c, old)
	}
	if failure != nil {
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

	// The strings of a command point into its log entry, which the node must not retain.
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
	if path == "/" {
		return nil, s.newError(CodeRootReadOnly, "/")
	}
	if s.tree.Get(path) != nil {
		return nil, s.newError(CodeNodeExist, path)
	}
	if failure := s.checkNew(c, path); failure != nil {
		return nil, failure
	}
	n := s.newNode(c, path, nil)
	s.tree.Put(n)
	return s.event(tree.ActionCreate, n.Modified, n, nil), nil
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
	padding := "00000000000000000000"[len(digits):]
	path := strings.TrimSuffix(c.Path, "/") + "/" + padding + digits
	if !tree.ValidPath(path) {
		return nil, s.newError(CodeInvalidField, "path too long")
	}
	return s.create(c, path)
}

// update changes the value and the TTL of an existing key, or the TTL of an existing directory.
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
	// A directory's TTL affects everything below it, so the client must be authorized for all of that. The API layer
	// cannot do this check, because a key may become a directory before the command is applied.
	if old.Dir && !c.Recursive && s.access.Enabled {
		return nil, s.newError(CodeUnauthorized, "Insufficient credentials")
	}
	if failure := s.checkOverwrite(c, old); failure != nil {
		return nil, failure
	}

	updated := *old
	updated.Modified = s.nextIndex()
	updated.Deadline = s.deadline(c)
	if old.Dir {
		// As in etcd, the stored directory keeps its modifiedIndex, although the event shows the new one.
		stored := updated
		stored.Modified = old.Modified
		s.tree.Put(&stored)
	} else {
		if !c.Refresh {
			updated.Value = strings.Clone(c.Value)
		}
		s.tree.Put(&updated)
	}

	ev := s.event(tree.ActionUpdate, updated.Modified, &updated, old)
	ev.Refresh = c.Refresh
	return ev, nil
}

// compareAndSwap updates a key if it meets the command's conditions. A refresh renews only the TTL.
func (s *State) compareAndSwap(c *KeyCommand) (*tree.Event, *Error) {
	if c.Path == "/" {
		return nil, s.newError(CodeRootReadOnly, "/")
	}
	old, failure := s.compare(c)
	if failure != nil {
		return nil, failure
	}
	if failure := s.checkOverwrite(c, old); failure != nil {
		return nil, failure
	}

	updated := *old
	updated.Modified = s.nextIndex()
	updated.Deadline = s.deadline(c)
	if !c.Refresh {
		updated.Value = strings.Clone(c.Value)
	}
	s.tree.Put(&updated)
	ev := s.event(tree.ActionCompareAndSwap, updated.Modified, &updated, old)
	ev.Refresh = c.Refresh
	return ev, nil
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

	failure = s.newError(CodeTestFailed, "")
	if c.PrevValue != "" && c.PrevValue != n.Value {
		failure.WantValue = strings.Clone(c.PrevValue) // the result must not retain the entry
		failure.GotValue = n.Value
	}
	if c.PrevIndex != 0 && c.PrevIndex != n.Modified {
		want := strconv.FormatUint(uint64(c.PrevIndex), 10)
		got := strconv.FormatUint(uint64(n.Modified), 10)
		failure.Cause = "[" + want + " != " + got + "]"
	}
	return nil, failure
}

func (c *KeyCommand) matches(n *tree.Node) bool {
	valueMatches := c.PrevValue == "" || c.PrevValue == n.Value
	indexMatches := c.PrevIndex == 0 || c.PrevIndex == n.Modified
	return valueMatches && indexMatches
}

// delete removes a key or a directory. An empty directory requires c.Dir or c.Recursive, and any other directory
// requires c.Recursive.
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

	// Check each ancestor, which is the part of the path before a slash.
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
