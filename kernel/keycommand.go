package kernel

import "fmt"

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

func (o Op) conditional() bool {
	return o == OpCreate || o == OpCompareAndSwap || o == OpCompareAndDelete
}

// KeyCommand writes or deletes a key or directory of the v2 store. An operation ignores the fields that it does not need.
type KeyCommand struct {
	Op Op
	// Path is the canonical path of the key or directory; see [ValidPath].
	Path string
	// Value is the value to write, at most MaxValueBytes.
	Value string
	// Dir declares that Path is a directory: a set or create makes one, and a delete accepts an empty one.
	Dir bool
	// Recursive allows the command to affect the descendants of a directory. Deleting a non-empty directory requires it.
	// So does updating a directory while authentication is on, because its TTL applies to everything below it.
	Recursive bool
	// Refresh renews only the TTL: the value is kept, and watchers are not notified.
	Refresh bool
	// TTLSeconds is the TTL if HasTTL is true, from 0 (expire immediately) to MaxTTLSeconds. Without HasTTL the node
	// never expires.
	HasTTL     bool
	TTLSeconds uint64
	// PrevValue and PrevIndex are the conditions of a compare operation. As in etcd, "" and 0 match anything.
	PrevValue string
	PrevIndex StoreIndex
	// AccessRevision is the Access.Revision that authorized the command. While authentication is on, the command is
	// rejected with CodeAccessChanged if that revision is no longer current.
	AccessRevision uint64
}

// keyCommandOverhead bounds the encoded size of a KeyCommand without the contents of its strings.
const keyCommandOverhead = 48

func (k *KeyCommand) opcode() opcode { return familyKeys | opcode(k.Op) }

func (k *KeyCommand) fields(c *codec) {
	c.require(k.Op.valid(), "unknown key operation")
	number(c, &k.AccessRevision)
	c.flags(&k.Dir, &k.Recursive, &k.Refresh, &k.HasTTL)
	c.text("path", &k.Path, MaxPathBytes)
	c.check(checkPath(k.Path))
	c.text("value", &k.Value, MaxValueBytes)
	number(c, &k.TTLSeconds)
	c.text("value", &k.PrevValue, MaxValueBytes)
	number(c, &k.PrevIndex)
	if k.TTLSeconds > MaxTTLSeconds {
		c.check(fmt.Errorf("TTL of %d seconds is %w of %d", k.TTLSeconds, ErrLimit, int64(MaxTTLSeconds)))
	}
}

func (k *KeyCommand) apply(s *State) Result {
	failure := s.access.checkRevision(k.AccessRevision)
	if failure != nil {
		return Result{Err: failure}
	}
	var ev *Event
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
	if len(path) > MaxPathBytes {
		return fmt.Errorf("path of %d bytes is %w of %d", len(path), ErrLimit, MaxPathBytes)
	}
	depth, canonical := countComponents(path)
	if !canonical {
		return fmt.Errorf("path %.100q: %w; use a path such as /a/b", path, ErrMalformed)
	}
	if depth > MaxDepth {
		return fmt.Errorf("path depth of %d is %w of %d", depth, ErrLimit, MaxDepth)
	}
	return nil
}

// Expire removes up to MaxExpirePerCommand nodes whose deadline has passed in cluster time, earliest first. An expired
// directory is removed with its descendants, even if they have later deadlines.
type Expire struct{}

func (*Expire) opcode() opcode { return opExpire }
func (*Expire) fields(*codec)  {}

func (*Expire) apply(s *State) Result {
	s.expire()
	return Result{}
}

// storedValue returns the value that a write stores. Only a set or a create can create a directory, which has no value.
func (k *KeyCommand) storedValue() string {
	if k.Dir && k.Op != OpUpdate && k.Op != OpCompareAndSwap {
		return ""
	}
	return k.Value
}
