package etcdv3

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/httpd"
	"holdfast/internal/bubble"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// behindProxy returns the member as seen through a reverse proxy that accepts HTTP/2, and forwards with HTTP/1.1.
func (m *member) behindProxy() *member {
	host := m.network.Host("proxy")
	backend := &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) },
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: m.name + ":2379"})
	proxy.Transport = backend
	proxy.ErrorLog = log.New(io.Discard, "", 0) // it logs canceled calls
	server := &http.Server{Handler: proxy, Protocols: new(http.Protocols)}
	server.Protocols.SetUnencryptedHTTP2(true)
	ln, err := host.Listen("proxy:2379")
	require.NoError(m.t, err)
	go func() { _ = server.Serve(ln) }()
	m.t.Cleanup(func() {
		assert.NoError(m.t, server.Close())
		backend.CloseIdleConnections()
	})
	proxied := &member{t: m.t, name: "proxy", network: m.network}
	proxied.client = proxied.connect("client")
	return proxied
}

func TestCallsOfEveryShapeWorkOverHTTP1(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		p := m.behindProxy()
		large := bytes.Repeat([]byte("v"), 1<<20)
		for i := range 100 {
			p.put(fmt.Sprint("k", i), large[:i*1000])
		}
		p.put("large", large)
		assert.EqualValues(t, 1, m.server.Stats().Client.Conns, "calls share a connection")

		all := &pb.RangeRequest{Key: everything, RangeEnd: everything}
		direct, err := m.Range(t.Context(), all)
		require.NoError(t, err)
		proxied, err := p.Range(t.Context(), all)
		require.NoError(t, err)
		assert.Len(t, proxied.Kvs, 101)
		assert.True(t, bytes.Equal(encoded(t, direct), encoded(t, proxied)))
		pages, err := p.RangeStream(t.Context(), all)
		require.NoError(t, err)
		assert.NotEmpty(t, next(t, pages).RangeResponse.Kvs)

		// A stream takes further requests after its first response, however long it has been idle.
		ctx, cancel := context.WithCancel(t.Context())
		stream := p.watch(ctx, &pb.WatchCreateRequest{Key: []byte("a")})
		time.Sleep(2 * httpd.DefaultBodyTimeout)
		second := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("b")}}
		require.NoError(t, stream.Send(&pb.WatchRequest{RequestUnion: second}))
		assert.True(t, next(t, stream).Created)
		require.NoError(t, stream.CloseSend())
		p.put("b", large)
		assert.Equal(t, large, next(t, stream).Events[0].Kv.Value)
		cancel()
		m.await(func(s httpd.Stats) bool { return count(s, pb.Watch_Watch_FullMethodName, "Canceled") == 1 })

		lease, err := p.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 60})
		require.NoError(t, err)
		renewals, err := p.LeaseKeepAlive(t.Context())
		require.NoError(t, err)
		require.NoError(t, renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease.ID}))
		assert.EqualValues(t, 60, next(t, renewals).TTL)
		require.NoError(t, renewals.CloseSend())
		assert.Equal(t, io.EOF, errorOf(renewals.Recv()))
	})
}

func TestHTTP1CallsHaveSamePermissionsAndLimits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		p := m.behindProxy()
		m.secure()
		login, err := p.Authenticate(t.Context(), &pb.AuthenticateRequest{Name: "ann", Password: "ann"})
		require.NoError(t, err)
		for _, c := range []struct {
			token, key string
			valueBytes int
			want       error
		}{
			{token: login.Token, key: "c"},
			{token: login.Token, key: "a", want: rpctypes.ErrGRPCPermissionDenied},
			{token: "wrong", key: "c", want: rpctypes.ErrGRPCInvalidAuthToken},
			{key: "c", want: rpctypes.ErrGRPCUserEmpty},
			{token: login.Token, key: "c", valueBytes: 1600 << 10, want: rpctypes.ErrGRPCRequestTooLarge},
			{token: login.Token, key: "c", valueBytes: 3 << 20,
				want: status.Error(codes.ResourceExhausted, "grpc: received message larger than max (3145736 vs. 2097152)")},
		} {
			ctx := metadata.AppendToOutgoingContext(t.Context(), "token", c.token)
			request := &pb.PutRequest{Key: []byte(c.key), Value: make([]byte, c.valueBytes)}
			assert.ErrorIs(t, errorOf(m.Put(ctx, request)), c.want, "directly")
			assert.ErrorIs(t, errorOf(p.Put(ctx, request)), c.want, "through the proxy")
		}
		assert.Equal(t, 2, strings.Count(m.audit.String(), `"user":"ann","method":"gRPC","path":"/etcdserverpb.KV/Put"`))
	})
}

