//go:build linux

package hostile

import (
	"bufio"
	"bytes"
	"cmp"
	"math"
	"net"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// Sizes in HTTP/2; see RFC 9113.
const (
	defaultWindow   = 65_535
	largestWindow   = 1 << 30
	maxFrameBytes   = 16 << 10
	headerTableSize = 4096
)

// A grpcConn sends one call repeatedly over raw HTTP/2. It respects the member's flow control and stream limit, and
// never decodes a response. After an error, its methods do nothing.
//
// One goroutine sends, and another one may run readFrames.
type grpcConn struct {
	call    *call
	headers []byte // the encoded header block of every stream
	nextID  uint32

	writeMu sync.Mutex // guards out, and the writes of framer
	out     *bufio.Writer
	framer  *http2.Framer

	mu            sync.Mutex
	changed       *sync.Cond
	failure       error
	window        int            // the connection's send window
	initialWindow int            // the initial send window of a stream
	streams       map[uint32]int // for each open stream, its send window minus initialWindow
	maxStreams    int
}

func newGRPCConn(socket net.Conn, request *call, client string) *grpcConn {
	c := &grpcConn{
		call:          request,
		nextID:        1,
		out:           bufio.NewWriterSize(socket, 2*maxFrameBytes),
		window:        defaultWindow,
		initialWindow: defaultWindow,
		streams:       map[uint32]int{},
		maxStreams:    math.MaxInt,
	}
	c.changed = sync.NewCond(&c.mu)
	c.framer = http2.NewFramer(c.out, bufio.NewReader(socket))
	c.framer.ReadMetaHeaders = hpack.NewDecoder(headerTableSize, nil)
	c.framer.SetReuseFrames()

	headers := []hpack.HeaderField{
		{Name: ":method", Value: "POST"},
		{Name: ":scheme", Value: "http"},
		{Name: ":path", Value: request.Path},
		{Name: ":authority", Value: request.address},
		{Name: "content-type", Value: "application/grpc"},
		{Name: "x-holdfast-client", Value: client},
	}
	if request.authorization != "" {
		headers = append(headers, hpack.HeaderField{Name: "token", Value: request.authorization})
	}
	if request.Encoding != "" {
		headers = append(headers, hpack.HeaderField{Name: "grpc-encoding", Value: request.Encoding})
	}
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, h := range headers {
		h.Sensitive = true        // bypasses the dynamic table, so that the block can be reused
		_ = encoder.WriteField(h) // writing to a buffer cannot fail
	}
	c.headers = block.Bytes()
	return c
}

// err returns the first error of the connection.
func (c *grpcConn) err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// update changes the state and wakes the sender.
func (c *grpcConn) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	c.changed.Signal()
}

func (c *grpcConn) fail(err error) {
	c.update(func() { c.failure = cmp.Or(c.failure, err) })
}

// write calls f with exclusive access to the output.
func (c *grpcConn) write(f func() error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if err := f(); err != nil {
		c.fail(err)
	}
}

// wait blocks until ready returns true or the connection fails. It calls ready with c.mu held.
func (c *grpcConn) wait(ready func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ready() {
		return
	}
	c.mu.Unlock()
	c.write(c.out.Flush)
	c.mu.Lock()
	for c.failure == nil && !ready() {
		c.changed.Wait()
	}
}

// sleep sends the buffered frames and pauses.
func (c *grpcConn) sleep(d time.Duration) {
	c.write(c.out.Flush)
	time.Sleep(d)
}

// start sends the preface. window is the number of response bytes that each stream accepts.
func (c *grpcConn) start(window uint32) {
	c.write(func() error {
		_, err := c.out.WriteString(http2.ClientPreface)
		return cmp.Or(err,
			c.framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: window}),
			c.framer.WriteWindowUpdate(0, largestWindow))
	})
}

func (c *grpcConn) waitForFewerStreams(limit int) {
	c.wait(func() bool { return len(c.streams) < limit })
}

// openStream sends the headers of a call and returns its stream ID.
func (c *grpcConn) openStream() uint32 {
	c.wait(func() bool { return len(c.streams) < c.maxStreams })
	id := c.nextID
	c.nextID += 2
	c.update(func() { c.streams[id] = 0 })
	c.call.tally.add(requestsSent)
	c.write(func() error {
		return c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: c.headers, EndHeaders: true})
	})
	return id
}

