package etcdv3

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A compressed request can expand a thousandfold, so it stays compressed until it is admitted with the size that its gzip
// trailer declares. Responses are never compressed.

// gzipName is the value of the grpc-encoding header for gzip.
const gzipName = "gzip"

var (
	errNotGzip   = errors.New("it is not in the gzip format")
	errWrongSize = errors.New("it is longer than its gzip trailer declares; compress a message as a single gzip member")
)

// isGzip reports whether a message has gzip's header, and room for its trailer (RFC 1952, section 2.3). No protobuf message
// begins like that, because the first byte has an invalid wire type.
func isGzip(message []byte) bool {
	const headerBytes, trailerBytes = 10, 8
	return len(message) >= headerBytes+trailerBytes && bytes.HasPrefix(message, []byte{0x1f, 0x8b})
}

// declaredSize returns the size to which a message claims to expand. It requires isGzip.
func declaredSize(message []byte) int64 {
	return int64(binary.LittleEndian.Uint32(message[len(message)-4:]))
}

// deferredGzip makes gRPC accept compressed messages, but leaves them compressed.
type deferredGzip struct{}

// Type implements grpc.Decompressor.
func (deferredGzip) Type() string { return gzipName }

// Do implements grpc.Decompressor.
func (deferredGzip) Do(r io.Reader) ([]byte, error) {
	message, err := io.ReadAll(r)
	if err == nil && !isGzip(message) {
		err = errNotGzip
	}
	return message, err
}

var gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}

// expand decompresses a message, whose declared size has been checked. It never produces more than that.
func expand(message []byte) ([]byte, error) {
	source := bytes.NewReader(message)
	r := gzipReaders.Get().(*gzip.Reader)
	defer func() {
		source.Reset(nil) // the pool must not keep the message in memory
		gzipReaders.Put(r)
	}()
	if err := r.Reset(source); err != nil {
		return nil, statusOfExpansion(err)
	}
	expanded := make([]byte, declaredSize(message))
	if _, err := io.ReadFull(r, expanded); err != nil {
		return nil, statusOfExpansion(err)
	}
	switch _, err := io.ReadFull(r, make([]byte, 1)); err { // reaching the end verifies the checksum
	case io.EOF:
		return expanded, nil
	case nil:
		return nil, statusOfExpansion(errWrongSize)
	default:
		return nil, statusOfExpansion(err)
	}
}

// statusOfExpansion returns the status for a message that cannot be decompressed. The code is etcd's.
func statusOfExpansion(cause error) error {
	return status.Errorf(codes.Internal, "cannot decompress the request: %v", cause)
}
