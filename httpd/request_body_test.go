package httpd

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"holdfast/internal/bubble"
	"holdfast/internal/fair"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// A body occupies memory in proportion to what has arrived, whatever length it declares.
func TestBodyIsAllocatedAsItArrives(t *testing.T) {
	const chunked = "Transfer-Encoding: chunked\r\n\r\n"
	const sent = 100 << 10
	data := strings.Repeat("a", sent)
	for name, rest := range map[string]string{
		"length":       "Content-Length: 4000000\r\n\r\n" + data,
		"chunk":        chunked + "3d0900\r\n" + data,
		"second chunk": chunked + "1\r\na\r\n3d0900\r\n" + data,
		"small chunks": chunked + strings.Repeat("400\r\n"+data[:0x400]+"\r\n", sent/0x400),
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t, Limits{})
				f.dial().send("PUT /version HTTP/1.1\r\nHost: h\r\n" + rest)
				f.eventually("it is counted", func() bool { return f.server.Stats().ClientMemory.Now >= sent })
				require.LessOrEqual(t, f.server.Stats().ClientMemory.Now, uint64(sent+bodyPieceBytes))
			})
		})
	}
}

func TestTruncatedBodyIsNotExecuted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const chunked = "Transfer-Encoding: chunked\r\n\r\n"
		f := newFixture(t, Limits{})
		for name, rest := range map[string]string{
			"short body":        "Content-Length: 20\r\n\r\nvalue=a",
			"long body":         "Content-Length: 90000\r\n\r\nvalue=" + strings.Repeat("a", 80000),
			"within a chunk":    chunked + "9\r\nvalue=a",
			"after a chunk":     chunked + "7\r\nvalue=a\r\n",
			"before a chunk":    chunked,
			"before last blank": chunked + "7\r\nvalue=a\r\n0\r\n",
		} {
			c := f.dial()
			c.send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Type: application/x-www-form-urlencoded\r\n" + rest)
			require.NoError(t, c.Conn.(interface{ CloseWrite() error }).CloseWrite())
			require.Equal(t, http.StatusBadRequest, c.readHeader("PUT").StatusCode, name)
		}
		resp, _ := f.dial().roundTrip("GET", "/v2/keys/k", "")
		require.Equal(t, http.StatusNotFound, resp.StatusCode)
	})
}

func TestTrailersAreNotHeaders(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newFixture(t, Limits{}).dial()
		c.send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Type: application/x-www-form-urlencoded\r\n" +
			"Transfer-Encoding: chunked\r\n\r\n7\r\nvalue=a\r\n0\r\nOrigin: http://other.example\r\n\r\n")
		require.Equal(t, http.StatusCreated, c.readHeader("PUT").StatusCode, "the header would deny the request")
	})
}

// A request that monitors its connection saves what the client sends meanwhile. Later requests must not add to that.
func TestPipelinedDataIsBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		client, accepted := net.Pipe()
		defer client.Close()
		f := newFixture(t, Limits{})
		c := &fasthttpConn{serverConn: f.server.newConn(accepted, fair.Client{}, &f.server.clientPort)}
		go func() { _, _ = client.Write(make([]byte, 4*maxPipelined)) }()
		var ctx fasthttp.RequestCtx
		ctx.Init2(c, nil, false /* reduceMemoryUsage */)
		for range 3 {
			work, stop := new(Request).WhileConnected(&ctx)
			<-work.Done()
			stop()
		}
		require.Greater(t, len(c.buffered), maxPipelined)
		require.Less(t, len(c.buffered), 2*maxPipelined)
	})
}
