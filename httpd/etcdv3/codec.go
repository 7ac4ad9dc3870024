package etcdv3

import (
	"bytes"
	"iter"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// elementBytes is the memory of a decoded comparison or operation, whose encoding may be as short as two bytes.
const elementBytes = 512

// requestMemory estimates the memory needed to serve a request with the given size and number of comparisons and
// operations.
func requestMemory(bytes, elements int) int { return httpd.RequestCopies*bytes + elementBytes*elements }

// codec is gRPC's codec for [*incoming] requests, which are decoded once they are admitted, and for responses that are
// already encoded.
type codec struct{}

// incoming is a request that has been received, but not decoded.
type incoming struct {
	data   mem.Buffer // the receiver must free it
	isJSON bool
}

// Name implements encoding.CodecV2.
func (codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) { return v.(*message).pieces, nil }

// Unmarshal implements encoding.CodecV2.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	v.(*incoming).data = data.MaterializeToBuffer(requestPool(data.Len()))
	return nil
}

// mediumBuffers has the sizes that gRPC's default pool lacks, which clears 1 MiB for any request above 32 KiB.
var mediumBuffers = mem.NewTieredBufferPool(64<<10, 128<<10, 256<<10, 512<<10)

// requestPool returns the pool with the smallest buffer for a request.
func requestPool(size int) mem.BufferPool {
	if 32<<10 < size && size <= 512<<10 {
		return mediumBuffers
	}
	return mem.DefaultBufferPool()
}

// free releases the request's data, if it has any.
func (in *incoming) free() {
	if in.data != nil {
		in.data.Free()
	}
}

// setJSON stores a request that has arrived through the gateway.
func (in *incoming) setJSON(text []byte) {
	in.data = mem.SliceBuffer(bytes.TrimSpace(text))
	in.isJSON = true
}

// isCompressed reports whether the request must be expanded before it is decoded.
func (in *incoming) isCompressed() bool { return !in.isJSON && isGzip(in.data.ReadOnlyData()) }

// measure returns the size of the request without compression, and the memory needed to decode it into a message and to
// serve it. It is much cheaper than decoding, and rejects the requests that would be too expensive to decode.
func (in *incoming) measure(limits mvcc.Limits, into proto.Message) (size, memory int, _ error) {
	data := in.data.ReadOnlyData()
	switch {
	case in.isJSON:
		// The request is one object, and each operation adds two.
		objects := bytes.Count(data, []byte("{"))
		if objects > 2*limits.TxnElements()+1 {
			return 0, 0, mvcc.ErrTooManyOps
		}
		return len(data), requestMemory(len(data), objects), nil
	case in.isCompressed():
		if err := checkMessageSize(limits, declaredSize(data)); err != nil {
			return 0, 0, err
		}
		size = max(int(declaredSize(data)), len(data))
		elements := 0
		if _, ok := into.(*pb.TxnRequest); ok { // they cannot be counted yet, so assume the maximum
			elements = min(size/2, limits.TxnElements())
		}
		return size, requestMemory(size, elements), nil
	}
	elements, err := checkRequest(limits, data, into)
	return len(data), requestMemory(len(data), elements), err
}

// checkMessageSize rejects a message that is too large to be read or expanded at all. The code is gRPC's.
func checkMessageSize(limits mvcc.Limits, size int64) error {
	if size > int64(maxMessageBytes(limits)) {
		return status.Errorf(codes.ResourceExhausted,
			"grpc: received message larger than max (%d vs. %d)", size, maxMessageBytes(limits))
	}
	return nil
}

// maxMessageBytes returns the size up to which a message is read, even if the request limit then rejects it.
func maxMessageBytes(limits mvcc.Limits) int { return limits.RequestBytes + messageSlackBytes }

// checkRequest applies the request limits to the protobuf encoding of a message, and returns the number of its comparisons
// and operations.
func checkRequest(limits mvcc.Limits, encoded []byte, message proto.Message) (elements int, _ error) {
	if _, ok := message.(*pb.TxnRequest); ok {
		countElements(encoded, 0, limits.TxnElements(), &elements)
	}
	switch {
	case elements > limits.TxnElements():
		return 0, mvcc.ErrTooManyOps
	case len(encoded) > limits.RequestBytes:
		return 0, mvcc.ErrTooLarge
	}
	return elements, nil
}

// decode unmarshals a request that has been measured. It discards unknown fields, which newer clients may send, unless the
// message is an emptypb.Empty, which carries the raw request in them.
func (c *call) decode(in *incoming, into proto.Message) error {
	encoded := in.data.ReadOnlyData()
	if in.isJSON || in.isCompressed() { // convert it, so that all transports decode and limit a request in the same way
		convert := expand
		if in.isJSON {
			convert = c.method.convertRequest
		}
		var err error
		encoded, err = convert(encoded)
		if err != nil {
			return err
		}
		if _, err := checkRequest(c.server.limits, encoded, into); err != nil {
			return err
		}
	}
	_, raw := into.(*emptypb.Empty)
	options := proto.UnmarshalOptions{DiscardUnknown: !raw}
	if err := options.Unmarshal(encoded, into); err != nil {
		return status.Errorf(codes.Internal, "grpc: error unmarshalling request: %v", err) // as in etcd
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
