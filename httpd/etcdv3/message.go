package etcdv3

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"holdfast/httpd"
	"holdfast/node"
)

const (
	// pieceBytes is the size of the pieces in which a long list is encoded.
	pieceBytes = 32 << 10
	// responseBytes is the memory that a queued response is assumed to occupy without its data.
	responseBytes = 512
)

// message is a protobuf message under construction.
type message struct {
	pieces mem.BufferSlice
	tail   []byte // the encoding after the pieces
	size   int64  // total length of pieces
	memory int    // the bytes that the pieces occupy until they are sent
	// sharing makes text refer to long strings instead of copying them.
	sharing bool
}

func (m *message) len() int64 { return m.size + int64(len(m.tail)) }

// number adds an integer field.
func (m *message) number(field protowire.Number, v int64) { m.tail = appendNumber(m.tail, field, v) }

// text adds a string or bytes field, unless v is empty. While m.sharing is set, a long v becomes a piece of its own
// instead of being copied.
func (m *message) text(field protowire.Number, v string) {
	if v == "" {
		return
	}
	m.nested(field, len(v))
	if !m.sharing || len(v) < pieceBytes/32 {
		m.tail = append(m.tail, v...)
		return
	}
	m.endPiece()
	m.pieces = append(m.pieces, mem.SliceBuffer(unsafe.Slice(unsafe.StringData(v), len(v))))
	m.size += int64(len(v))
}

// nested begins a field that contains size bytes.
func (m *message) nested(field protowire.Number, size int) {
	m.tail = protowire.AppendVarint(protowire.AppendTag(m.tail, field, protowire.BytesType), uint64(size))
}

// flag adds a boolean field.
func (m *message) flag(field protowire.Number, v bool) {
	m.number(field, int64(protowire.EncodeBool(v)))
}

// embed adds another message as a field.
func (m *message) embed(field protowire.Number, inner *message) {
	m.tail = protowire.AppendVarint(protowire.AppendTag(m.tail, field, protowire.BytesType), uint64(inner.len()))
	if len(inner.pieces) > 0 {
		m.endPiece()
		m.pieces = append(m.pieces, inner.pieces...)
		m.size += inner.size
		m.memory += inner.memory
	}
	m.tail = append(m.tail, inner.tail...)
}

// endPiece moves the tail to the pieces.
func (m *message) endPiece() {
	if len(m.tail) > 0 {
		m.pieces = append(m.pieces, mem.SliceBuffer(m.tail))
		m.size += int64(len(m.tail))
		m.memory += cap(m.tail)
		m.tail = nil
	}
}

// element encodes the elements of a repeated field.
type element[T any] interface {
	// size returns the encoded size of an element in bytes.
	size(T) int
	add(*message, T)
}

// repeated adds a repeated field. Unless the message is small, the elements are encoded only when gRPC sends them, so
// they must not change. The keys and values of a large element are not copied at all. itemBytes is the size of a T.
func repeated[T any, E element[T]](m *message, list []T, itemBytes int, encoder E) {
	for len(list) > 0 {
		// Take as many elements as fit into one piece.
		count, size := 0, 0
		for ; count < len(list); count++ {
			elementSize := encoder.size(list[count])
			if size+elementSize > pieceBytes {
				break
			}
			size += elementSize
		}
		if count == 0 {
			// The next element alone exceeds a piece, so refer to its data instead of copying it.
			m.sharing = true
			encoder.add(m, list[0])
			m.sharing = false
			list = list[1:]
			continue
		}
		part := list[:count]
		list = list[count:]
		messageIsSmall := len(m.pieces) == 0 && len(m.tail)+size < pieceBytes
		if messageIsSmall {
			m.tail = slices.Grow(m.tail, size)
			addAll(m, part, encoder)
			continue
		}
		m.endPiece()
		lazyPiece := &piece{
			size:   size,
			encode: func() []byte { return addAll(&message{tail: make([]byte, 0, size)}, part, encoder).tail },
		}
		lazyPiece.refs.Store(1)
		m.pieces = append(m.pieces, lazyPiece)
		m.size += int64(size)
		m.memory += count * itemBytes
	}
}

