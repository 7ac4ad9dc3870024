//go:build gate

package acceptance_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/client"
	"holdfast/jepsen/process"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// TestPrefixImportDoesNotDisturbOtherClients deletes a prefix and imports it from a snapshot, while another prefix is
// written and both are watched. It uses plain gRPC, because etcd's client would hide a failed request or a closed watch.
func TestPrefixImportDoesNotDisturbOtherClients(t *testing.T) {
	const keys = 2*mvcc.DefaultTxnOps + 1 // the import needs three transactions
	program := process.TestProgram(t)
	member, err := url.Parse(process.TestCluster(t, program, 1).URLs()[0])
	require.NoError(t, err)
	conn, err := grpc.NewClient(member.Host, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	put := func(key, value string) (revision int64) {
		response, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
		assert.NoError(t, err)
		return response.GetHeader().GetRevision()
	}
	dir := t.TempDir()
	holdfast := func(endpoint string, args ...string) {
		require.NoError(t, process.Command(ctx, program.Path, dir, "", append(args, "--endpoints", endpoint)...))
	}

	appKey := func(i int) string { return fmt.Sprintf("/app/%03d", i) }
	for i := range keys {
		put(appKey(i), fmt.Sprint(i))
	}
	before := put("/other/counter", "0")
	holdfast(member.String(), "snapshot", "save", "nightly.snap")
	app := watchPrefix(ctx, t, conn, "/app/")
	other := watchPrefix(ctx, t, conn, "/other/")

	// The other application writes before each request of the commands, so the two always interleave.
	var writes atomic.Int64
	writeOther := func() int64 { return put("/other/counter", fmt.Sprint(writes.Add(1))) }
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Transport: &http.Transport{DisableKeepAlives: true},
		Rewrite: func(r *httputil.ProxyRequest) {
			writeOther()
			r.SetURL(member)
		},
	})
	defer proxy.Close()
	holdfast(proxy.URL, "del", "--prefix", "/app/")
	holdfast(proxy.URL, "import", "nightly.snap", "--prefix", "/app/", "--yes")
	after := writeOther()

	revisions := map[int64]bool{}
	expect := func(event *mvccpb.Event, want string) {
		require.Equal(t, want, fmt.Sprintf("%v %s=%s", event.Type, event.Kv.Key, event.Kv.Value))
		revisions[event.Kv.ModRevision] = true
	}
	for i := range keys {
		expect(app(), fmt.Sprintf("DELETE %s=", appKey(i)))
	}
	for i := range keys {
		expect(app(), fmt.Sprintf("PUT %s=%d", appKey(i), i))
	}
	for i := range writes.Load() {
		expect(other(), fmt.Sprintf("PUT /other/counter=%d", i+1))
	}
	require.Len(t, revisions, int(after-before), "every revision must belong to one of these events")
	t.Logf("%d keys returned during %d other writes, in revisions %d to %d", keys, writes.Load(), before+1, after)
}

// watchPrefix creates a watch, and returns a function that waits for its next event.
func watchPrefix(ctx context.Context, t *testing.T, conn *grpc.ClientConn, prefix string) func() *mvccpb.Event {
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	require.NoError(t, err)
	receive := func() *pb.WatchResponse {
		response, err := stream.Recv()
		require.NoError(t, err)
		require.False(t, response.Canceled, response)
		return response
	}
	create := new(pb.WatchCreateRequest)
	create.Key, create.RangeEnd = client.PrefixRange(prefix)
	require.NoError(t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	require.True(t, receive().Created)

	var pending []*mvccpb.Event
	return func() *mvccpb.Event {
		for len(pending) == 0 {
			pending = receive().Events
		}
		event := pending[0]
		pending = pending[1:]
		return event
	}
}
