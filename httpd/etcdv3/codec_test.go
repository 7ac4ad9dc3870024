package etcdv3

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/mem"
)

func TestRequestBufferIsLessThanTwiceTheRequest(t *testing.T) {
	for _, size := range []int{32 << 10, 32<<10 + 1, 100_000, 512 << 10, 512<<10 + 1} {
		request := bytes.Repeat([]byte("v"), size)
		var in incoming
		require.NoError(t, codec{}.Unmarshal(mem.BufferSlice{mem.SliceBuffer(request[:1]), mem.SliceBuffer(request[1:])}, &in))
		assert.True(t, bytes.Equal(request, in.data.ReadOnlyData()), size)
		assert.Less(t, cap(in.data.ReadOnlyData()), 2*size)
		in.free()
	}
}
