package etcdv3

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"holdfast/httpd"
	"holdfast/internal/bubble"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// concurrently calls f with the numbers below n, and waits for all calls.
func concurrently(n int, f func(int)) {
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { f(i) })
	}
	wg.Wait()
}

// A client cannot take all streams, and loses none to other clients. Its keepalives are accepted beyond its share. No
// connection is closed, and idle streams count as no backlog.
func TestStreamLimitRejectsOnlyNewStreams(t *testing.T) {
	for name, newcomer := range map[string]struct{ host, origin string }{
		"another address":           {host: "other"},
		"another client of a proxy": {host: "proxy", origin: "second"},
	} {
		bubble.Test(t, func(t *testing.T) {
			const limit = 34
			m := startMember(t, httpd.Limits{MaxStreams: limit})
			openAll := func(host, origin string) (streams []pb.Watch_WatchClient) {
				c := m.connect(host)
				cluster := httpd.FormatIdentity(m.node.Member().Identity())
				ctx := metadata.AppendToOutgoingContext(t.Context(), MetadataCluster, cluster, MetadataClient, origin)
				defer func() {
					renewals, err := c.LeaseKeepAlive(ctx)
					require.NoError(t, err)
					require.NoError(t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
					next(t, renewals)
				}()
				for len(streams) <= limit {
					stream, err := c.Watch(ctx)
					require.NoError(t, err)
					create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: make([]byte, 1000)}}
					for range 5 {
						_ = stream.Send(&pb.WatchRequest{RequestUnion: create}) // Recv reports a rejection
						if err := errorOf(stream.Recv()); err != nil {
							require.Equal(t, codes.Unavailable, status.Code(err), name)
							return streams
						}
					}
					streams = append(streams, stream)
				}
				return streams
			}
			first := openAll("proxy", "first")
			require.Len(t, first, 28, name)
			require.Len(t, openAll(newcomer.host, newcomer.origin), 2, name)
			synctest.Wait()
			assert.Zero(t, m.server.Stats().ClientMemory.Now, name)
			assert.False(t, m.server.Shed(1, nil), name)
			assert.Len(t, m.server.Warnings(), 1, name)

			m.put(string(make([]byte, 1000)), nil)
			for _, stream := range first {
				assert.Len(t, next(t, stream).Events, 1, name)
			}
		})
	}
}

// An idle stream cannot keep metadata or further messages in memory without being counted.
func TestIdleStreamsHideNoMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		raw := m.connectRaw()
		go raw.discard()
		raw.call(healthpb.Health_Watch_FullMethodName, 0, make([]byte, 1000)) // further empty messages
		m.await(func(s httpd.Stats) bool {
			return count(s, healthpb.Health_Watch_FullMethodName, "InvalidArgument") == 1
		})

		const streams, padding = 20, 15 << 10
		ctx := metadata.AppendToOutgoingContext(t.Context(), "padding", strings.Repeat("p", padding))
		for range streams {
			stream, err := healthpb.NewHealthClient(m.conn).Watch(ctx, new(healthpb.HealthCheckRequest))
			require.NoError(t, err)
			next(t, stream)
		}
		assert.Greater(t, m.server.Stats().ClientMemory.Now, uint64(streams*padding/3))
	})
}

// A gateway call whose response is not read no longer counts as executing.
func TestUnreadGatewayResponseDoesNotBlockLargeRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{MaxExecutingMemory: 4 << 20})
		m.put("a", make([]byte, 1<<20))
		body := `{"key":"YQ=="` + strings.Repeat(" ", 1<<20) + "}"
		_, err := fmt.Fprintf(m.dial("attacker"), "POST /v3/kv/range HTTP/1.1\r\nHost: h\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		require.NoError(t, err)
		synctest.Wait()
		m.put("b", make([]byte, 1<<20))
		assert.Zero(t, count(m.server.Stats(), pb.KV_Range_FullMethodName, "OK"), "the call still waits for its client")
	})
}

