package kernel

import (
	"encoding/binary"
	"fmt"
)

// DecodeNodes calls visit for each node in b, a concatenation of AppendNode's output. It returns an error from visit
// unchanged. Any other error wraps ErrMalformed.
func DecodeNodes(b []byte, visit func(*Node) error) error {
	for r := (&reader{b: b}); len(r.b) > 0; {
		n := r.node()
		if r.err != nil {
			return fmt.Errorf("nodes: %w", r.err)
		}
		if err := visit(n); err != nil {
			return err
		}
	}
	return nil
}

const (
	nodeDir = 1 << iota
	nodeDeadline
	nodeFlagsEnd
)

// AppendNode appends the encoding of a node, as used in snapshots and table backups.
func AppendNode(b []byte, n *Node) []byte {
	b = append(b, flagIf(n.Dir, nodeDir)|flagIf(n.Deadline != 0, nodeDeadline))
	b = appendString(b, n.Path)
	b = appendString(b, n.Value)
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
	eventFlagsEnd
)

// AppendEvent appends the encoding of an event. Snapshots and the responses to forwarded writes
// use it.
func AppendEvent(b []byte, e *Event) []byte {
	flags := flagIf(e.Node != nil, eventNode) | flagIf(e.Prev != nil, eventPrev) | flagIf(e.Refresh, eventRefresh)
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
	return b
}

func (r *reader) node() *Node {
	flags := r.byte()
	if flags >= nodeFlagsEnd {
		r.fail("flags of a node")
	}
	n := &Node{Dir: flags&nodeDir != 0, Path: r.string(MaxPathBytes, true), Value: r.string(MaxValueBytes, true)}
	n.Created = StoreIndex(r.uvarint())
	n.Modified = StoreIndex(r.uvarint())
	if flags&nodeDeadline != 0 {
		n.Deadline = r.time(maxDeadline)
		if n.Deadline == 0 {
			r.fail("deadline of a node")
		}
	}
	if n.Path == "/" || !ValidPath(n.Path) || n.Dir && n.Value != "" || n.Created == 0 || n.Modified == 0 {
		r.fail("a node")
	}
	return n
}

func (r *reader) event() *Event {
	e := &Event{Action: Action(r.byte())}
	flags := r.byte()
	if flags >= eventFlagsEnd || e.Action >= actionEnd {
		r.fail("flags of an event")
	}
	e.Refresh = flags&eventRefresh != 0
	e.Index = StoreIndex(r.uvarint())
	e.Clock = Clock{Now: r.time(maxTime), WallOffset: r.varint()}
	if flags&eventNode != 0 {
		e.Node = r.node()
	}
	if flags&eventPrev != 0 {
		e.Prev = r.node()
	}
	if e.Index == 0 || (e.Node == nil) != (e.Action == ActionInternal) || e.Node == nil && e.Prev != nil {
		r.fail("an event")
	}
	return e
}

// DecodeEvent decodes the output of AppendEvent. The result does not share memory with b. The error wraps ErrMalformed.
func DecodeEvent(b []byte) (*Event, error) {
	r := reader{b: b}
	e := r.event()
	if err := r.end(); err != nil {
		return nil, fmt.Errorf("event: %w", err)
	}
	return e, nil
}
