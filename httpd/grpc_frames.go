package httpd

import "encoding/binary"

// HTTP/2 framing (RFC 9113, sections 3.4, 4.1 and 6), and the length prefix of a gRPC message.
const (
	http2PrefaceBytes  = 24
	frameHeaderBytes   = 9
	messagePrefixBytes = 5

	frameData, frameHeaders, frameReset, frameWindowUpdate = 0, 1, 3, 8
	flagEndStream, flagPadded                              = 1, 8
)

// StreamWindowBytes is HTTP/2's flow control window for a stream, which a [GRPCServer] and a client agent must use.
//
// A request that exceeds the window takes one more round trip. But gRPC buffers a window of data for every call that
// waits for admission, so with a larger window, a burst of large requests would be rejected, not delayed.
const StreamWindowBytes = 64 << 10

// frameBytes is the memory that grpc-go uses for each DATA frame of a message, in addition to the data.
const frameBytes = 64

// partialMessages measures the memory of the data that a connection has received, but that its calls have not yet read as
// complete messages. grpc-go buffers it without a limit on the total size, and does not report that size, so this type
// tracks the frames on the wire. It validates nothing, because grpc-go closes a connection that violates the protocol.
type partialMessages struct {
	in, out   frameScanner
	streams   map[uint32]streamBuffer // the streams that the server has not ended
	isClient  bool                    // this side opens the streams
	increment uint32                  // the part of an outgoing WINDOW_UPDATE frame's payload that has been sent
	bytes     int                     // the total memory of the streams
}

// streamBuffer describes the buffered data of one stream.
type streamBuffer struct {
	// unacknowledged is the received data for which this side has not extended the flow control window. grpc-go extends it as
	// the call reads, but also in advance for a large message, which can make this number negative.
	unacknowledged int
	last           partialMessage
}

// bytes returns the memory of the stream's data. grpc-go acknowledges data only once the call has read a quarter of the
// window, so less than that is no sign of unread data.
func (s streamBuffer) bytes() int { return max(s.unacknowledged-StreamWindowBytes/4, s.last.bytes) }

type partialMessage struct {
	prefix  int    // the number of bytes of the length prefix that have arrived
	missing uint32 // the length in the prefix, minus the bytes that have arrived after it
	bytes   int
}

func newPartialRequests() *partialMessages {
	return &partialMessages{in: frameScanner{skip: http2PrefaceBytes}, streams: map[uint32]streamBuffer{}}
}

func newPartialResponses() *partialMessages {
	return &partialMessages{
		out:      frameScanner{skip: http2PrefaceBytes},
		streams:  map[uint32]streamBuffer{},
		isClient: true,
	}
}

// received scans the next bytes from the peer, and updates the memory of the streams that they belong to.
func (r *partialMessages) received(p []byte) {
	r.in.scan(p, func(frame *frameScanner, data []byte) {
		stream, open := r.streams[frame.stream]
		switch {
		case frame.kind == frameReset || (r.isClient && frame.endsStream()):
			r.forget(frame.stream)
		case frame.kind == frameHeaders && !r.isClient:
			r.set(frame.stream, stream) // the client has opened a stream
		case frame.kind == frameData && open && data == nil:
			stream.unacknowledged += frame.length // including the padding, as in flow control
			r.set(frame.stream, stream)
		case frame.kind == frameData && open:
			stream.last.add(data)
			r.set(frame.stream, stream)
		}
	})
}

// sent scans outgoing bytes, which end streams and acknowledge their data.
func (r *partialMessages) sent(p []byte) {
	r.out.scan(p, func(frame *frameScanner, data []byte) {
		switch {
		case frame.kind == frameReset || (!r.isClient && frame.endsStream()):
			r.forget(frame.stream)
		case frame.kind == frameHeaders && r.isClient:
			r.set(frame.stream, streamBuffer{})
		case frame.kind == frameWindowUpdate:
			for _, b := range data {
				r.increment = r.increment<<8 | uint32(b)
			}
			if stream, open := r.streams[frame.stream]; open && frame.data == 0 {
				stream.unacknowledged -= int(r.increment)
				r.set(frame.stream, stream)
			}
		}
	})
}

