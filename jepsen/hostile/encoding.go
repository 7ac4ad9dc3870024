//go:build linux

package hostile

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"unsafe"
)

// prefix returns the bytes that precede a gRPC message to the target.
func (t target) prefix(message []byte) []byte {
	var flag byte
	if t.Encoding != "" {
		flag = 1
	}
	return binary.BigEndian.AppendUint32([]byte{flag}, uint32(len(message)))
}

// A messageEncoder adapts payloads to the encoding and the protocol of their targets. It keeps the results, because many
// targets share the same large payloads.
type messageEncoder map[encoderKey]payload

type encoderKey struct {
	message  *byte
	protocol protocol
	encoding string
}

// encode compresses the message of a payload if the target requires that. Over HTTP/1.1, the message becomes the body.
func (e messageEncoder) encode(t target, p payload) payload {
	if t.Encoding == "" && t.Protocol != overProxy {
		return p
	}
	key := encoderKey{message: unsafe.SliceData(p.proto), protocol: t.Protocol, encoding: t.Encoding}
	encoded, known := e[key]
	if !known {
		encoded.proto = p.proto
		if t.Encoding != "" {
			var compressed bytes.Buffer
			w := gzip.NewWriter(&compressed)
			_, _ = w.Write(p.proto) // writing to a buffer cannot fail
			_ = w.Close()
			encoded.proto = compressed.Bytes()
		}
		encoded.text = append(t.prefix(encoded.proto), encoded.proto...)
		e[key] = encoded
	}
	p.proto, p.text = encoded.proto, encoded.text
	return p
}
