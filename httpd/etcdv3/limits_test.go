package etcdv3

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/kernel/mvcc"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// rawClient speaks HTTP/2 without the good behavior of a gRPC client. It ignores write errors, because the server may
// close the connection.
type rawClient struct {
	*http2.Framer
	stream uint32
}

func (m *member) connectRaw() *rawClient {
	conn := m.dial("attacker")
	for _, b := range []byte(http2.ClientPreface) { // the server must wait for enough of it
		_, _ = conn.Write([]byte{b})
	}
	c := &rawClient{Framer: http2.NewFramer(conn, conn), stream: 1}
	_ = c.WriteSettings()
	return c
}

// call starts a call, and sends the first bytes of a request of the given size.
func (c *rawClient) call(method string, size int, sent []byte) {
	var block bytes.Buffer
	e := hpack.NewEncoder(&block)
	for _, f := range [][2]string{
		{":method", "POST"},
		{":scheme", "http"},
		{":path", method},
		{":authority", "h"},
		{"content-type", "application/grpc"},
	} {
		_ = e.WriteField(hpack.HeaderField{Name: f[0], Value: f[1], Sensitive: true})
	}
	_ = c.WriteHeaders(http2.HeadersFrameParam{StreamID: c.stream, BlockFragment: block.Bytes(), EndHeaders: true})
	for part := range slices.Chunk(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(size)), sent...), 16<<10) {
		_ = c.WriteData(c.stream, false, part)
	}
	c.stream += 2
}

// discard reads frames until the connection is closed. It never extends a flow control window.
func (c *rawClient) discard() {
	for {
		if _, err := c.ReadFrame(); err != nil {
			return
		}
	}
}

func encoded(t *testing.T, m proto.Message) []byte {
	b, err := proto.Marshal(m)
	require.NoError(t, err)
	return b
}

// A client that makes the server hold memory loses its connection, and other clients keep theirs.
func TestMemoryLimitClosesOnlyOffendingClient(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{MaxClientMemory: 2 << 20})
		bystander := m.watch(t.Context(), &pb.WatchCreateRequest{Key: []byte("a")})
		watch := encoded(t, &pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: make([]byte, 60<<10)}},
		})
		for name, attack := range map[string]struct {
			calls int
			call  func(*rawClient)
		}{
			"open calls":          {200, func(c *rawClient) { c.call(pb.KV_Put_FullMethodName, 10, nil) }},
			"incomplete requests": {40, func(c *rawClient) { c.call(pb.Watch_Watch_FullMethodName, 1<<20, make([]byte, 60<<10)) }},
			"data after the request": {1, func(c *rawClient) {
				_ = c.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize}) // the responses keep the streams open
				for range 50 {
					c.call(healthpb.Health_Check_FullMethodName, 0, nil)
				}
				synctest.Wait()
				for id := uint32(1); id < c.stream; id += 2 {
					for range 4 {
						_ = c.WriteData(id, false, make([]byte, 15<<10)) // further empty messages
					}
				}
			}},
			"tiny frames": {1, func(c *rawClient) {
				c.call(pb.KV_Put_FullMethodName, 1<<20, nil)
				for range 40_000 {
					_ = c.WriteData(1, false, []byte{0})
				}
			}},
			"large watches": {40, func(c *rawClient) { c.call(pb.Watch_Watch_FullMethodName, len(watch), watch) }},
		} {
			t.Log(name)
			c := m.connectRaw()
			closed := make(chan struct{})
			go func() { c.discard(); close(closed) }()
			for range attack.calls {
				attack.call(c)
			}
			<-closed
			m.put("a", nil)
			assert.Len(t, next(t, bystander).Events, 1)
			m.await(func(s httpd.Stats) bool { return s.Client.Conns == 1 && s.ClientMemory.Now < 100<<10 })
		}
	})
}

// Requests fail while their connection has too many unread responses. Rejected requests leave nothing behind.
func TestRequestsFailWithTooManyUnreadResponses(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{MaxClientMemory: 2 << 20})
		m.put("large", make([]byte, 200<<10))
		c := m.connectRaw()
		get := encoded(t, &pb.RangeRequest{Key: []byte("large")})
		go c.discard()
		for calls, busy := uint64(1), false; !busy; calls++ {
			c.call(pb.KV_Range_FullMethodName, len(get), get)
			m.await(func(s httpd.Stats) bool {
				busy = count(s, pb.KV_Range_FullMethodName, "ResourceExhausted") > 0
				return busy || count(s, pb.KV_Range_FullMethodName, "OK") == calls
			})
		}

		watch := m.watch(t.Context(), &pb.WatchCreateRequest{Key: []byte("a")})
		for range 100 {
			require.Error(t, m.conn.Invoke(t.Context(), "/unknown/method", &pb.PutRequest{Value: make([]byte, 100<<10)},
				new(pb.PutResponse)))
		}
		m.put("a", nil)
		assert.Len(t, next(t, watch).Events, 1)
		assert.Zero(t, m.server.Stats().ClientMemory.Rejected)
	})
}

