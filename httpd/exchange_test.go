package httpd

import (
	"context"
	"encoding/binary"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// This call sets the key "a".
const putMethod, putMessage = "/etcdserverpb.KV/Put", "\x00\x00\x00\x00\x03\x0a\x01a"

// putOverHTTP1 sends the call, and returns its HTTP status and its gRPC status.
func (c *conn) putOverHTTP1() string {
	resp, _ := c.roundTrip("POST", putMethod, putMessage, "Content-Type: "+TypeGRPC)
	return resp.Status[:3] + " " + resp.Trailer.Get("Grpc-Status")
}

func TestCertificateIdentifiesUserOfGRPCOverHTTP1(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixtureOver(t, Limits{}, withTLS)
		f.server.certificateUsers = true
		f.setAuth("PUT", "users/root", `{"user":"root","password":"root"}`)
		f.setAuth("PUT", "users/holdfast", `{"user":"holdfast","password":"p"}`)
		f.setAuth("PUT", "enable", "")
		assert.Equal(t, "200 7", f.dial().putOverHTTP1(), "permission denied")
		f.setAuth("PUT", "users/holdfast", `{"user":"holdfast","grant":["root"]}`)
		assert.Equal(t, "200 0", f.dial().putOverHTTP1())
	})
}

// slowWriter delays its caller after each write, as a busy scheduler may.
type slowWriter struct{ net.Conn }

func (c slowWriter) Write(p []byte) (int, error) {
	defer time.Sleep(time.Millisecond) // of the bubble's clock
	return c.Conn.Write(p)
}

type slowWriters struct{ net.Listener }

func (l slowWriters) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return slowWriter{Conn: c}, err
}

func TestLargeGRPCCallMayFollowResponseImmediately(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		ln, err := f.clients.Listen("client:1")
		require.NoError(t, err)
		go func() { assert.NoError(t, f.server.Serve(slowWriters{Listener: ln})) }()

		c := dial(t, f.clients, "client:1")
		message := strings.Repeat(putMessage[messagePrefixBytes:], maxPipelined) // the last value of a field counts
		body := string(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message)))) + message
		for range 3 {
			resp, _ := c.roundTrip("POST", putMethod, body, "Content-Type: "+TypeGRPC)
			require.Equal(t, "0", resp.Trailer.Get("Grpc-Status"))
		}
	})
}

// The client may have written a newer value through another member in the meantime.
func TestCanceledGRPCWriteOverHTTP1DoesNotWaitForMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.restartIsolated()
		conn := c.dial(3)
		conn.send(request("POST", putMethod, putMessage, "Content-Type: "+TypeGRPC))
		synctest.Wait()
		require.NoError(t, conn.Close())
		synctest.Wait()
		calls := c.server(3).Stats().GRPC.Methods
		require.Len(t, calls, 1)
		assert.Equal(t, map[string]uint64{"Canceled": 1}, calls[0].Handled)
	})
}

func TestClientAgentProxiesGRPCOverHTTP1(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.clientAgent(1)
		assert.Equal(t, "200 0", c.dial(4).putOverHTTP1())
		_, body := c.roundTrip(1, "POST", "/v3/kv/range", `{"key": "YQ=="}`)
		assert.Contains(t, body, `"count":"1"`)
	})
}

func TestGRPCOverHTTP1IsServedWhereGRPCIs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		s := newServer(f.server.node, Config{DisabledPaths: []string{"/v3"}, HTTPOnlyPaths: []string{"/"}})
		defer func() { assert.NoError(t, s.Shutdown(context.Background())) }()
		all, err := f.clients.Listen("client:1")
		require.NoError(t, err)
		httpOnly, err := f.clients.Listen("client:2")
		require.NoError(t, err)
		go func() { assert.NoError(t, s.Serve(all)) }()
		go func() { assert.NoError(t, s.ServeHTTPOnly(httpOnly)) }()

		assert.Equal(t, "200 0", dial(t, f.clients, "client:1").putOverHTTP1(), "without the gateway")
		assert.Equal(t, "404 ", dial(t, f.clients, "client:2").putOverHTTP1())
	})
}
