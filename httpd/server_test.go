package httpd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// A request over a limit gets a response that names the limit.
func TestOversizedRequestErrorIncludesLimit(t *testing.T) {
	for _, c := range []struct {
		name, method, target, body string
		headers                    []string
		status                     int
		want                       string
	}{
		{name: "long URI", method: "GET", target: "/v2/keys/" + strings.Repeat("k", MaxURIBytes), status: 414, want: "414 URI too long"},
		{
			name:    "long head",
			method:  "GET",
			target:  "/v2/keys/k",
			headers: []string{"X-A: " + strings.Repeat("a", MaxHeadBytes)},
			status:  431,
			want:    "431 the request line and headers exceed 16384 bytes",
		},
		{
			name:   "long line",
			method: "GET",
			target: "/v2/keys/" + strings.Repeat("k", MaxHeadBytes),
			status: 431,
			want:   "431 the request line",
		},
		{
			name:   "large body",
			method: "PUT",
			target: "/v2/keys/k",
			body:   "value=" + strings.Repeat("v", DefaultMaxBodyBytes),
			status: 413,
			want:   `{"errorCode":210,"message":"Invalid POST form","cause":"the request body is longer than 4194304 bytes","index":0}`,
		},
		{
			name:   "large value",
			method: "PUT",
			target: "/v2/keys/k",
			body:   "value=" + strings.Repeat("v", tree.MaxValueBytes+1),
			status: 413,
			want:   `{"errorCode":209,"message":"Invalid field","cause":"\"value\" is longer than 1048576 bytes","index":0}`,
		},
		{
			name:   "large prevValue",
			method: "PUT",
			target: "/v2/keys/k",
			body:   "prevValue=" + strings.Repeat("v", tree.MaxValueBytes+1),
			status: 413,
			want:   `\"prevValue\" is longer than`,
		},
		{
			name:   "deep key",
			method: "PUT",
			target: "/v2/keys" + strings.Repeat("/k", tree.MaxDepth+1),
			status: 413,
			want:   "the key is longer than 16384 bytes or more than 512 levels deep",
		},
		{name: "long ttl", method: "PUT", target: "/v2/keys/k", body: "ttl=3153600001", status: 400,
			want: `{"errorCode":202,"message":"The given TTL in POST form is not a number","cause":"\"ttl\" exceeds the maximum of 3153600000 seconds","index":0}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t, Limits{})
				conn := f.dial()
				go func() { _, _ = io.WriteString(conn, request(c.method, c.target, c.body, c.headers...)) }()
				resp, body := conn.readResponse(c.method)
				require.Equal(t, c.status, resp.StatusCode)
				require.Contains(t, body, c.want)
			})
		})
	}
}

func TestEachAPIReportsLimitsInItsOwnFormat(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		for path, format := range map[string]string{
			"/v3/kv/put":                   `^{"code":[38],"error":"[^"]*%d bytes`,
			"//v3beta/kv/%70ut":            `^{"code":[38],"error":"[^"]*%d bytes`,
			"/v2/keys/k":                   `^{"errorCode":210,"message":"Invalid POST form","cause":"[^"]*%d bytes`,
			"/v2/members":                  `^{"message":"[^"]*%d bytes`,
			"/v2/quota":                    `^{"message":"[^"]*%d bytes`,
			"/v1/revert":                   `^{"message":"[^"]*%d bytes`,
			"/api/v1/secrets/s":            `^{"error":"[^"]*%d bytes`,
			"/v1/bootstrap/create_cluster": `^{"description":"[^"]*%d bytes[^"]*","error_code":"request_\w+"}`,
			"/v1/agent/leave":              `^[^{]*%d bytes`,
			"/unknown":                     `^[^{]*%d bytes`,
		} {
			resp, body := f.dial().roundTrip("POST", path, "", fmt.Sprint("Content-Length: ", DefaultMaxBodyBytes+1),
				"\r\n"+strings.Repeat("v", MaxHeadBytes))
			require.Equal(t, 413, resp.StatusCode, path)
			require.Regexp(t, fmt.Sprintf(format, DefaultMaxBodyBytes), body, path)

			resp, body = f.dial().roundTrip("POST", path+"?"+strings.Repeat("q", MaxURIBytes), "")
			require.Equal(t, 414, resp.StatusCode, path)
			require.Regexp(t, fmt.Sprintf(format, MaxURIBytes), body, path)
		}
	})
}

func TestLargestValueIsAccepted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		resp, _ := f.dial().roundTrip("PUT", "/v2/keys/k", "value="+strings.Repeat("%61", tree.MaxValueBytes))
		require.Equal(t, 201, resp.StatusCode, "the largest value, all of it escaped, is within the limits")
		resp, body := f.dial().roundTrip("GET", "/v2/keys/k", "")
		require.Equal(t, 200, resp.StatusCode)
		require.Contains(t, body, `"`+strings.Repeat("a", tree.MaxValueBytes)+`"`)
	})
}

func TestSlowRequestsTimeOut(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{HeadTimeout: 50 * time.Millisecond, BodyTimeout: 50 * time.Millisecond})
		for _, start := range []string{
			"GET /v2/ke",
			"PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\nval",
			"PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 100000\r\n\r\nval",
			"PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nva",
		} {
			c := f.dial()
			c.send(start)
			resp, body := c.readResponse("GET")
			require.Equal(t, 408, resp.StatusCode)
			require.Contains(t, body, "408 request timed out: the limit is 50ms for the headers, plus 50ms for a large body")
			require.True(t, c.closed())
		}
	})
}

// A client that has connected in advance would take a response for that of its first request.
func TestUnusedConnectionIsClosedWithoutResponse(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, over := range []networks{plain, withTLS} {
			received, err := io.ReadAll(newFixtureOver(t, Limits{}, over).dial())
			require.NoError(t, err)
			require.Empty(t, string(received))
		}
	})
}

func TestIdleConnectionsAreClosed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{IdleTimeout: 50 * time.Millisecond})
		f.put("/k", "v")
		c := f.dial()
		c.roundTrip("GET", "/v2/keys/k", "")
		require.True(t, c.closed())
		c = f.dial()
		c.roundTrip("GET", "/v2/keys/k?wait=true&waitIndex=4", "")
		require.True(t, c.closed(), "also after a long poll")
	})
}

// fasthttp's own error responses reach the client also on a connection that was idle for longer
// than the write timeout.
func TestErrorResponseIsSentOnLongIdleConnection(t *testing.T) {
	for _, c := range []struct {
		name, request string
		status        int
	}{
		{"malformed", "GET /v2/keys HTTP/1.1\r\nHost: h\r\nno header\r\n\r\n", 400},
		{"long head", "GET /v2/keys/" + strings.Repeat("k", MaxHeadBytes), 431},
		{"slow head", "GET /v2/ke", 408},
		{"slow chunk size", "PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r", 408},
		{"slow body", "PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\nval", 408},
		{"body to be asked for", "PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nContent-Length: 7\r\n\r\n", 100},
	} {
		previous := map[string]string{"a read": "/v2/keys/k"}
		if c.status == 100 || c.name == "malformed" { // what follows a watch is read completely
			previous["a watch"] = "/v2/keys/k?wait=true&waitIndex=1"
		}
		for kind, target := range previous {
			t.Run(c.name+" after "+kind, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					const timeout = 3 * time.Second
					f := newFixture(t, Limits{WriteTimeout: timeout, HeadTimeout: timeout, BodyTimeout: timeout})
					f.put("/k", "v")
					conn := f.dial()
					resp, _ := conn.roundTrip("GET", target, "")
					require.Equal(t, 200, resp.StatusCode)
					time.Sleep(2 * timeout) // until the deadline of that response has passed
					go func() { _, _ = io.WriteString(conn, c.request) }()
					require.Equal(t, c.status, conn.readHeader("GET").StatusCode)
				})
			})
		}
	}
}

// Connections over the limit are refused with a response that says so. Connections with a watch
// count. A closed connection makes room for another.
func TestConnectionsOverLimitAreRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{MaxConns: 3})
		conns := []*conn{f.dial(), f.dial(), f.dial()}
		for i, c := range conns {
			c.send(request("GET", fmt.Sprintf("/v2/keys/k?wait=true&stream=%t", i == 0), ""))
			c.readHeader("GET")
		}
		for range 3 {
			c := f.dial()
			resp, body := c.readResponse("GET")
			require.Equal(t, 503, resp.StatusCode)
			require.Equal(t, "too many connections; try again later\n", body)
			require.True(t, c.closed())
		}
		require.NoError(t, conns[0].Close())
		f.eventually("a free place", func() bool {
			c := f.dial()
			defer c.Close()
			_, _ = io.WriteString(c, request("GET", "/v2/keys/", "", "Connection: close")) // it may be refused
			response, _ := io.ReadAll(c)
			return strings.HasPrefix(string(response), "HTTP/1.1 200 OK")
		})
	})
}

// After a panic only its request fails, and the panic is logged.
func TestPanicFailsOnlyItsRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		broken := newServer(f.node, Config{Log: f.server.log})
		broken.http.Handler = broken.recoverAndCount(func(*fasthttp.RequestCtx) { panic("planted") }, &broken.requests)
		ln, err := f.network.Host("server").Listen("server:1")
		require.NoError(t, err)
		served := make(chan error, 1)
		go func() { served <- broken.Serve(ln) }()
		raw, err := f.network.Host("client").Dial(context.Background(), "server:1")
		require.NoError(t, err)
		_, err = io.WriteString(raw, request("GET", "/", ""))
		require.NoError(t, err)
		response, err := io.ReadAll(raw)
		require.NoError(t, err)
		require.Contains(t, string(response), "500 Internal Server Error")
		require.Contains(t, <-f.logged, "planted")
		require.NoError(t, broken.Shutdown(context.Background()))
		require.NoError(t, <-served)
		require.False(t, f.server.runHijacked(&hijackedConn{}, func(*hijackedConn) bool { panic("planted too") }))
		for !strings.Contains(<-f.logged, "planted too") { // skips the first stack trace
		}
	})
}

// flakyListener fails a few times, as accept does when there are no file descriptors.
type flakyListener struct {
	net.Listener
	fails int
}

func (l *flakyListener) Accept() (net.Conn, error) {
	l.fails--
	if l.fails >= 0 {
		return nil, fmt.Errorf("accept: too many open files")
	}
	return l.Listener.Accept()
}

func TestAcceptRetriesTemporaryErrors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		ln, err := f.network.Host("server").Listen("server:1")
		require.NoError(t, err)
		served := make(chan error, 1)
		go func() { served <- f.server.Serve(&flakyListener{Listener: ln, fails: 3}) }()
		raw, err := f.network.Host("client").Dial(context.Background(), "server:1")
		require.NoError(t, err)
		_, err = io.WriteString(raw, request("GET", "/version", "", "Connection: close"))
		require.NoError(t, err)
		response, err := io.ReadAll(raw)
		require.NoError(t, err)
		require.Contains(t, string(response), `{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}`)
		require.Contains(t, string(response), "X-Holdfast-Version: 0.0.0-test")
		require.NoError(t, f.server.Shutdown(context.Background()))
		require.NoError(t, <-served)
	})
}

func TestServeAfterShutdownClosesListener(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		require.NoError(t, f.server.Shutdown(context.Background()))
		ln, err := f.network.Host("server").Listen("server:1")
		require.NoError(t, err)
		require.NoError(t, f.server.Serve(ln))
		_, err = ln.Accept()
		require.ErrorIs(t, err, net.ErrClosed)
	})
}

// The ops port: health, readiness, and hashes of the state.
func TestOpsPortServesHealthAndHashes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		call := func(method, target string) (int, string) {
			var ctx fasthttp.RequestCtx
			ctx.Request.Header.SetMethod(method)
			ctx.Request.SetRequestURI(target)
			f.server.handleOps(&ctx)
			return ctx.Response.StatusCode(), string(ctx.Response.Body())
		}
		status, body := call("GET", "/healthz")
		require.Equal(t, 200, status)
		require.Equal(t, "ok\n", body)
		status, _ = call("GET", "/readyz")
		require.Equal(t, 200, status)
		before := f.member.Status().Applied
		f.put("/k", "v")
		status, body = call("GET", fmt.Sprintf("/debug/kernel?index=%d", before))
		require.Equal(t, 200, status)
		require.Regexp(t, fmt.Sprintf(`^\{"index":%d,"history_hash":"[0-9a-f]{16}","applied":\d+\}\n$`, before), body)
		status, body = call("GET", "/debug/kernel")
		require.Equal(t, 200, status)
		require.Regexp(t, `^\{"index":\d+,"history_hash":"[0-9a-f]{16}","state_hash":"[0-9a-f]+","applied":\d+\}\n$`, body)
		for target, want := range map[string]int{
			"/debug/kernel?index=x": 400, "/debug/kernel?index=0": 400, "/debug/kernel?index=": 400,
			"/debug/kernel?index=999999": 404, "/nowhere": 404, "/livez": 200, "/health": 200, "/health?serializable=true": 200,
		} {
			status, _ := call("GET", target)
			require.Equal(t, want, status, target)
		}
		status, _ = call("POST", "/healthz")
		require.Equal(t, 405, status)
		require.NoError(t, f.node.Close())
		status, _ = call("GET", "/healthz")
		require.Equal(t, 503, status)
		status, _ = call("GET", "/readyz")
		require.Equal(t, 503, status)
		status, _ = call("GET", "/health")
		require.Equal(t, 503, status)
	})
}

// Malformed requests are served as net/http handles them for etcd: they do not reach etcd's
// handlers, so their headers are missing. The responses are those of etcd 3.4.23, except where
// noted.
func TestMalformedRequestsGetSameResponsesAsInEtcd(t *testing.T) {
	for _, request := range []string{
		"GET /v2/keys/%zz HTTP/1.1\r\nHost: h\r\n\r\n",
		"GET /v2/keys/%zz HTTP/1.0\r\n\r\n",
		"OPTIONS /v2/keys/%zz HTTP/1.1\r\nHost: h\r\n\r\n",
		"GET v2/keys HTTP/1.1\r\nHost: h\r\n\r\n",
		"GET /v2/keys/a\x01 HTTP/1.1\r\nHost: h\r\n\r\n",
		"GET /v2/keys HTTP/1.1\r\nHost: h\r\nno header\r\n\r\n",
		// etcd adds ": missing required Host header".
		"GET /v2/keys HTTP/1.1\r\n\r\n",
		// etcd sends its headers, and no body.
		"GET * HTTP/1.1\r\nHost: h\r\n\r\n",
		// etcd closes the connection without a response.
		"GET /v2/keys/a?prevValue=a b HTTP/1.1\r\nHost: h\r\n\r\n",
		"PUT /v2/keys/a?value=a b HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nabc",
		"GET /v2/keys\r\n\r\n",
	} {
		t.Run(request, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t, Limits{})
				conn := f.dial()
				conn.send(request)
				resp, body := conn.readResponse("GET")
				require.Equal(t, 400, resp.StatusCode)
				require.Equal(t, "400 Bad Request", body)
				require.True(t, resp.Close)
				require.True(t, conn.closed())
				resp.Header.Del("Date")
				resp.Header.Del("Content-Length") // etcd's body ends with the connection
				require.Equal(t, http.Header{"Content-Type": {typeText}}, resp.Header)
			})
		})
	}
}

// OPTIONS of the server as a whole does not reach etcd's handlers either.
func TestOptionsAsteriskBypassesHandlers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		resp, body := f.dial().roundTrip("OPTIONS", "*", "")
		require.Equal(t, 200, resp.StatusCode)
		require.Empty(t, body)
		require.NotContains(t, resp.Header, "Access-Control-Allow-Origin")
	})
}

// A write gets its response immediately, although the next request on the connection is incomplete.
func TestResponseIsFlushedBeforeIncompletePipelinedRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{HeadTimeout: 3 * time.Second})
		next := request("PUT", "/v2/keys/b", "value=y")
		c := f.dial()
		c.send(request("PUT", "/v2/keys/a", "value=x") + next[:len(next)-3])
		resp, _ := c.readResponse("PUT")
		require.Equal(t, 201, resp.StatusCode)
		c.send(next[len(next)-3:])
		resp, _ = c.readResponse("PUT")
		require.Equal(t, 201, resp.StatusCode, "if the first response had waited for it, the second would be 408")
	})
}
