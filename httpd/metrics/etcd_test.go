package metrics

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"holdfast/httpd"
	"holdfast/httpd/daemon"
	"holdfast/httpd/etcdv3"
	"holdfast/httpd/ops"
	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
)

// trio is a cluster of three members that serve metrics on their client ports, and a client of its first leader.
type trio struct {
	*clustertest.Cluster
	t                *testing.T
	leader, follower *clustertest.Node
	conn             *grpc.ClientConn
	kv               pb.KVClient
}

func startTrio(t *testing.T, configure func(*node.Config)) *trio {
	c := &trio{t: t}
	c.Cluster = clustertest.New(t, clustertest.Config{Members: 3, NewServer: func(n *clustertest.Node) clustertest.Server {
		server := httpd.New(n.Node, httpd.Config{})
		handler, err := Handler(n.Node, server, Sources{})
		require.NoError(t, err)
		daemon.Mount(server, n.Node, ops.Config{Metrics: handler, ClientMetrics: true}, etcdv3.Config{})
		return server
	}})
	for _, n := range c.Nodes {
		configure(&n.Config)
	}
	c.Start()
	c.leader = c.Leader()
	for _, n := range c.Nodes {
		if n != c.leader {
			c.follower = n
		}
	}
	var err error
	c.conn, err = grpc.NewClient("passthrough:///"+c.leader.ClientAddr, grpc.WithContextDialer(c.Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.conn.Close() })
	c.kv = pb.NewKVClient(c.conn)
	return c
}

func (c *trio) request(n *clustertest.Node, method, target, form string) string {
	_, body := (&fixture{t: c.t, network: c.Network}).roundTrip(n.ClientAddr, method, target, form)
	return body
}

// scrape returns a member's metrics, after the cluster has had a second of virtual time to finish its work.
func (c *trio) scrape(n *clustertest.Node) figures {
	time.Sleep(time.Second)
	return figuresOf(parse(c.t, []byte(c.request(n, "GET", "/metrics", ""))))
}

func (c *trio) expect(n *clustertest.Node, want figures) {
	c.t.Helper()
	got := c.scrape(n)
	for name, value := range want {
		if assert.Contains(c.t, got, name) {
			assert.Equal(c.t, value, got[name], name)
		}
	}
}

func (c *trio) put(key, value string, lease int64) {
	c.t.Helper()
	succeeds(c.t)(c.kv.Put(c.t.Context(), &pb.PutRequest{Key: []byte(key), Value: []byte(value), Lease: lease}))
}

// watch starts a watch of all keys, whose client reads nothing after the confirmation.
func (c *trio) watch(ctx context.Context) {
	stream, err := pb.NewWatchClient(c.conn).Watch(ctx)
	require.NoError(c.t, err)
	all := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	require.NoError(c.t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: all}}))
	succeeds(c.t)(stream.Recv())
}

// succeeds returns a function that checks the results of a call.
func succeeds(t *testing.T) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		require.NoError(t, err)
	}
}

