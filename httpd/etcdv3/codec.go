package etcdv3

import (
	"iter"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"holdfast/kernel/mvcc"
	"holdfast/node"
)

const (
	// requestCopies is the number of copies of a write's data that exist until it is applied: the message, the operation
	// and the command.
	requestCopies = 3
	// elementBytes is the memory of a decoded comparison or operation, whose encoding may be as short as two bytes.
	// maxElements limits their number in a request. Only nested transactions can reach it without being invalid.
	elementBytes = 512
	maxElements  = mvcc.MaxTxnOps * mvcc.MaxTxnOps
)

// codec is gRPC's protobuf codec for [*incoming] requests and for responses that are already encoded.
type codec struct{}

// incoming receives a request.
type incoming struct {
	call    *call
	message proto.Message
	memory  int // the bytes that serving the request is assumed to take
	// rejection is set instead of the message if the request is too large to decode. gRPC would report an error of the
	// codec with the status Internal.
	rejection error
}

// Name implements encoding.CodecV2.
func (codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) { return v.(*message).pieces, nil }

// Unmarshal implements encoding.CodecV2.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	in := v.(*incoming)
	return in.limited(data.Len(), func() error {
		buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
		defer buffer.Free()
		return in.decode(buffer.ReadOnlyData())
	})
}

// limited calls decode for a request of the given size, when maxDecodes allows it. If the connection is closed in the meantime,
// it rejects the request instead.
func (in *incoming) limited(size int, decode func() error) error {
	if size < largeRequestBytes {
		return decode()
	}
	c := in.call
	defer c.conn.Hold(-size)
	if c.conn.Hold(size) && c.server.decodes.Acquire(c.ctx, 1) == nil {
		defer c.server.decodes.Release(1)
		select {
		case <-c.conn.Done():
		default:
			return decode()
		}
	}
	in.rejection = node.ErrBusy
	return nil
}

// decode discards unknown fields, which newer clients may send. An empty message instead keeps all fields undecoded.
func (in *incoming) decode(b []byte) error {
	elements := 0
	_, raw := in.message.(*emptypb.Empty)
	if _, ok := in.message.(*pb.TxnRequest); ok {
		countElements(b, 0, &elements)
	}
	switch in.memory = requestCopies*len(b) + elementBytes*elements; {
	case elements > maxElements:
		in.rejection = mvcc.ErrTooManyOps
	case len(b) > mvcc.MaxRequestBytes:
		in.rejection = mvcc.ErrTooLarge
	default:
		return proto.UnmarshalOptions{DiscardUnknown: !raw}.Unmarshal(b, in.message)
	}
	return nil
}

// countElements counts the comparisons and operations of an encoded TxnRequest, until there are more than maxElements. It also
// reports that many for a transaction that is nested too deeply to be valid, because decoding is recursive.
func countElements(txn []byte, depth int, count *int) {
	const compareField, nestedTxnField = 1, 4
	if depth > mvcc.MaxTxnOps {
		*count += maxElements
	}
	for field, element := range nestedFields(txn) {
		if *count++; *count > maxElements {
			return
		}
		if field == compareField {
			continue
		}
		for field, op := range nestedFields(element) {
			if field == nestedTxnField {
				countElements(op, depth+1, count)
			}
		}
	}
}

// nestedFields returns the length-delimited fields of an encoded message. It stops at a syntax error, as decoding would.
func nestedFields(b []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for {
			field, kind, size := protowire.ConsumeField(b)
			if size < 0 {
				return
			}
			if kind == protowire.BytesType {
				_, _, tagSize := protowire.ConsumeTag(b)
				if content, _ := protowire.ConsumeBytes(b[tagSize:]); !yield(field, content) {
					return
				}
			}
			b = b[size:]
		}
	}
}
