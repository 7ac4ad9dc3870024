package kernel

import (
	"encoding/binary"
	"fmt"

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

func (o Op) conditional() bool {
	return o == OpCreate || o == OpCompareAndSwap || o == OpCompareAndDelete
}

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
	// TTLSeconds is the TTL if HasTTL is true, from 0 (expire immediately) to clustertime.MaxTTLSeconds. Without HasTTL the node
	// never expires.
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

// fields encodes or decodes k. It runs on every write, so it bypasses the codec's helpers, which would add about 50 ns
// in each direction. Decoded strings point into the input.
func (k *KeyCommand) fields(c *codec) {
	if c.decoding {
		k.AccessRevision = c.Uvarint()
		flags := c.Byte()
		c.require(flags < keyFlagsEnd, "unknown flags")
		k.Dir = flags&keyDir != 0
		k.Recursive = flags&keyRecursive != 0
		k.Refresh = flags&keyRefresh != 0
		k.HasTTL = flags&keyHasTTL != 0
		k.Path = c.String(MaxCommandBytes, false)
		k.Value = c.String(MaxCommandBytes, false)
		k.TTLSeconds = c.Uvarint()
		k.PrevValue = c.String(MaxCommandBytes, false)
		k.PrevIndex = tree.Index(c.Uvarint())
	} else {
		b := binary.AppendUvarint(c.out, k.AccessRevision)
		b = append(b,
			wire.FlagIf(k.Dir, keyDir)|wire.FlagIf(k.Recursive, keyRecursive)|wire.FlagIf(k.Refresh, keyRefresh)|wire.FlagIf(k.HasTTL,
				keyHasTTL))
		b = binary.AppendUvarint(wire.AppendString(wire.AppendString(b, k.Path), k.Value), k.TTLSeconds)
		c.out = binary.AppendUvarint(wire.AppendString(b, k.PrevValue), uint64(k.PrevIndex))
	}
	c.check(k.validate())
}

func (k *KeyCommand) validate() error {
	switch size := max(len(k.Value), len(k.PrevValue)); {
	case !k.Op.valid():
		return fmt.Errorf("key operation %d: %w", k.Op, ErrMalformed)
	case size > tree.MaxValueBytes:
		return fmt.Errorf("value of %d bytes is %w of %d", size, ErrLimit, tree.MaxValueBytes)
	case k.TTLSeconds > clustertime.MaxTTLSeconds:
		return fmt.Errorf("TTL of %d seconds is %w of %d", k.TTLSeconds, ErrLimit, int64(clustertime.MaxTTLSeconds))
	}
	return checkPath(k.Path)
}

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
	if k.Dir && k.Op != OpUpdate && k.Op != OpCompareAndSwap {
		return ""
	}
	return k.Value
}