func addAll[T any, E element[T]](m *message, list []T, e E) *message {
	for _, v := range list {
		e.add(m, v)
	}
	return m
}

// piece is a buffer that is encoded when gRPC's writer first reads it, and is released once it has been written.
type piece struct {
	// The embedded value supplies the methods that gRPC uses only for received data.
	mem.SliceBuffer
	size   int
	encode func() []byte // nil once SliceBuffer holds the data
	refs   atomic.Int32
}

// Len implements mem.Buffer.
func (p *piece) Len() int { return p.size }

// ReadOnlyData implements mem.Buffer. Only one goroutine reads a response.
func (p *piece) ReadOnlyData() []byte {
	if p.encode != nil {
		p.SliceBuffer = p.encode()
		p.encode = nil
	}
	return p.SliceBuffer
}

// Ref implements mem.Buffer.
func (p *piece) Ref() { p.refs.Add(1) }

// Free implements mem.Buffer.
func (p *piece) Free() {
	if p.refs.Add(-1) == 0 {
		p.SliceBuffer = nil
		p.encode = nil
	}
}

// lastPiece is the end of a response. It holds the response's memory until gRPC frees it.
type lastPiece struct {
	mem.SliceBuffer
	buffer   httpd.Buffer
	timeout  *time.Timer // nil for a small response
	refs     atomic.Int32
	released atomic.Bool
}

// Ref implements mem.Buffer.
func (p *lastPiece) Ref() { p.refs.Add(1) }

// Free implements mem.Buffer.
func (p *lastPiece) Free() {
	if p.refs.Add(-1) == 0 {
		p.release()
	}
}

// release stops counting the response's memory, and cancels its timeout. Only the first call has an effect.
func (p *lastPiece) release() {
	if p.released.Swap(true) {
		return
	}
	p.buffer.Release()
	if p.timeout != nil {
		p.timeout.Stop()
	}
}

// send sends a response. gRPC queues it, so it counts against the memory limit until the client has accepted it. A
// large response keeps old versions of its keys in memory, so the connection is closed if that takes too long.
func (c *call) send(m *message) error {
	if m.len() > math.MaxInt32 {
		if c.method.write {
			return node.ErrUnknown // any other error would mean that the write was not applied
		}
		return status.Errorf(codes.ResourceExhausted,
			"the response of %d bytes exceeds gRPC's limit; request fewer keys", m.len())
	}
	last := &lastPiece{SliceBuffer: m.tail}
	last.refs.Store(1)
	memory := m.memory + cap(m.tail) + responseBytes
	if len(m.pieces) > 0 {
		memory += pieceBytes
		conn := c.conn // the timer must not keep the call and its request in memory
		last.timeout = time.AfterFunc(httpd.LargeResponseTimeout, func() { _ = conn.Close() })
	}
	length := m.len()
	m.pieces = append(m.pieces, last)
	var open bool
	if last.buffer, open = c.grant.Respond(memory, length); !open {
		last.release()
		return node.ErrUnknown // the connection is closed, and the request may have been applied
	}
	c.countResponse(length)
	err := c.stream.SendMsg(m)
	if err != nil || c.ctx.Err() != nil { // gRPC may discard the response of a canceled call without freeing it
		last.release()
	}
	return err
}

// sendHeader sends a header-only response, or returns err if it is not nil.
func (c *call) sendHeader(revision int64, err error) error {
	if err != nil {
		return err
	}
	return c.send(c.newResponse(revision))
}

// sendProto marshals and sends a response. It is meant for responses that contain no key-value pairs.
func (c *call) sendProto(response proto.Message) error {
	b, err := proto.Marshal(response)
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	return c.send(&message{tail: b})
}

// The functions below encode fields whose numbers are below 16, so that a tag is one byte. As in proto3, zero values
// are omitted.

func numberSize(v int64) int {
	if v == 0 {
		return 0
	}
	return 1 + protowire.SizeVarint(uint64(v))
}

func appendNumber(b []byte, field protowire.Number, v int64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), uint64(v))
}

func textSize(v string) int {
	if v == "" {
		return 0
	}
	return nestedSize(len(v))
}

// nestedSize returns the size of a field that contains size bytes.
func nestedSize(size int) int { return 1 + protowire.SizeBytes(size) }
