package httpd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"holdfast/internal/bubble"
	"holdfast/node"
)

// V3Method is an etcdv3.Method.
type V3Method struct {
	Name, Path string
	Need       node.Permission
}

// V3Methods is set by the external tests, like MountAPIs.
var V3Methods []V3Method

// row returns the method's row in the table of TestOnlyPublicRoutesWorkWithoutCredentials.
func (m V3Method) row() Route {
	service := m.Name[strings.LastIndex(m.Name, ".")+1 : strings.LastIndex(m.Name, "/")]
	return Route{Path: "v3 " + service, Read: m.Need, Write: m.Need}
}

// dialWithRetry retries while the listener's backlog is full.
func (c *testCluster) dialWithRetry(ctx context.Context, addr string) (nc net.Conn, err error) {
	assert.Eventually(c.t, func() bool {
		nc, err = c.Dial(ctx, addr)
		return err == nil || ctx.Err() != nil
	}, responseTimeout, time.Millisecond)
	return nc, err
}

func (c *testCluster) dialGRPC(at int) *grpc.ClientConn {
	conn, err := grpc.NewClient(fmt.Sprintf("passthrough:///n%d:2379", at),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(c.dialWithRetry))
	assert.NoError(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// postJSON starts a call of the gateway.
func (c *testCluster) postJSON(at int, path, body string) (*http.Response, error) {
	client := http.Client{
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
				return c.dialWithRetry(ctx, addr)
			},
		},
	}
	return client.Post(fmt.Sprintf("http://n%d:2379/v3%s", at, path), TypeJSON, strings.NewReader(body))
}

// These requests pass the validation of every method, because fields that a method does not have are ignored.
const (
	anyJSONRequest  = `{"key": "YQ==", "leader": {"key": "YQ=="}, "create_request": {"key": "YQ=="}}`
	anyProtoRequest = "\x0a\x09" + "\x0a\x01a" + "\x12\x01b" + "\x1a\x01c"
)

// tryV3 calls the methods of a row over gRPC and through the gateway, and returns its cell of the table.
func (c *testCluster) tryV3(at int, row *Route) string {
	var mu sync.Mutex
	var results []string
	record := func(m V3Method, unavailable bool, response string) {
		result := "open"
		if strings.Contains(response, "user name is empty") {
			result = "denied"
		} else if unavailable {
			result = "-"
		}
		assert.True(c.t, result != "open" || m.Need == node.Public, "%s returns %s without credentials", m.Name, response)
		mu.Lock()
		defer mu.Unlock()
		results = append(results, result)
	}
	var wg sync.WaitGroup
	conn := c.dialGRPC(at)
	for _, m := range V3Methods {
		if m.row().Path != row.Path || m.Need != row.Read {
			continue
		}
		wg.Go(func() {
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			var request, response emptypb.Empty
			request.ProtoReflect().SetUnknown([]byte(anyProtoRequest))
			stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, m.Name)
			if assert.NoError(c.t, err) {
				_ = stream.SendMsg(&request) // RecvMsg returns the status
				err = stream.RecvMsg(&response)
				record(m, status.Code(err) == codes.Unavailable,
					fmt.Sprint(err, string(response.ProtoReflect().GetUnknown())))
			}
		})
		wg.Go(func() {
			if m.Path == "" {
				return
			}
			if resp, err := c.postJSON(at, m.Path, anyJSONRequest); assert.NoError(c.t, err) {
				defer resp.Body.Close()
				body := make([]byte, 1024)
				n, _ := io.ReadAtLeast(resp.Body, body, len("{}"))
				record(m, resp.StatusCode == 503, string(body[:n]))
			}
		})
	}
	wg.Wait()
	// An election can make any single call unavailable, so a row in which other calls are denied counts as denied.
	return strings.Replace(strings.Join(slices.Compact(slices.Sorted(slices.Values(results))), ", "), "-, denied",
		"denied", 1)
}

func TestClientAgentProxiesV3(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		ctx := t.Context()
		d := c.clientAgent(1)
		conn := c.dialGRPC(4)
		kv := pb.NewKVClient(conn)
		put := func(ctx context.Context, value string) error {
			_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("a"), Value: []byte(value)})
			return err
		}
		watch, err := pb.NewWatchClient(conn).Watch(ctx)
		require.NoError(t, err)
		require.NoError(t, watch.Send(&pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_CreateRequest{
				CreateRequest: &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 2},
			},
		}))
		require.NoError(t, watch.CloseSend())
		large := strings.Repeat("v", 1<<20)
		require.NoError(t, put(ctx, large))
		for _, events := range []int{0, 1} {
			r, err := watch.Recv()
			require.NoError(t, err)
			require.Len(t, r.Events, events)
		}
		_, err = kv.Put(ctx, &pb.PutRequest{Key: []byte("a"), Lease: 5})
		assert.ErrorIs(t, err, rpctypes.ErrGRPCLeaseNotFound)
		resp, body := c.roundTrip(4, "POST", "/v3/kv/range", `{"key": "YQ==", "count_only": true}`)
		assert.Equal(t, 200, resp.StatusCode)
		assert.Contains(t, body, `"count":"1"`)

		// The stream ends with the status after which clients reopen it, and other calls move to the next member.
		d.set(1, 2, 3)
		c.node(1).Stop()
		_, err = watch.Recv()
		assert.Equal(t, codes.Unavailable, status.Code(err))
		require.Eventually(t, func() bool {
			r, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("a")})
			return err == nil && assert.Equal(t, large, string(r.Kvs[0].Value))
		}, responseTimeout, time.Millisecond)

		c.node(1).Start()
		c.secure()
		assert.ErrorIs(t, put(ctx, "x"), rpctypes.ErrGRPCUserEmpty)
		login, err := pb.NewAuthClient(conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: "root", Password: "root"})
		require.NoError(t, err)
		ctx = metadata.AppendToOutgoingContext(ctx, "token", login.Token)
		assert.NoError(t, put(ctx, "x"))

		// A member does not serve the agent of another cluster.
		kv = pb.NewKVClient(c.dialGRPC(2))
		assert.ErrorContains(t, put(metadata.AppendToOutgoingContext(ctx, "x-holdfast-cluster", "1/2"), "y"),
			"different cluster")
	})
}
