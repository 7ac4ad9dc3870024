package etcdv3

import (
	"io"
	"net"
	"slices"

	"holdfast/httpd"
)

// heldBuffer is a buffer that counts against the memory limit of a connection while it grows.
type heldBuffer struct {
	memory httpd.Buffer
	bytes  []byte
}

// Write implements io.Writer.
func (b *heldBuffer) Write(p []byte) (int, error) {
	b.bytes = append(b.bytes, p...)
	if !b.memory.Grow(cap(b.bytes)) {
		return 0, net.ErrClosed
	}
	return len(p), nil
}

// readFull fills the buffer from r up to the given size. It grows only as the data arrives, because announcing a size costs a
// client nothing.
func (b *heldBuffer) readFull(r io.Reader, size int) error {
	const firstBytes = 16 << 10
	for len(b.bytes) < size {
		have := len(b.bytes)
		more := min(size-have, max(have, firstBytes))
		b.bytes = slices.Grow(b.bytes, more)[:have+more]
		if !b.memory.Grow(cap(b.bytes)) {
			return net.ErrClosed
		}
		if _, err := io.ReadFull(r, b.bytes[have:]); err != nil {
			return err
		}
	}
	return nil
}
