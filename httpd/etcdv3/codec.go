package etcdv3

import (
	"iter"

	"holdfast/kernel/mvcc"
	"holdfast/node"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	// requestCopies is the number of copies of a write's data that exist until it is applied: the message, the command
	// and the log entry.
	requestCopies = 3
	// elementBytes is the memory of a decoded comparison or operation, whose encoding may be as short as two bytes.
	elementBytes = 512
)

// requestMemory estimates the memory needed to serve a request with the given size and number of comparisons and
// operations.
func requestMemory(bytes, elements int) int { return requestCopies*bytes + elementBytes*elements }

// codec is gRPC's protobuf codec for [*incoming] requests and for responses that are already encoded.
type codec struct{}

// incoming is the destination into which a request is decoded.
type incoming struct {
	call    *call
	limits  mvcc.Limits
	message proto.Message
	memory  int // estimated bytes needed to serve the request
	// rejection is set instead of the message if the request is too large to decode. gRPC would report a codec error as
	// Internal.
	rejection error
}

// Name implements encoding.CodecV2.
func (codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) { return v.(*message).pieces, nil }

// Unmarshal implements encoding.CodecV2.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	in := v.(*incoming)
	return in.decodeInTurn(data.Len(), func() error {
		buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
		defer buffer.Free()
		return in.decode(buffer.ReadOnlyData())
	})
}

// decodeInTurn calls decode, but limits how many large requests are decoded at the same time. If the call or its connection
// ends while the request waits for its turn, it sets in.rejection instead and returns nil.
func (in *incoming) decodeInTurn(size int, decode func() error) error {
	if size < largeRequestBytes {
		return decode()
	}

	// A request takes more slots the more memory it may need. An element can be as short as two bytes.
	maxElements := min(size/2, in.limits.TxnElements())
	worstCaseBytes := requestMemory(size, maxElements)
	slots := int64(min(1+worstCaseBytes/decodeSlotBytes, maxDecodes))

	c := in.call
	connOpen := c.conn.Hold(size)
	defer c.conn.Hold(-size)
	if !connOpen || c.server.decodes.Acquire(c.ctx, slots) != nil {
		in.rejection = node.ErrBusy
		return nil
	}
	defer c.server.decodes.Release(slots)

	select {
	case <-c.conn.Done():
		in.rejection = node.ErrBusy
		return nil
	default:
		return decode()
	}
}

// decode checks the request limits and unmarshals b into in.message. It discards unknown fields, which newer clients
// may send, unless the message is an emptypb.Empty, which carries the raw request in them.
func (in *incoming) decode(b []byte) error {
	elements := 0
	_, raw := in.message.(*emptypb.Empty)
	if _, ok := in.message.(*pb.TxnRequest); ok {
		countElements(b, 0, in.limits.TxnElements(), &elements)
	}
	in.memory = requestMemory(len(b), elements)
	switch {
	case elements > in.limits.TxnElements():
		in.rejection = mvcc.ErrTooManyOps
	case len(b) > in.limits.RequestBytes:
		in.rejection = mvcc.ErrTooLarge
	default:
		return proto.UnmarshalOptions{DiscardUnknown: !raw}.Unmarshal(b, in.message)
	}
	return nil
}

// countElements counts the comparisons and operations of an encoded TxnRequest, stopping once the count exceeds
// limit. A transaction that is nested too deeply also counts as over the limit, because decoding is recursive.
func countElements(txn []byte, depth, limit int, count *int) {
	if depth > mvcc.MaxTxnDepth {
		*count += limit
	}
	for field, element := range nestedFields(txn) {
		*count++
		if *count > limit {
			return
		}
		if field == fieldTxnCompare {
			continue
		}
		// The element is an operation, which may itself be a transaction.
		for opField, op := range nestedFields(element) {
			if opField == fieldRequestTxn {
				countElements(op, depth+1, limit, count)
			}
		}
	}
}

// nestedFields returns the length-delimited fields of an encoded message. It stops at a syntax error, as decoding
// would.
func nestedFields(b []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for {
			field, kind, size := protowire.ConsumeField(b)
			if size < 0 {
				return
			}
			if kind == protowire.BytesType {
				_, _, tagSize := protowire.ConsumeTag(b)
				content, _ := protowire.ConsumeBytes(b[tagSize:]) // ConsumeField has validated it
				if !yield(field, content) {
					return
				}
			}
			b = b[size:]
		}
	}
}