func TestEtcdMetricsCountOperations(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startTrio(t, func(*node.Config) {})
		ctx := t.Context()
		ok := succeeds(t)
		leases := pb.NewLeaseClient(c.conn)
		watching, endWatch := context.WithCancel(ctx)
		defer endWatch()
		c.watch(watching)

		ok(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 1, TTL: 100}))
		ok(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 2, TTL: 2}))
		c.put("a", "1", 1)
		c.put("b", "1", 1)
		c.put("c", "1", 2)
		_, err := c.kv.Put(ctx, &pb.PutRequest{Key: []byte("x"), Lease: 3})
		require.ErrorContains(t, err, "lease not found")
		put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("d"), Value: []byte("1")}}}
		get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("a")}}}
		ok(c.kv.Txn(ctx, &pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("d")}}, Success: []*pb.RequestOp{put, get}}))
		ok(c.kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{get, get}}))
		ok(c.kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: []byte("none")}))
		for _, version := range []string{"3.6", "chosen by the client"} {
			ok(c.kv.Range(metadata.AppendToOutgoingContext(ctx, "client-api-version", version), &pb.RangeRequest{Key: []byte("a")}))
		}
		renewals, err := leases.LeaseKeepAlive(ctx)
		require.NoError(t, err)
		require.NoError(t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
		ok(renewals.Recv())
		require.NoError(t, renewals.CloseSend())
		_, err = renewals.Recv()
		require.ErrorIs(t, err, io.EOF)
		ok(leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: 1}))
		ok(c.kv.Compact(ctx, &pb.CompactionRequest{Revision: 3}))
		c.request(c.leader, "PUT", "/v2/keys/k", "value=1&ttl=1")
		c.request(c.leader, "GET", "/v2/keys/k", "")
		c.request(c.leader, "GET", "/v2/keys/k?wait=true", "") // until the key expires
		c.request(c.leader, "GET", "/health", "")
		c.request(c.leader, "GET", "/readyz", "")
		time.Sleep(3 * time.Second)

		for _, n := range c.Nodes {
			c.expect(n, figures{
				"etcd_mvcc_put_total":                             4,
				"etcd_mvcc_delete_total":                          4,
				"etcd_debugging_mvcc_total_put_size_in_bytes":     8,
				"etcd_debugging_mvcc_keys_total":                  1,
				"etcd_debugging_mvcc_current_revision":            7,
				"etcd_debugging_mvcc_compact_revision":            3,
				"etcd_debugging_lease_granted_total":              2,
				"etcd_debugging_lease_revoked_total":              2,
				"etcd_debugging_lease_ttl_total_sum":              102,
				`etcd_debugging_store_writes_total{action="set"}`: 1,
				"etcd_debugging_store_expires_total":              1,
				"etcd_server_proposals_pending":                   0,
				`etcd_cluster_version{cluster_version="3.7"}`:     1,
			})
		}
		const watch = `grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"}`
		c.expect(c.leader, figures{
			"etcd_mvcc_range_total":                          6,
			"etcd_mvcc_txn_total":                            3,
			"etcd_debugging_lease_renewed_total":             1,
			"etcd_debugging_server_lease_expired_total":      1,
			"etcd_debugging_mvcc_events_total":               7,
			"etcd_debugging_mvcc_watcher_total":              1,
			"etcd_debugging_mvcc_watch_stream_total":         1,
			`etcd_debugging_store_reads_total{action="get"}`: 1,
			"etcd_debugging_store_watch_requests_total":      1,
			"etcd_server_health_success":                     1,
			"grpc_server_msg_received_total{" + watch:        1,
			`grpc_server_msg_sent_total{grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"}`: 3,
			`etcd_server_healthcheck{name="linearizable_read",type="readyz"}`:                                1,
			`etcd_server_client_requests_total{client_api_version="3.6",type="unary"}`:                       1,
			`etcd_server_client_requests_total{client_api_version="unknown",type="unary"}`:                   12,
		})
		c.expect(c.follower, figures{
			"etcd_mvcc_range_total":                     2,
			"etcd_mvcc_txn_total":                       2,
			"etcd_debugging_lease_renewed_total":        0,
			"etcd_debugging_server_lease_expired_total": 0,
		})
		assert.Positive(t, c.scrape(c.follower)["etcd_debugging_mvcc_db_compaction_last"])

		endWatch()
		c.expect(c.leader, figures{
			"etcd_debugging_mvcc_watcher_total":                       0,
			"etcd_debugging_mvcc_watch_stream_total":                  0,
			`grpc_server_handled_total{grpc_code="Canceled",` + watch: 1,
		})

		// The replay of the log is not counted.
		c.follower.Stop()
		c.follower.Start()
		c.follower.WaitReady()
		c.put("e", "1", 0)
		c.expect(c.follower, figures{"etcd_mvcc_put_total": 1, "etcd_debugging_mvcc_keys_total": 2})
	})
}

