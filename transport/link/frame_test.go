package link

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

// claim returns a valid header that declares a payload of the given length.
func claim(length uint32) []byte {
	b := frame{kind: bulkKind, number: 1}.append(nil)[:headerSumOffset]
	binary.LittleEndian.PutUint32(b[lengthOffset:], length)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func TestReadMessage(t *testing.T) {
	var buf bytes.Buffer
	require.NoError(t, WriteMessage(&buf, KindCall, []byte("text")))
	good := buf.Bytes()
	for name, tt := range map[string]struct {
		input []byte
		want  error
	}{
		"valid":          {input: good},
		"nothing":        {want: io.EOF},
		"half a header":  {input: good[:5], want: io.ErrUnexpectedEOF},
		"only a header":  {input: good[:HeaderBytes], want: io.ErrUnexpectedEOF},
		"half a payload": {input: good[:len(good)-1], want: io.ErrUnexpectedEOF},
		"another kind":   {input: frame{kind: KindVote}.append(nil), want: ErrFrame},
		"too large":      {input: claim(5), want: ErrFrame},
		"4 GiB":          {input: claim(math.MaxUint32), want: ErrFrame},
	} {
		payload, err := ReadMessage(bytes.NewReader(tt.input), KindCall, 4)
		require.ErrorIs(t, err, tt.want, name)
		require.Equal(t, err == nil, string(payload) == "text", name)
	}
}

func TestBufferGrowsOnlyAsDataArrives(t *testing.T) {
	for _, received := range []int{0, 1000, firstReadBytes, 3 * firstReadBytes} {
		reserved := 0
		input := append(claim(MaxPayloadBytes), make([]byte, received)...)
		_, err := readFrame(bytes.NewReader(input), MaxPayloadBytes, func(n int) error {
			reserved += n
			return nil
		})
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.LessOrEqual(t, reserved, max(firstReadBytes, 2*received))
	}
}

// A frame is either rejected, or is exactly the bytes that were consumed.
func FuzzReadFrame(f *testing.F) {
	f.Add(frame{kind: KindAppend, number: 7, payload: []byte("text")}.append(nil))
	f.Add(claim(MaxPayloadBytes))
	f.Fuzz(func(t *testing.T, input []byte) {
		r := bytes.NewReader(input)
		got, err := readFrame(r, MaxPayloadBytes, func(int) error { return nil })
		if err != nil {
			truncated := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
			require.True(t, truncated || errors.Is(err, ErrFrame), err)
			return
		}
		require.Equal(t, input[:len(input)-r.Len()], got.append(nil))
	})
}