// sendRequest sends the call's complete request. A stream of requests stays open.
func (c *grpcConn) sendRequest(id uint32) {
	p := c.call.payload
	for range max(p.repeat, 1) {
		c.sendMessage(id, p.proto, len(p.proto))
	}
	if p.repeat == 0 {
		c.write(func() error { return c.framer.WriteData(id, true, nil) })
	}
}

// sendMessage announces a message and sends its first n bytes.
func (c *grpcConn) sendMessage(id uint32, message []byte, n int) {
	const smallBytes = 256 // saves a frame for a small message, without copying a large one
	start := c.call.prefix(message)
	c.sendData(id, append(start, message[:min(n, smallBytes)]...))
	c.sendData(id, message[min(n, smallBytes):n])
}

// sendData sends data as flow control permits. It returns early if the member ends the stream.
func (c *grpcConn) sendData(id uint32, data []byte) {
	for len(data) > 0 {
		n := 0
		c.wait(func() bool {
			window, open := c.streams[id]
			if !open {
				return true
			}
			n = max(0, min(len(data), maxFrameBytes, c.window, c.initialWindow+window))
			c.window -= n
			c.streams[id] -= n
			return n > 0
		})
		if n == 0 {
			return
		}
		c.write(func() error { return c.framer.WriteData(id, false, data[:n]) })
		data = data[n:]
	}
}

// cancel resets a stream.
func (c *grpcConn) cancel(id uint32) {
	c.update(func() { delete(c.streams, id) })
	c.write(func() error { return c.framer.WriteRSTStream(id, http2.ErrCodeCancel) })
}

// readFrames handles the member's frames until the connection fails.
func (c *grpcConn) readFrames() {
	received := uint32(0)
	for {
		frame, err := c.framer.ReadFrame()
		if err != nil {
			c.fail(err)
			return
		}
		switch f := frame.(type) {
		case *http2.DataFrame:
			received += f.Length
			if received > largestWindow/2 {
				c.reply(func() error { return c.framer.WriteWindowUpdate(0, received) })
				received = 0
			}
		case *http2.MetaHeadersFrame:
			c.readHeaders(f)
		case *http2.RSTStreamFrame:
			c.update(func() { delete(c.streams, f.StreamID) })
		case *http2.WindowUpdateFrame:
			c.update(func() { c.growWindow(f.StreamID, int(f.Increment)) })
		case *http2.SettingsFrame:
			if !f.IsAck() {
				c.update(func() { c.applySettings(f) })
				c.reply(c.framer.WriteSettingsAck)
			}
		case *http2.PingFrame:
			if !f.IsAck() {
				c.reply(func() error { return c.framer.WritePing(true, f.Data) })
			}
		case *http2.GoAwayFrame:
			c.fail(http2.ConnectionError(f.ErrCode))
		}
	}
}

// reply writes a frame and sends it immediately.
func (c *grpcConn) reply(writeFrame func() error) {
	c.write(func() error { return cmp.Or(writeFrame(), c.out.Flush()) })
}

// readHeaders counts the start of a response or the status of a call.
func (c *grpcConn) readHeaders(f *http2.MetaHeadersFrame) {
	if !f.StreamEnded() {
		c.call.tally.add("response")
		return
	}
	c.update(func() { delete(c.streams, f.StreamID) })
	for _, h := range f.Fields {
		if h.Name == "grpc-status" {
			c.call.tally.add("status " + h.Value)
		}
	}
}

// growWindow applies a window update. c.mu must be held.
func (c *grpcConn) growWindow(id uint32, increment int) {
	if id == 0 {
		c.window += increment
	} else if _, open := c.streams[id]; open {
		c.streams[id] += increment
	}
}

// applySettings applies the member's settings. c.mu must be held.
func (c *grpcConn) applySettings(f *http2.SettingsFrame) {
	if value, ok := f.Value(http2.SettingInitialWindowSize); ok {
		c.initialWindow = int(value)
	}
	if value, ok := f.Value(http2.SettingMaxConcurrentStreams); ok {
		c.maxStreams = int(min(value, math.MaxInt32))
	}
}
