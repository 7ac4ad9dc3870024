//go:build gate

package bench

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"holdfast/jepsen/process"
)

func TestReportedV3WriteCountsMatchStoreRevision(t *testing.T) { checkV3Counts(t, holdfast(t)) }

// checkV3Counts checks that the counts agree with the store's revision, which counts changes.
func checkV3Counts(t *testing.T, p process.Program) {
	s := &store{Cluster: process.TestCluster(t, p, 1), Program: p, v3: true}
	g := newGenerator(s.target(s.Members...))
	c := g.clients(1, smallLoad(Get))[0]
	defer c.close()
	revision := func() int64 {
		require.NoError(t, c.put(readinessKey, nil))
		index, err := c.index(readinessKey)
		require.NoError(t, err)
		return int64(index)
	}
	for _, w := range []Workload{Put, Get, QuorumGet, Update, Watch, WatchStream} {
		l := smallLoad(w)
		before := revision()
		l.Clients = 2 * grpcConnections
		_, sum, err := measureOne(t, l, g)
		require.NoError(t, err, w)
		assert.Positive(t, sum.count, w)
		watched := sum.count/int64(l.Watchers) + 1 // the first write creates the key
		want := map[Workload]int64{
			Put:         sum.count,
			Update:      sum.requests,
			Watch:       watched,
			WatchStream: watched,
		}
		if w.needsKeys() {
			want[w] += int64(l.Keys)
		}
		assert.Equal(t, want[w], revision()-before-1, w)
	}
	assert.ErrorContains(t, checkRange(t.Context(), c.session, rangeBelow(readinessKey), 1, 1), "returned 0 of 0 keys")
	require.NoError(t, c.session.(*grpcSession).removeAll([]byte(g.dir)))
	assert.ErrorIs(t, c.get(c.key(0), true), errNotFound)
}

// A compaction that the dataset did not request fails its next compaction, and the watches that need the history.
func TestEarlyCompactionIsDetected(t *testing.T) {
	const objects = 10
	ctx := t.Context()
	s := &store{Cluster: process.TestCluster(t, holdfast(t), 1), Program: holdfast(t), v3: true}
	d, err := newDataset(ctx, s, objects, smallValues)
	require.NoError(t, err)
	created := d.retained
	_, err = d.update(ctx, objects, 0)
	require.NoError(t, err)
	require.NoError(t, d.target.callV3(ctx, func(c *grpcSession) error {
		_, err := c.kv.Compact(ctx, &pb.CompactionRequest{Revision: created + objects})
		return err
	}))

	assert.ErrorIs(t, d.compact(ctx), rpctypes.ErrGRPCCompacted)

	// The cancellation may arrive before or after countEvents returns.
	watch, err := countEvents(ctx, d.target, &pb.WatchCreateRequest{Key: objectKey(0), StartRevision: created})
	if err == nil {
		defer watch.stop()
		err = watch.wait(ctx, 1)
	}
	assert.ErrorContains(t, err, "was canceled")
}
