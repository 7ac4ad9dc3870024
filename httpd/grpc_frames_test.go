package httpd

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"pgregory.net/rapid"
)

// A stream counts for the received part of its current message or for its unacknowledged data beyond a quarter of the
// window, whichever is larger, until the server ends it. The frames may be padded, interleaved and split anywhere.
func TestBufferedGRPCDataCountsAsMemory(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var wire bytes.Buffer
		framer := http2.NewFramer(&wire, nil)
		r := newPartialRequests()
		last := uint32(0)
		deliver := func(to func([]byte), err error) {
			require.NoError(t, err)
			for wire.Len() > 0 {
				to(wire.Next(rapid.IntRange(1, 40).Draw(t, "read")))
			}
		}
		wire.WriteString(http2.ClientPreface)
		deliver(r.received, framer.WriteSettings(http2.Setting{ID: http2.SettingEnablePush}))
		// The rest and the received size of each stream's message.
		unsent := map[uint32][]byte{}
		partial := map[uint32]int{}
		unacknowledged := map[uint32]int{}
		stream := func() uint32 { return rapid.Uint32Range(1, last+1).Draw(t, "stream") }
		t.Repeat(map[string]func(*rapid.T){
			"open": func(*rapid.T) {
				last++
				partial[last] = 0
				unacknowledged[last] = 0
				deliver(r.received, framer.WriteHeaders(http2.HeadersFrameParam{
					StreamID:      last,
					BlockFragment: []byte{0x83},
					PadLength:     2,
				}))
			},
			"send": func(t *rapid.T) {
				id := stream()
				end := rapid.IntRange(0, 5).Draw(t, "end") == 5
				var data []byte
				received, open := partial[id]
				for range rapid.IntRange(0, 20).Draw(t, "length") {
					if len(unsent[id]) == 0 {
						size := rapid.IntRange(0, 30).Draw(t, "size")
						unsent[id] = append(binary.BigEndian.AppendUint32([]byte{1}, uint32(size)),
							bytes.Repeat([]byte{7}, size)...)
					}
					data = append(data, unsent[id][0])
					unsent[id] = unsent[id][1:]
					received++
					if len(unsent[id]) == 0 {
						received = 0
					}
				}
				partial[id] = received
				if !open {
					delete(partial, id)
					delete(unsent, id)
				}
				padding := rapid.SampledFrom([][]byte{nil, {}, {0, 0, 0}}).Draw(t, "padding")
				err := framer.WriteDataPadded(id, end, data, padding)
				unacknowledged[id] += wire.Len() - frameHeaderBytes
				deliver(r.received, err)
			},
			"send a large message": func(t *rapid.T) {
				id := stream()
				if len(unsent[id]) == 0 {
					const size = StreamWindowBytes / 4
					data := append(binary.BigEndian.AppendUint32([]byte{0}, size), make([]byte, size)...)
					require.NoError(t, framer.WriteData(id, false, data))
					unacknowledged[id] += len(data)
					r.received(wire.Next(wire.Len()))
				}
			},
			"acknowledge": func(t *rapid.T) {
				id := stream()
				increment := rapid.SampledFrom([]int{1, 20, 70_000}).Draw(t, "increment")
				unacknowledged[id] -= increment
				deliver(r.sent, framer.WriteWindowUpdate(id, uint32(increment)))
			},
			"send trailers": func(*rapid.T) {
				id := stream()
				delete(partial, id)
				deliver(r.sent, framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte{0x88}, EndStream: true}))
			},
			"reset": func(t *rapid.T) {
				id := stream()
				delete(partial, id)
				deliver(rapid.SampledFrom([]func([]byte){r.received, r.sent}).Draw(t, "by"),
					framer.WriteRSTStream(id, http2.ErrCodeNo))
			},
			"": func(t *rapid.T) {
				require.Len(t, r.streams, len(partial))
				total := 0
				for id, received := range partial {
					counted := r.streams[id].last.bytes
					require.True(t, counted >= received && counted <= received*(1+frameBytes), "%d for %d bytes",
						counted, received)
					total += max(counted, unacknowledged[id]-StreamWindowBytes/4)
				}
				require.Equal(t, total, r.bytes)
			},
		})
	})
}