func count(s httpd.Stats, method, code string) uint64 {
	for _, calls := range s.GRPC.Methods {
		if calls.Name == method {
			return calls.Handled[code]
		}
	}
	return 0
}

// A write whose request never arrives does not protect its connection from eviction.
func TestConnectionWithIncompleteWriteCanBeEvicted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{MaxConns: 3})
		for range 3 {
			c := m.connectRaw()
			go c.discard()
			c.call(pb.KV_Put_FullMethodName, 10, nil)
			c.call(pb.Maintenance_Status_FullMethodName, 0, nil)
		}
		m.await(func(s httpd.Stats) bool { return count(s, pb.Maintenance_Status_FullMethodName, "OK") == 3 })
		m.put("a", nil)
	})
}

// A list is encoded while it is sent, so a client that does not read it holds only a small part of it.
func TestUnreadRangeResponseUsesLittleMemory(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys, valueBytes, lists = 100, 40 << 10, 20
		m := startMember(t, httpd.Limits{})
		for i := range keys {
			m.put(fmt.Sprint(i), make([]byte, valueBytes))
		}
		allocated := func() uint64 {
			var stats runtime.MemStats
			runtime.ReadMemStats(&stats)
			return stats.TotalAlloc
		}
		c := m.connectRaw()
		before := allocated()
		go c.discard()
		list := encoded(t, &pb.RangeRequest{Key: everything, RangeEnd: everything})
		for range lists {
			c.call(pb.KV_Range_FullMethodName, len(list), list)
		}
		m.await(func(s httpd.Stats) bool { return count(s, pb.KV_Range_FullMethodName, "OK") == lists })
		assert.Less(t, allocated()-before, uint64(lists*keys*valueBytes/4))

		for id := uint32(1); id < c.stream; id += 2 {
			require.NoError(t, c.WriteRSTStream(id, http2.ErrCodeCancel))
		}
		m.await(func(s httpd.Stats) bool { return s.ClientMemory.Now == 0 })
	})
}

// gRPC and HTTP/1 connections share the port and its limit. An idle connection is evicted before one with a watch.
func TestGRPCAndHTTPShareConnectionLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{MaxConns: 2})
		watch := m.watch(t.Context(), &pb.WatchCreateRequest{Key: []byte("a")})
		require.NoError(t, errorOf(m.connect("client").Status(t.Context(), &pb.StatusRequest{})))
		synctest.Wait() // the connection may become idle only after the client has the response

		conn := m.dial("client")
		for _, part := range []string{"P", "UT /v2/keys/a HTTP/1.1\r\nHost: localhost\r\n\r\n"} {
			require.NoError(t, errorOf(io.WriteString(conn, part)))
		}
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		require.NoError(t, err)
		assert.Equal(t, http.StatusCreated, response.StatusCode)
		assert.EqualValues(t, 1, m.server.Stats().Client.ConnsRefused)

		m.put("a", nil)
		assert.EqualValues(t, 2, next(t, watch).Header.Revision, "v2 has its own keys")
	})
}

// A shutdown ends streams with a status after which clients reconnect.
func TestShutdownEndsStreams(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		watch := m.watch(t.Context(), &pb.WatchCreateRequest{Key: []byte("a")})
		renewals, err := m.LeaseKeepAlive(t.Context())
		require.NoError(t, err)
		require.NoError(t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
		next(t, renewals)
		require.NoError(t, m.server.Shutdown(context.Background()))
		assert.ErrorIs(t, errorOf(watch.Recv()), rpctypes.ErrGRPCStopped)
		assert.ErrorIs(t, errorOf(renewals.Recv()), rpctypes.ErrGRPCStopped)
	})
}

// An expensive write waits for its outcome even after its connection is closed.
func TestShutdownDoesNotWaitForBlockedCall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		members := startCluster(t, 3, httpd.Limits{})
		m := members[1]
		m.network.Cut(m.name, members[0].name)
		m.network.Cut(m.name, members[2].name)
		txn := new(pb.TxnRequest)
		for key := range byte(100) {
			put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte{key}}}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: put})
		}
		failed := make(chan error)
		go func() { failed <- errorOf(m.Txn(t.Context(), txn)) }()
		time.Sleep(time.Millisecond)
		began := time.Now()
		require.ErrorContains(t, m.server.Shutdown(context.Background()), "closed forcibly")
		assert.Equal(t, httpd.ShutdownTimeout, time.Since(began))
		assert.Error(t, <-failed)
	})
}