func TestEtcdMetricsShowSlowWatchAndCompaction(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startTrio(t, func(*node.Config) {})
		c.watch(t.Context())
		const large, small = 4, 130
		for i := range large { // these fill the watch's flow control window, and a block of the history
			c.put("k", strings.Repeat(fmt.Sprint(i), 400<<10), 0)
			time.Sleep(time.Second)
		}
		for range small {
			c.put("k", "v", 0)
		}
		succeeds(t)(c.kv.Compact(t.Context(), &pb.CompactionRequest{Revision: large + small}))
		c.expect(c.leader, figures{"etcd_debugging_mvcc_slow_watcher_total": 1, "etcd_debugging_mvcc_pending_events_total": 1})
		freed := c.scrape(c.leader)["etcd_debugging_mvcc_db_compaction_keys_total"]
		assert.Positive(t, freed)
		assert.LessOrEqual(t, freed, float64(large))
	})
}

func TestEtcdMetricsShowOutageAndMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startTrio(t, func(cfg *node.Config) {
			cfg.Replica.SnapshotEntries = 5
			cfg.Replica.TrailingBytes = 1
		})
		leaderID := formatID(c.leader.Member().ID())
		followerID := formatID(c.follower.Member().ID())
		pair := fmt.Sprintf("{Local=%q,Remote=%q}", leaderID, followerID)
		to := fmt.Sprintf("{To=%q}", followerID)
		from := fmt.Sprintf("{From=%q}", leaderID)

		const size = 100 << 10
		c.put("k", strings.Repeat("x", size), 0)
		c.expect(c.leader, figures{"etcd_network_active_peers" + pair: 1, fmt.Sprintf("etcd_server_id{server_id=%q}", leaderID): 1})
		assert.InDelta(t, 1.5*size, c.scrape(c.leader)["etcd_network_peer_sent_bytes_total"+to], 0.5*size)
		got := c.scrape(c.follower)
		assert.InDelta(t, 1.5*size, got["etcd_network_peer_received_bytes_total"+from], 0.5*size)
		assert.Positive(t, got[fmt.Sprintf("etcd_network_peer_round_trip_time_seconds_count{To=%q}", leaderID)])

		c.follower.Stop()
		for range 30 {
			c.put("k", "v", 0)
			time.Sleep(200 * time.Millisecond)
		}
		c.leader.Member().SetSnapshotEntries(1000)
		c.expect(c.leader, figures{
			"etcd_network_known_peers" + pair:              1,
			"etcd_network_active_peers" + pair:             0,
			"etcd_network_disconnected_peers_total" + pair: 1,
		})
		got = c.scrape(c.leader)
		assert.Positive(t, got["etcd_debugging_snap_save_total_duration_seconds_count"])
		assert.Positive(t, got["etcd_snap_fsync_duration_seconds_count"])

		c.follower.Start()
		c.follower.WaitReady()
		c.expect(c.leader, figures{"etcd_network_snapshot_send_inflights_total" + to: 0})
		// The leader may send more than one snapshot while the follower catches up.
		assert.Positive(t, c.scrape(c.follower)["etcd_network_snapshot_receive_success"+from])
		assert.Positive(t, c.scrape(c.leader)["etcd_network_snapshot_send_success"+to])

		err := c.leader.Member().PromoteMember(t.Context(), node.Caller{}, c.follower.Member().ID())
		require.ErrorIs(t, err, node.ErrNotLearner)
		c.expect(c.leader, figures{fmt.Sprintf("etcd_server_learner_promote_failures{Reason=%q}", err): 1})

		c.Isolate(c.leader)
		time.Sleep(5 * time.Second)
		_, err = c.kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("k")})
		require.Error(t, err)
		got = c.scrape(c.leader)
		assert.EqualValues(t, 1, got["etcd_server_read_indexes_failed_total"]+got["etcd_server_slow_read_indexes_total"])
		c.request(c.leader, "GET", "/health", "")
		c.request(c.leader, "GET", "/readyz", "")
		c.expect(c.leader, figures{
			"etcd_server_has_leader":                                                                0,
			"etcd_server_health_failures":                                                           1,
			`etcd_server_healthcheck{name="linearizable_read",type="readyz"}`:                       0,
			`etcd_server_healthchecks_total{name="linearizable_read",status="error",type="readyz"}`: 1,
		})
	})
}