func (r *partialMessages) set(id uint32, stream streamBuffer) {
	r.bytes += stream.bytes() - r.streams[id].bytes()
	r.streams[id] = stream
}

func (r *partialMessages) forgetAll() {
	clear(r.streams)
	r.bytes = 0
}

func (r *partialMessages) forget(id uint32) {
	r.bytes -= r.streams[id].bytes()
	delete(r.streams, id)
}

// add counts a piece of a DATA frame, which may span several messages. Each message is a length prefix followed by that
// many bytes, and stops counting once it is complete.
func (m *partialMessage) add(data []byte) {
	m.bytes += frameBytes
	for len(data) > 0 {
		consumed := 1
		if m.prefix < messagePrefixBytes {
			// The prefix is a flag byte and a big-endian uint32. The flag is shifted out by the four bytes after it.
			m.prefix++
			m.missing = m.missing<<8 | uint32(data[0])
		} else {
			consumed = int(min(uint32(len(data)), m.missing))
			m.missing -= uint32(consumed)
		}
		m.bytes += consumed
		data = data[consumed:]
		if m.prefix == messagePrefixBytes && m.missing == 0 {
			*m = partialMessage{}
		}
	}
}

// frameScanner splits one direction of a connection into frames.
type frameScanner struct {
	header []byte // the part of the next frame's header that has arrived, including the padding length of a DATA frame
	// These fields describe the current frame. data counts the remaining payload of a DATA or WINDOW_UPDATE frame, and
	// skip the other bytes that remain.
	kind, flags byte
	stream      uint32
	length      int
	data, skip  int
}

// endsStream reports whether the current frame is the last one of its stream, and has no data left.
func (f *frameScanner) endsStream() bool {
	mayEndStream := f.kind == frameData || f.kind == frameHeaders
	return mayEndStream && f.flags&flagEndStream != 0 && f.data == 0
}

// scan consumes p. It calls visit after each frame header, and with each piece of the payload that f.data counts.
func (f *frameScanner) scan(p []byte, visit func(f *frameScanner, data []byte)) {
	for n := 0; len(p) > 0; p = p[n:] {
		switch {
		case f.data > 0:
			n = min(f.data, len(p))
			f.data -= n
			visit(f, p[:n])
		case f.skip > 0:
			n = min(f.skip, len(p))
			f.skip -= n
		default:
			// After the fixed part of the header, only the one byte of the padding length can be missing.
			missing := max(frameHeaderBytes-len(f.header), 1)
			n = min(missing, len(p))
			f.header = append(f.header, p[:n]...)
			if f.parseHeader() {
				visit(f, nil)
			}
		}
	}
}

// parseHeader reports whether f.header is complete. If so, it makes the frame that the header describes the current
// one.
func (f *frameScanner) parseHeader() bool {
	header := f.header
	if len(header) < frameHeaderBytes {
		return false
	}
	// The header has a 24-bit length, the type, the flags, a reserved bit and a 31-bit stream ID.
	const reservedBit = 1 << 31
	length := int(binary.BigEndian.Uint32(header) >> 8)
	kind, flags := header[3], header[4]
	padded := kind == frameData && flags&flagPadded != 0
	if padded && len(header) == frameHeaderBytes {
		return false // the padding length is still missing
	}
	f.skip = length - len(header[frameHeaderBytes:])
	f.length = length
	f.kind = kind
	f.flags = flags
	f.stream = binary.BigEndian.Uint32(header[5:]) &^ reservedBit
	f.header = header[:0]
	if f.kind == frameData || f.kind == frameWindowUpdate {
		f.data = f.skip
		f.skip = 0
	}
	if len(header) > frameHeaderBytes { // the extra byte is the length of the padding that follows the data
		f.skip = int(header[frameHeaderBytes])
		f.data -= f.skip
	}
	return true
}