// Decoding is recursive, so a deep transaction would grow the stack to thousands of times its size.
func TestDeeplyNestedTransactionsAreNotDecoded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		nested := func(depth int) *pb.TxnRequest {
			r := new(pb.TxnRequest)
			for range depth {
				r = &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}}}
			}
			return r
		}
		in := incoming{data: mem.SliceBuffer(encoded(t, nested(mvcc.MaxTxnDepth+2)))}
		_, _, err := in.measure(m.node.V3Limits(), new(pb.TxnRequest))
		assert.Equal(t, mvcc.ErrTooManyOps, err)
		m.connectJSON().script(
			"/kv/txn", protojson.Format(nested(mvcc.MaxTxnDepth)), ok,
			"/kv/txn", protojson.Format(nested(2*mvcc.MaxTxnDepth)),
			`400 {"code":3,"error":"the body is not a valid TxnRequest...`,
		)
	})
}

// Unread responses with a large value share it with the store.
func TestUnreadResponsesShareLargeValuesWithStore(t *testing.T) {
	kv := &mvcc.KeyValue{Key: "a", Value: strings.Repeat("v", 1<<20)}
	var m message
	m.page(mvcc.Page{KVs: []*mvcc.KeyValue{kv}}, new(pb.RangeRequest))
	assert.True(t, slices.ContainsFunc(m.pieces, func(b mem.Buffer) bool {
		return &b.ReadOnlyData()[0] == unsafe.StringData(kv.Value)
	}))
}

// The server stops reading from a client that sends too much during a stream, so it must end the stream instead of
// waiting for a disconnect.
func TestGatewayStreamEndsAfterTooMuchInput(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		c := m.connectJSON()
		c.send("/v3/watch", `{"create_request": {"key": 'a'}}`)
		_, events := c.receive()
		_, err := c.conn.Write(make([]byte, httpd.MaxHeadBytes+1))
		require.NoError(t, err)
		require.NoError(t, errorOf(io.ReadAll(events)))
		m.await(func(s httpd.Stats) bool { return count(s, pb.Watch_Watch_FullMethodName, "Canceled") == 1 })
	})
}

// Streams that are reset immediately leave nothing behind.
func TestRapidStreamResetsLeakNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		c := m.connectRaw()
		go c.discard()
		watch := encoded(t, &pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: make([]byte, 8<<10)}},
		})
		const streams = 500
		for range streams {
			c.call(pb.Watch_Watch_FullMethodName, len(watch), watch)
			_ = c.WriteRSTStream(c.stream-2, http2.ErrCodeCancel)
		}
		m.await(func(s httpd.Stats) bool {
			var ended uint64
			for _, method := range s.GRPC.Methods {
				for _, n := range method.Handled {
					ended += n
				}
			}
			return ended == streams && s.ClientMemory.Now == 0 && m.node.Member().Metrics().V3Watches.Now == 0
		})
	})
}

// A client may send pings as often as the configuration allows. Otherwise, the third early ping ends the connection.
func TestTooFrequentPingsCloseConnection(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for interval, allowed := range map[time.Duration]bool{time.Second: true, time.Hour: false} {
			m := startConfigured(t, 1, httpd.Limits{}, func(_ int, _ *node.Config, api *Config) {
				api.MinPingInterval = interval
			})[0]
			c := m.connectRaw()
			const pings = 10
			responses := 0
			_ = c.WritePing(false, [8]byte{})
			for responses < pings {
				frame, err := c.ReadFrame()
				if err != nil || frame.Header().Type == http2.FrameGoAway {
					break
				}
				if frame.Header().Type == http2.FramePing {
					responses++
					time.Sleep(time.Second)
					_ = c.WritePing(false, [8]byte{})
				}
			}
			assert.Equal(t, allowed, responses == pings, interval)
		}
	})
}

// The server announces its limit on streams, and pings a silent client and then disconnects it.
func TestServerAppliesHTTP2ConnectionSettings(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startConfigured(t, 1, httpd.Limits{}, func(_ int, _ *node.Config, api *Config) {
			api.MaxStreams = 7
			api.PingInterval = time.Second
			api.PingTimeout = time.Millisecond
		})[0]
		c := m.connectRaw()
		var streams uint32
		pinged := false
		for frame, err := c.ReadFrame(); err == nil; frame, err = c.ReadFrame() {
			switch frame := frame.(type) {
			case *http2.SettingsFrame:
				if value, ok := frame.Value(http2.SettingMaxConcurrentStreams); ok {
					streams = value
				}
			case *http2.PingFrame:
				pinged = true
			}
		}
		assert.EqualValues(t, 7, streams)
		assert.True(t, pinged)
	})
}

func TestLearnerCountIsLimited(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startConfigured(t, 1, httpd.Limits{}, func(_ int, cfg *node.Config, _ *Config) { cfg.MaxLearners = new(1) })[0]
		add := func(url string) error {
			return errorOf(m.MemberAdd(t.Context(), &pb.MemberAddRequest{PeerURLs: []string{url}, IsLearner: true}))
		}
		require.NoError(t, add("http://first:2380"))
		assert.ErrorIs(t, add("http://second:2380"), rpctypes.ErrGRPCTooManyLearners)
	})
}
