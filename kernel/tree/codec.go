package tree

import (
	"encoding/binary"
	"fmt"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/internal/wire"
)

const (
	nodeDir = 1 << iota
	nodeDeadline
	nodeFlagsEnd
)

// NodeFlags reports whether the output of AppendNode is that of a directory, and of a node with a TTL.
func NodeFlags(encoded []byte) (dir, hasTTL bool) {
	return encoded[0]&nodeDir != 0, encoded[0]&nodeDeadline != 0
}

// AppendNode appends the encoding of a node, as used in snapshots and table backups.
func AppendNode(b []byte, n *Node) []byte {
	b = append(b, wire.FlagIf(n.Dir, nodeDir)|wire.FlagIf(n.Deadline != 0, nodeDeadline))
	b = wire.AppendString(b, n.Path)
	b = wire.AppendString(b, n.Value)
	b = binary.AppendUvarint(b, uint64(n.Created))
	b = binary.AppendUvarint(b, uint64(n.Modified))
	if n.Deadline != 0 {
		b = binary.AppendUvarint(b, uint64(n.Deadline))
	}
	return b
}

const (
	eventNode = 1 << iota
	eventPrev
	eventRefresh
	eventTable
	eventFlagsEnd
)

// AppendEvent appends the encoding of an event. Snapshots and the responses to forwarded writes
// use it.
func AppendEvent(b []byte, e *Event) []byte {
	flags := wire.FlagIf(e.Node != nil, eventNode) | wire.FlagIf(e.Prev != nil, eventPrev) |
		wire.FlagIf(e.Refresh, eventRefresh) | wire.FlagIf(e.Table != "", eventTable)
	b = append(b, byte(e.Action), flags)
	b = binary.AppendUvarint(b, uint64(e.Index))
	b = binary.AppendUvarint(b, uint64(e.Clock.Now))
	b = binary.AppendVarint(b, e.Clock.WallOffset)
	if e.Node != nil {
		b = AppendNode(b, e.Node)
	}
	if e.Prev != nil {
		b = AppendNode(b, e.Prev)
	}
	if e.Table != "" {
		b = wire.AppendString(b, e.Table)
	}
	return b
}

// ReadNode decodes the output of AppendNode. The result does not share memory with the input.
func ReadNode(r *wire.Reader) *Node {
	flags := r.Byte()
	if flags >= nodeFlagsEnd {
		r.Fail("flags of a node")
	}

	n := &Node{Dir: flags&nodeDir != 0, Path: r.String(MaxPathBytes), Value: r.String(MaxValueBytes)}
	n.Created = Index(r.Uvarint())
	n.Modified = Index(r.Uvarint())
	if flags&nodeDeadline != 0 {
		n.Deadline = r.Time(clustertime.MaxDeadline)
		if n.Deadline == 0 {
			r.Fail("deadline of a node")
		}
	}

	validPath := n.Path != "/" && ValidPath(n.Path)
	dirWithValue := n.Dir && n.Value != ""
	hasIndices := n.Created != 0 && n.Modified != 0
	if !validPath || dirWithValue || !hasIndices {
		r.Fail("a node")
	}
	return n
}

// ReadEvent decodes the output of AppendEvent. The result does not share memory with the input.
func ReadEvent(r *wire.Reader) *Event {
	event := &Event{Action: Action(r.Byte())}
	flags := r.Byte()
	if flags >= eventFlagsEnd || event.Action >= actionEnd {
		r.Fail("flags of an event")
	}
	event.Refresh = flags&eventRefresh != 0
	event.Index = Index(r.Uvarint())
	event.Clock = clustertime.Clock{Now: r.Time(clustertime.Max), WallOffset: r.Varint()}
	if flags&eventNode != 0 {
		event.Node = ReadNode(r)
	}
	if flags&eventPrev != 0 {
		event.Prev = ReadNode(r)
	}
	if flags&eventTable != 0 {
		event.Table = r.String(MaxPathBytes)
		if event.Table == "" || event.Action != ActionInternal {
			r.Fail("table of an event")
		}
	}

	// An internal event has no nodes. Every other event has at least the new one.
	validNodes := event.Node != nil
	if event.Action == ActionInternal {
		validNodes = event.Node == nil && event.Prev == nil
	}
	if event.Index == 0 || !validNodes {
		r.Fail("an event")
	}
	return event
}

// DecodeEvent decodes the output of AppendEvent. The result does not share memory with b. The error wraps kernel.ErrMalformed.
func DecodeEvent(b []byte) (*Event, error) {
	r := wire.Reader{Rest: b}
	e := ReadEvent(&r)
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("event: %w", err)
	}
	return e, nil
}

// EncodedSize returns the number of bytes that AppendNode appends.
func EncodedSize(n *Node) int {
	size := 1 // flags
	size += wire.UvarintSize(uint64(len(n.Path))) + len(n.Path)
	size += wire.UvarintSize(uint64(len(n.Value))) + len(n.Value)
	size += wire.UvarintSize(uint64(n.Created))
	size += wire.UvarintSize(uint64(n.Modified))
	if n.Deadline != 0 {
		size += wire.UvarintSize(uint64(n.Deadline))
	}
	return size
}
