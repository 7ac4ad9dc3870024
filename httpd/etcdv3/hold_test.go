package etcdv3

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"testing/synctest"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A client that does not read keeps the values in memory that are overwritten meanwhile.
func TestStalledRangeStreamIsAbortedIfMemberNeedsItsMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys, valueBytes = 30, 1_000_000
		m := startConfigured(t, 1, httpd.Limits{}, func(_ int, cfg *node.Config, _ *Config) {
			cfg.Capacity = kernel.Capacity{Memory: 16 * valueBytes, Disk: kernel.MaxQuotaBytes}
		})[0]
		writeAll := func(version byte) {
			for i := range keys {
				_, err := m.Put(t.Context(), &pb.PutRequest{Key: fmt.Append(nil, i), Value: bytes.Repeat([]byte{version}, valueBytes)})
				require.NoError(t, err)
			}
		}
		writeAll(0)
		stream, err := m.connect("reader").RangeStream(t.Context(), &pb.RangeRequest{Key: everything, RangeEnd: everything})
		require.NoError(t, err)
		synctest.Wait()
		require.False(t, m.node.Member().ShedCopies(1), "the stream shares its values with the store")

		writeAll(1)
		require.True(t, m.node.Member().ShedCopies(1))
		synctest.Wait()
		for err == nil {
			_, err = stream.Recv()
		}
		require.NotErrorIs(t, err, io.EOF, "the client must not mistake the list for a complete one")
	})
}
