package etcdv3

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"slices"
	"testing"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

func compress(t testing.TB, message []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write(message)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return b.Bytes()
}

func TestCompressedRequestsHaveSameLimits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		for _, server := range []*member{m, m.behindProxy()} {
			conn, err := grpc.NewClient("passthrough:///"+server.name+":2379",
				grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(m.network.Host("client").Dial),
				//lint:ignore SA1019 Registering a compressor would also change the server.
				grpc.WithCompressor(grpc.NewGZIPCompressor()))
			require.NoError(t, err)
			defer conn.Close()
			c := &member{t: t, client: client{KVClient: pb.NewKVClient(conn), WatchClient: pb.NewWatchClient(conn)}}

			stream := c.watch(t.Context(), &pb.WatchCreateRequest{Key: []byte("a")})
			value := bytes.Repeat([]byte(server.name), 200_000)
			c.put("a", value)
			assert.True(t, bytes.Equal(value, next(t, stream).Events[0].Kv.Value))

			put := func(bytes int) error {
				return errorOf(c.Put(t.Context(), &pb.PutRequest{Key: []byte("a"), Value: make([]byte, bytes)}))
			}
			assert.ErrorIs(t, put(1600<<10), rpctypes.ErrGRPCRequestTooLarge)
			assert.Equal(t, codes.ResourceExhausted, status.Code(put(20<<20)))
			txn := &pb.TxnRequest{Compare: slices.Repeat([]*pb.Compare{{}}, 100_000)}
			assert.ErrorIs(t, errorOf(c.Txn(t.Context(), txn)), rpctypes.ErrGRPCTooManyOps)
		}
	})
}

func TestCompressedRequestIsAdmittedWithExpandedSize(t *testing.T) {
	message := encoded(t, &pb.PutRequest{Value: make([]byte, 1<<20)})
	in := incoming{data: mem.SliceBuffer(compress(t, message))}
	size, memory, err := in.measure(mvcc.Limits{RequestBytes: 2 << 20}, new(pb.PutRequest))
	require.NoError(t, err)
	assert.Equal(t, len(message), size)
	assert.Equal(t, requestMemory(len(message), 0), memory)
}

func TestExpandRejectsDamagedMessages(t *testing.T) {
	valid := compress(t, make([]byte, 1<<20))
	declaring := func(size uint32) []byte {
		return binary.LittleEndian.AppendUint32(slices.Clone(valid[:len(valid)-4]), size)
	}
	wrongChecksum := slices.Clone(valid)
	wrongChecksum[len(valid)-5]++
	for name, c := range map[string]struct {
		message []byte
		want    string
	}{
		"understated size": {declaring(10), errWrongSize.Error()},
		"overstated size":  {declaring(1<<20 + 1), "invalid checksum"},
		"wrong checksum":   {wrongChecksum, "invalid checksum"},
		"two members":      {slices.Concat(valid, compress(t, []byte("a"))), errWrongSize.Error()},
	} {
		assert.ErrorContains(t, errorOf(expand(c.message)), c.want, name)
	}
}

func FuzzExpand(f *testing.F) {
	f.Add(compress(f, nil))
	f.Add(compress(f, []byte("message")))
	f.Fuzz(func(t *testing.T, message []byte) {
		if !isGzip(message) || declaredSize(message) > 1<<16 {
			return
		}
		if expanded, err := expand(message); err == nil {
			assert.EqualValues(t, declaredSize(message), len(expanded))
		}
	})
}
