package raftrpc

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Payloads encode numbers as unsigned varints, flags as one byte, and byte strings with a varint length prefix.
// Appending cannot fail. The decoder and the callers enforce size limits.

func appendBytes(b, v []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// decoder reads the fields of a payload. It keeps the first error, and returns zero values after
// it, so that callers need to check for an error only at the end.
type decoder struct {
	b   []byte
	err error
}

func (d *decoder) fail(what string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf("%s: %w", fmt.Sprintf(what, args...), ErrFrame)
		d.b = nil
	}
}

func (d *decoder) uvarint(field string) uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.fail("%s: bad varint", field)
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) varint(field string) int64 {
	v, n := binary.Varint(d.b)
	if n <= 0 {
		d.fail("%s: bad varint", field)
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) byte(field string) byte {
	if len(d.b) == 0 {
		d.fail("%s: missing", field)
		return 0
	}
	v := d.b[0]
	d.b = d.b[1:]
	return v
}

func (d *decoder) bool(field string) bool {
	v := d.byte(field)
	if v > 1 {
		d.fail("%s: invalid boolean value %d", field, v)
	}
	return v == 1
}

// bytes reads a length-prefixed byte string and returns it without copying, or nil if it is empty. The
// slice's capacity is clipped, so that appending to it cannot overwrite the rest of the payload.
func (d *decoder) bytes(field string, limit int) []byte {
	n := d.uvarint(field)
	if n > uint64(limit) || n > uint64(len(d.b)) {
		d.fail("%s: invalid length %d (limit %d, %d bytes remaining)", field, n, limit, len(d.b))
		return nil
	}
	if n == 0 {
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

// version reads one of raft's version numbers, at most 255.
func (d *decoder) version(field string) int {
	v := d.uvarint(field)
	if v > 255 {
		d.fail("%s: %d", field, v)
		return 0
	}
	return int(v)
}

// done returns the first decoding error, or an error if unread bytes remain.
func (d *decoder) done() error {
	if len(d.b) > 0 {
		d.fail("%d trailing bytes", len(d.b))
	}
	return d.err
}

func appendHeader(b []byte, h raft.RPCHeader) []byte {
	b = binary.AppendUvarint(b, uint64(h.ProtocolVersion))
	b = appendBytes(b, h.ID)
	return appendBytes(b, h.Addr)
}

func (d *decoder) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersion(d.version("protocol version")),
		ID:              d.bytes("sender's ID", maxNameBytes),
		Addr:            d.bytes("sender's address", maxNameBytes),
	}
}

// envelope is the common prefix of every request.
type envelope struct {
	target  raft.ServerID // any other server rejects the request
	timeout time.Duration // the sender's timeout, truncated to milliseconds
}

func (e envelope) append(b []byte) []byte {
	b = appendBytes(b, []byte(e.target))
	return binary.AppendUvarint(b, uint64(e.timeout.Milliseconds()))
}

func (d *decoder) envelope() envelope {
	target := raft.ServerID(d.bytes("target", maxNameBytes))
	ms := d.uvarint("timeout")
	return envelope{target: target, timeout: time.Duration(min(ms, uint64(maxRaftWait.Milliseconds()))) * time.Millisecond}
}

// checkConfiguration returns an error if b is not a valid configuration, because raft would panic when decoding it.
func checkConfiguration(b []byte) (err error) {
	if len(b) > maxConfigurationBytes {
		return fmt.Errorf("configuration is too large (%d bytes, limit %d): %w", len(b), maxConfigurationBytes, ErrFrame)
	}
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("configuration: %v: %w", p, ErrFrame)
		}
	}()
	raft.DecodeConfiguration(b)
	return nil
}