func TestShutdownEndsHTTP1Streams(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		stream := m.behindProxy().watch(t.Context(), &pb.WatchCreateRequest{Key: []byte("a")})
		require.NoError(t, m.server.Shutdown(t.Context()))
		assert.ErrorIs(t, errorOf(stream.Recv()), rpctypes.ErrGRPCStopped)
	})
}

// framed returns a message with its prefix.
func framed(flag byte, message []byte) string {
	return string(binary.BigEndian.AppendUint32([]byte{flag}, uint32(len(message)))) + string(message)
}

// chunked returns the end of a request's head, and a body that is complete except for its last chunk.
func chunked(body string) string {
	return fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n", len(body), body)
}

const lastChunk = "0\r\n\r\n"

func grpcHead(method string) string {
	return "POST " + method + " HTTP/1.1\r\nHost: h\r\nContent-Type: application/grpc+proto\r\n"
}

// readStatus reads a response, and returns its gRPC status.
func readStatus(t *testing.T, in *bufio.Reader) (_ string, closes bool) {
	resp, err := http.ReadResponse(in, nil)
	require.NoError(t, err)
	_, err = io.Copy(io.Discard, resp.Body)
	require.NoError(t, err)
	return strings.TrimSpace(resp.Trailer.Get("Grpc-Status") + " " + resp.Trailer.Get("Grpc-Message")), resp.Close
}

func TestInvalidHTTP1CallsChangeNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		message := encoded(t, &pb.PutRequest{Key: []byte("a")})
		put, head := framed(0, message), grpcHead(pb.KV_Put_FullMethodName)
		const timedOut = "4 timed out waiting for a complete request message"
		for name, c := range map[string]struct{ request, want string }{
			"no message":         {head + "\r\n", "3 the request message is missing"},
			"two messages":       {head + chunked(put+put) + lastChunk, "3 the method accepts only one"},
			"truncated prefix":   {head + chunked(put[:3]) + lastChunk, "1 the request is incomplete"},
			"truncated message":  {head + chunked(put[:prefixBytes]) + lastChunk, "1 the request is incomplete"},
			"invalid chunk":      {head + chunked(put) + "x\r\n", "1 the request is incomplete"},
			"trailers":           {head + chunked(put) + "0\r\nToken: a\r\n\r\n", "1 the request is incomplete"},
			"stalled body":       {head + chunked(put), timedOut},
			"stalled stream":     {grpcHead(pb.Watch_Watch_FullMethodName) + chunked(put[:1]), timedOut},
			"unannounced gzip":   {head + chunked(framed(1, compress(t, message))) + lastChunk, "13 a message has the compression flag 1"},
			"not gzip":           {head + "Grpc-Encoding: gzip\r\n" + chunked(framed(1, message)) + lastChunk, "13 cannot decompress"},
			"other compression":  {head + "Grpc-Encoding: br\r\n" + chunked(put) + lastChunk, "12 grpc-encoding %22br%22"},
			"invalid timeout":    {head + "Grpc-Timeout: 5s\r\n" + chunked(put) + lastChunk, "3 invalid grpc-timeout"},
			"zero timeout":       {head + "Grpc-Timeout: 0n\r\n" + chunked(put) + lastChunk, "4 "},
			"expired timeout":    {grpcHead(pb.Watch_Watch_FullMethodName) + "Grpc-Timeout: 1S\r\n\r\n", "4 "},
			"line in the method": {grpcHead("/a%0d%0aGrpc-Status:%200") + "\r\n", "12 holdfast does not implement %2Fa%0D%0A"},
		} {
			conn := m.dial("client")
			_, err := io.WriteString(conn, c.request)
			require.NoError(t, err)
			got, _ := readStatus(t, bufio.NewReader(conn))
			assert.True(t, strings.HasPrefix(got, c.want), "%s: %s", name, got)
		}
		assert.EqualValues(t, 2, m.put("a", nil))
	})
}

