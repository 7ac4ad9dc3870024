package compare

import (
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

// equalMetrics have the same values in both stores after the same requests.
var equalMetrics = []string{
	"etcd_mvcc_put_total", "etcd_mvcc_delete_total", "etcd_mvcc_txn_total",
	"etcd_debugging_mvcc_total_put_size_in_bytes", "etcd_debugging_mvcc_keys_total",
	"etcd_debugging_mvcc_current_revision", "etcd_debugging_mvcc_compact_revision",
	"etcd_debugging_mvcc_events_total", "etcd_debugging_mvcc_watcher_total", "etcd_debugging_mvcc_watch_stream_total",
	"etcd_debugging_lease_granted_total", "etcd_debugging_lease_renewed_total", "etcd_debugging_lease_revoked_total",
	"etcd_debugging_lease_ttl_total_sum", "etcd_debugging_auth_revision",
	"etcd_server_is_leader", "etcd_server_is_learner", `etcd_cluster_version{cluster_version="3.7"}`,
}

// absentMetrics are patterns for the metrics of etcd that Holdfast does not export. docs/reference/metrics.md summarizes them.
var absentMetrics = []string{
	// There is no bbolt database.
	"etcd_disk_backend_commit_*", "etcd_debugging_disk_backend_*", "etcd_disk_backend_defrag_*",
	"etcd_disk_defrag_inflight", "etcd_mvcc_db_open_read_transactions", "etcd_snap_db_*",
	// Writes and compactions are applied in batches, and are not timed individually.
	"etcd_debugging_mvcc_*_duration_milliseconds", "etcd_server_apply_duration_seconds",
	// A snapshot is encoded while it is written.
	"etcd_debugging_snap_save_marshalling_duration_seconds",
	// These describe the goroutines that serve etcd's streams.
	"etcd_debugging_server_watch_send_loop_*", "etcd_network_server_stream_failures_total",
	// There are no feature gates and no gRPC proxy.
	"etcd_server_feature_enabled", "etcd_grpc_proxy_*",
	// etcd 3.6 removed these.
	"etcd_http_*",
}

// Each metric of etcd is either exported with the same type and labels, or listed as absent.
func TestMetricsMatchEtcd(t *testing.T) {
	start := func(name string, flags ...string) *process.Cluster { // -server does not apply, because etcd lacks no metric
		program, err := process.FromPath(etcd37.Path(name))
		require.NoError(t, err)
		return process.TestCluster(t, program, 3, flags...)
	}
	reference := start("etcd37", "--metrics=extensive", "--snapshot-count=5", "--snapshot-catchup-entries=1")
	tested := start("holdfast")

	referenceLeader := runMetricsWorkload(t, reference)
	testedLeader := runMetricsWorkload(t, tested)
	assert.EventuallyWithT(t, func(c *assert.CollectT) { // events are sent in the background
		want, err := referenceLeader.Metrics(t.Context())
		require.NoError(c, err)
		got, err := testedLeader.Metrics(t.Context())
		require.NoError(c, err)
		for _, name := range equalMetrics {
			require.Contains(c, want, name)
			assert.Equal(c, want[name], got[name], name)
		}
	}, sequenceTimeout, 100*time.Millisecond)

	causeSnapshotTransfer(t, reference, referenceLeader)
	want := metricShapes(t, reference)
	require.Contains(t, want, "etcd_network_snapshot_receive_success")
	got := metricShapes(t, tested)
	for _, name := range slices.Sorted(maps.Keys(want)) {
		isAbsent := slices.ContainsFunc(absentMetrics, func(pattern string) bool {
			matches, _ := path.Match(pattern, name) // a malformed pattern matches nothing
			return matches
		})
		if isAbsent {
			assert.Empty(t, got[name], "%s is listed as absent", name)
		} else {
			assert.Equal(t, want[name], got[name], "export %s like etcd, or list it as absent", name)
		}
	}
}

// runMetricsWorkload sends requests of all kinds to the leader, which it returns.
func runMetricsWorkload(t *testing.T, c *process.Cluster) *process.Node {
	leader, err := c.Leader(t.Context())
	require.NoError(t, err)
	s := connect(t, leader, false)
	require.NoError(t, s.begin(t.Context()))
	put := func(key string, lease int64) *pb.PutRequest {
		return &pb.PutRequest{Key: []byte(key), Value: []byte("value"), Lease: lease}
	}
	putOp := func(key string) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put(key, 0)}}
	}
	getOp := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("a")}}}
	for _, request := range []proto.Message{
		&pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("z")},
		&pb.LeaseGrantRequest{ID: 1, TTL: 1000},
		put("a", 0), put("b", 0), put("c", 1), put("d", 1),
		&pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("e")}}, Success: []*pb.RequestOp{putOp("e")}},
		&pb.TxnRequest{Success: []*pb.RequestOp{putOp("f"), putOp("g")}},
		&pb.TxnRequest{Success: []*pb.RequestOp{getOp, getOp}},
		&pb.RangeRequest{Key: []byte("a")},
		&pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("c")},
		&pb.DeleteRangeRequest{Key: []byte("none")},
		&pb.LeaseKeepAliveRequest{ID: 1},
		&pb.LeaseRevokeRequest{ID: 1},
		&pb.CompactionRequest{Revision: 3, Physical: true},
	} {
		_, err := s.send(request)
		require.NoError(t, err)
	}
	_, err = pb.NewClusterClient(s.conn).MemberPromote(t.Context(), &pb.MemberPromoteRequest{ID: 1})
	require.Error(t, err)
	for _, check := range []string{"/health", "/livez", "/readyz"} {
		_, _, err := process.Fetch(t.Context(), leader.ClientURL+check)
		require.NoError(t, err)
	}
	return leader
}

// causeSnapshotTransfer makes a follower of etcd miss some writes, because etcd exports its metrics of failures and of
// snapshots only after the first one.
func causeSnapshotTransfer(t *testing.T, c *process.Cluster, leader *process.Node) {
	ctx, cancel := context.WithTimeout(t.Context(), sequenceTimeout)
	defer cancel()
	follower, err := c.Follower(ctx)
	require.NoError(t, err)
	require.NoError(t, follower.Kill())
	kv := pb.NewKVClient(connect(t, leader, false).conn)
	for range 200 {
		_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("z")})
		require.NoError(t, err)
	}
	require.NoError(t, follower.Start())
	require.NoError(t, follower.WaitReady(ctx))
	require.NoError(t, process.Retry(ctx, func() error {
		metrics, err := leader.Metrics(ctx)
		if err == nil {
			_, err = metrics.Sum("etcd_network_snapshot_send_success")
		}
		return err
	}))
}

var labelPattern = regexp.MustCompile(`[{,](\w+)="`)

// metricShapes returns the type and the label names of each metric that any member serves on its client port.
func metricShapes(t *testing.T, c *process.Cluster) map[string]string {
	shapes := map[string]string{}
	for _, m := range c.Members {
		page, _, err := process.Fetch(t.Context(), m.ClientURL+process.MetricsPath)
		require.NoError(t, err)
		for _, family := range strings.Split(string(page), "# TYPE ")[1:] {
			lines := strings.Split(family, "\n")
			name, kind, _ := strings.Cut(lines[0], " ")
			var labels []string
			for _, match := range labelPattern.FindAllStringSubmatch(lines[1], -1) {
				labels = append(labels, match[1])
			}
			shapes[name] = fmt.Sprint(kind, labels)
		}
	}
	return shapes
}