// Shed sees the calls of a client even if each connection has only a few.
func TestShedAddsUpFewCallsPerConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		for range 5 {
			c := m.connectRaw()
			go c.discard()
			c.call(pb.KV_Put_FullMethodName, 10, nil)
		}
		synctest.Wait()
		require.True(t, m.server.Shed(1, func() {}))
		assert.EqualValues(t, 5, m.server.Stats().Shed)
	})
}

// Lists that wait for their client to read earlier responses do not use up the share of its address, which may be a proxy.
func TestUnreadListsDoNotBlockOtherConnections(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{MaxClientMemory: 8 << 20, MaxExecutingMemory: 256 << 10})
		m.put("a", make([]byte, 100<<10))
		c := m.connectRaw()
		go c.discard()
		list := encoded(t, &pb.RangeRequest{Key: everything, RangeEnd: everything})
		const lists = 100
		for range lists {
			c.call(pb.KV_Range_FullMethodName, len(list), list)
			synctest.Wait()
		}
		require.NoError(t, errorOf(m.connect("attacker").Put(t.Context(), &pb.PutRequest{Key: []byte("b")})))
		assert.Less(t, count(m.server.Stats(), pb.KV_Range_FullMethodName, "OK"), uint64(lists*3/4), "the other lists still wait")
	})
}

// Calls whose requests never arrive delay the other requests of their connection, but not its keepalives and health checks,
// and not other connections.
func TestUrgentCallsDoNotWaitForOtherCalls(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{MaxClientMemory: 32 << 20})
		stalled, resume := context.WithCancel(t.Context())
		for range 100 {
			require.NoError(t, errorOf(m.conn.NewStream(stalled, &grpc.StreamDesc{ClientStreams: true}, pb.KV_Put_FullMethodName)))
		}
		synctest.Wait()
		renewals, err := m.LeaseKeepAlive(t.Context())
		require.NoError(t, err)
		require.NoError(t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
		next(t, renewals)
		require.NoError(t, errorOf(healthpb.NewHealthClient(m.conn).Check(t.Context(), new(healthpb.HealthCheckRequest))))
		require.NoError(t, errorOf(m.connect("client").Put(t.Context(), &pb.PutRequest{Key: []byte("a")})))
		resume()
		m.put("a", nil)
	})
}

// A call is authorized when its request arrives, not when it was opened.
func TestCallOpenedBeforeAuthenticationWasEnabledIsDenied(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		calls := map[string]grpc.ClientStream{}
		for _, method := range Methods() {
			if method.Need == root || method.Need == anyUser {
				call, err := m.connect("client").conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, method.Name)
				require.NoError(t, err)
				calls[method.Name] = call
			}
		}
		synctest.Wait()
		m.secure()
		for name, call := range calls {
			require.NoError(t, call.SendMsg(new(emptypb.Empty)))
			require.NoError(t, call.CloseSend())
			assert.ErrorIs(t, call.RecvMsg(new(emptypb.Empty)), rpctypes.ErrGRPCUserEmpty, name)
		}
	})
}

// The keys of a lease are not copied into each response that lists them.
func TestUnreadLeaseKeysAreSharedWithStore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keyBytes, calls = 1 << 20, 20
		m := startMember(t, httpd.Limits{})
		require.NoError(t, errorOf(m.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{ID: 7, TTL: 3600})))
		key := []byte(strings.Repeat("k", keyBytes))
		require.NoError(t, errorOf(m.Put(t.Context(), &pb.PutRequest{Key: key, Lease: 7})))
		request := &pb.LeaseTimeToLiveRequest{ID: 7, Keys: true}
		response, err := m.LeaseTimeToLive(t.Context(), request)
		require.NoError(t, err)
		assert.Equal(t, [][]byte{key}, response.Keys)

		c := m.connectRaw()
		go c.discard()
		for range calls {
			c.call(pb.Lease_LeaseTimeToLive_FullMethodName, len(encoded(t, request)), encoded(t, request))
		}
		synctest.Wait()
		assert.Less(t, m.server.Stats().ClientMemory.Now, uint64(calls*keyBytes/8))
	})
}