func TestDisconnectCancelsHTTP1Call(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		request := grpcHead(pb.Watch_Watch_FullMethodName) + chunked(framed(0, nil)) + lastChunk
		for i, missing := range []int{0, 1, len("\r\n"), len(lastChunk)} {
			conn := m.dial("client")
			_, err := io.WriteString(conn, request[:len(request)-missing])
			require.NoError(t, err)
			synctest.Wait()
			require.NoError(t, conn.Close())
			m.await(func(s httpd.Stats) bool { return count(s, pb.Watch_Watch_FullMethodName, "Canceled") == uint64(i+1) })
		}
	})
}

// An unread body must never be taken for the next request, and a complete one must not hide the next request.
func TestHTTP1ConnectionIsReusedOnlyAfterCompleteRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		put := framed(0, encoded(t, &pb.PutRequest{Key: []byte("a")}))
		head := grpcHead(pb.KV_Put_FullMethodName)
		withLength := func(body string) string { return fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body) }
		valid := head + withLength(put)

		c := m.connectJSON()
		_, err := io.WriteString(c.conn, valid+head+chunked(put)+lastChunk)
		require.NoError(t, err)
		for range 2 {
			got, closes := readStatus(t, c.in)
			assert.Equal(t, "0", got)
			assert.False(t, closes)
		}
		c.script("/kv/put", `{"key": 'a'}`, `200 {"header":{"revision":"4"}}`)

		for name, request := range map[string]string{
			"unknown method": grpcHead("/a.B/C") + withLength(valid),
			"HTTP/1.0":       strings.Replace(head, "HTTP/1.1", "HTTP/1.0", 1) + "Connection: keep-alive\r\n" + withLength(valid),
			"another origin": head + "Sec-Fetch-Site: cross-site\r\n" + withLength(valid),
			"unclean path":   grpcHead("/"+pb.KV_Put_FullMethodName) + withLength(valid),
		} {
			conn := m.dial("client")
			_, err := io.WriteString(conn, request)
			require.NoError(t, err)
			responses, err := io.ReadAll(conn)
			require.NoError(t, err)
			assert.Equal(t, 1, strings.Count(string(responses), "Connection: close"), name)
		}
		assert.EqualValues(t, 5, m.put("a", nil))
	})
}

func TestOtherAPIsIgnoreContentTypeOfGRPC(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startMember(t, httpd.Limits{}).connectJSON()
		_, err := io.WriteString(c.conn, grpcHead("/v3/kv/put")+chunked(`{"key":"YQ=="}`)+lastChunk)
		require.NoError(t, err)
		code, _ := c.receive()
		assert.Equal(t, http.StatusOK, code)
	})
}

func TestIncompleteHTTP1MessagesCountAgainstMemoryLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{MaxClientMemory: 4 << 20})
		message := framed(0, make([]byte, 1<<20))
		send := func(bytes int) {
			for range 10 {
				// The server may close the connection.
				_, _ = io.WriteString(m.dial("attacker"), grpcHead(pb.KV_Put_FullMethodName)+chunked(message[:bytes]))
			}
			synctest.Wait()
		}
		send(100)
		assert.Zero(t, m.server.Stats().ClientMemory.Rejected, "the announced size costs nothing")
		send(len(message) - 1)
		memory := m.server.Stats().ClientMemory
		assert.NotZero(t, memory.Rejected)
		assert.LessOrEqual(t, memory.Now, memory.Limit)
		m.put("a", nil)
	})
}
