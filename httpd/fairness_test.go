package httpd

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/fair"
	"holdfast/internal/logs"
	"holdfast/node/auth"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

func dialFrom(t testing.TB, network *transporttest.Memory, host, addr string) *conn {
	return dial(t, network.Host(host), addr)
}

// watchStatus begins a watch and returns the status of the response.
func (c *conn) watchStatus(headers ...string) int {
	go func() { _, _ = io.WriteString(c, request("GET", "/v2/keys/w?wait=true", "", headers...)) }() // it may be rejected
	return c.readHeader("GET").StatusCode
}

// Connections that do nothing keep no client out of a port, not even one at the same address.
func TestIdleConnectionsAreEvicted(t *testing.T) {
	const opsAddr = "server:4200"
	for name, hold := range map[string]func(*conn){
		"silent":    func(*conn) {},
		"idle":      func(c *conn) { c.roundTrip("GET", "/version", "") },
		"half head": func(c *conn) { c.send("GET /heal") },
		"half body": func(c *conn) { c.send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\nval") },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t, Limits{MaxConns: MaxOpsConns})
				ln, err := f.network.Host("server").Listen(opsAddr)
				require.NoError(t, err)
				go func() { _ = f.server.ServeOps(ln) }()
				for addr, path := range map[string]string{opsAddr: "/healthz", clientAddr: "/version"} {
					for range MaxOpsConns {
						before := f.server.lastNumber.Load()
						hold(dialFrom(t, f.network, "attacker", addr))
						f.eventually("the accept", func() bool { return f.server.lastNumber.Load() > before })
					}
					for _, host := range []string{"other", "attacker"} {
						resp, _ := dialFrom(t, f.network, host, addr).roundTrip("GET", path, "")
						require.Equal(t, 200, resp.StatusCode, "%s at %s", host, addr)
					}
				}
				stats := f.server.Stats()
				require.Equal(t, []int{MaxOpsConns, MaxOpsConns}, []int{stats.Client.Conns, stats.Ops.Conns})
			})
		})
	}
}

// One client may fill the port with watches. Another one then gets up to half, also behind the same proxy.
func TestWatchesAreEvictedFairly(t *testing.T) {
	for name, watch := range map[string]func(f *fixture, client string) int{
		"direct": func(f *fixture, client string) int { return dialFrom(f.t, f.network, client, clientAddr).watchStatus() },
		"proxied": func(f *fixture, client string) int {
			return dialFrom(f.t, f.network, "agent", clientAddr).watchStatus("X-Holdfast-Client: " + client)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := newFixture(t, Limits{MaxConns: 8})
				for range 8 {
					require.Equal(t, 200, watch(f, "greedy"))
				}
				for range 4 {
					require.Equal(t, 200, watch(f, "other"))
				}
				require.Equal(t, 503, watch(f, "greedy"))
			})
		})
	}
}

func TestWriteKeepsConnectionUntilResponseIsSent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := &fasthttpConn{serverConn: f.server.fakeConn("client")}
		var ctx fasthttp.RequestCtx
		ctx.Init2(c, nil, false)
		ctx.Request.Header.SetMethod("PUT")
		for name, finish := range map[string]func(){
			"sent":     func() { onConnState(c, fasthttp.StateIdle) },
			"not read": func() { time.Sleep(responseGrace) },
		} {
			c.evicted.Store(false)
			c.writesKey.Store(true)
			require.True(t, c.beginRequest())
			require.False(t, c.markEvicted(), "the write began after the connection was chosen")
			require.True(t, c.beginExecution())
			f.server.endRequest(&ctx, c)
			require.False(t, c.markEvicted(), "the response is still in the buffer")
			finish()
			require.True(t, c.markEvicted(), name)
		}
	})
}

// A running write keeps its connection at the connection limit. Otherwise it would be applied without a response.
func TestRunningWritesKeepTheirConnections(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const addr, limit = "server:2479", 3
		f := newFixture(t, Limits{})
		s := newServer(f.node, Config{Limits: Limits{MaxConns: limit}, Log: logs.New(logs.Options{Output: t.Output()})})
		running := make(chan struct{}, limit)
		keys := findRoute(s.clientRoutes, []byte(keysPrefix))
		paused, resume := context.WithCancel(t.Context())
		serve := keys.Serve
		keys.Serve = func(ctx *fasthttp.RequestCtx, r *Request) {
			running <- struct{}{}
			<-paused.Done()
			serve(ctx, r)
		}
		ln, err := f.network.Host("server").Listen(addr)
		require.NoError(t, err)
		go func() { _ = s.Serve(ln) }()
		t.Cleanup(func() { _ = s.Shutdown(context.Background()) })

		var writers [limit]*conn
		for i := range writers {
			writers[i] = dialFrom(t, f.network, "writer", addr)
			writers[i].send(request("PUT", fmt.Sprint("/v2/keys/k", i), "value=v"))
			<-running
		}
		other := dialFrom(t, f.network, "other", addr)
		go func() { _, _ = io.WriteString(other, request("GET", "/version", "")) }() // it may be rejected first
		require.Equal(t, 503, other.readHeader("GET").StatusCode)
		resume()
		for _, c := range writers {
			require.Equal(t, 201, c.readHeader("PUT").StatusCode)
		}
	})
}

// Writes that wait for admission do not prevent other clients from connecting. An evicted write is not applied.
func TestWaitingWritesAreEvicted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const limit = 3
		f := newFixture(t, Limits{MaxConns: limit})
		memory := f.server.admission.memory
		writer := fair.Client{Host: "writer"}
		require.True(t, memory.TryAcquire(writer, memory.Capacity()))
		var writers [limit]*conn
		for i := range writers {
			writers[i] = dialFrom(t, f.network, writer.Host, clientAddr)
			writers[i].send(request("PUT", fmt.Sprint("/v2/keys/k", i), "value=v"))
			synctest.Wait()
		}
		require.Equal(t, 200, dialFrom(t, f.network, "other", clientAddr).watchStatus())

		memory.Release(writer, memory.Capacity())
		for _, c := range writers[:limit-1] {
			require.Equal(t, 201, c.readHeader("PUT").StatusCode)
		}
		require.False(t, f.stored(fmt.Sprint("/k", limit-1)))
	})
}

// A request that arrives between the eviction and the close of its connection is not executed, and must not succeed.
func TestEvictedConnectionRejectsWrites(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		c.roundTrip("GET", "/version", "")
		f.server.mu.Lock()
		for _, open := range f.server.sortedConns() {
			open.evicted.Store(true)
		}
		f.server.mu.Unlock()
		resp, _ := c.roundTrip("PUT", "/v2/keys/k", "value=v")
		require.Equal(t, 503, resp.StatusCode)
		require.False(t, f.stored("/k"))
	})
}

// Another goroutine has decided to close the connection, but has not done so yet.
func TestRequestOnClosingConnectionIsNotMalformed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		c := f.dial()
		c.roundTrip("GET", "/version", "")
		f.server.mu.Lock()
		open := f.server.sortedConns()[0]
		f.server.mu.Unlock()
		f.server.clientMemory.forget(open)
		resp, _ := c.roundTrip("PUT", "/v2/keys/k", "value="+strings.Repeat("v", minTrackedBytes))
		require.Equal(t, 503, resp.StatusCode)
		require.False(t, f.stored("/k"))
	})
}

// Slow readers at a client agent do not block its other clients, and a server tells the agent's clients apart.
func TestSlowReadersDoNotBlockClientAgent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const slowReaders = 257
		c := newTestCluster(t)
		c.clientAgent(1)
		c.roundTrip(1, "PUT", "/v2/keys/large", "value="+strings.Repeat("v", 400<<10))
		for range slowReaders {
			slow := dialFrom(t, c.Network, "attacker", "n4:2379")
			slow.send(request("GET", "/v2/keys/large", "", "X-Holdfast-Client: client"))
			require.Equal(t, 200, slow.readHeader("GET").StatusCode)
		}
		resp, _ := c.roundTrip(4, "PUT", "/v2/keys/a", "value=1")
		require.Equal(t, 201, resp.StatusCode)
		s := c.server(1)
		s.mu.Lock()
		defer s.mu.Unlock()
		require.Equal(t, slowReaders, s.clientPort.conns.Held(fair.Client{Host: "n4", Origin: "attacker"}))
	})
}

// A client that fills the password queue through a proxy leaves room for the proxy's other clients.
func TestClientBehindProxyCannotMonopolizePasswordChecks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		root := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("root:pw"))
		f.dial().roundTrip("PUT", "/v2/auth/users/root", `{"user":"root","password":"pw"}`, "Content-Type: application/json")
		resp, _ := f.dial().roundTrip("PUT", "/v2/auth/enable", "")
		require.Equal(t, 200, resp.StatusCode)
		var guesses []*conn
		for i := range 2 * auth.MaxWaitingPerClient {
			guess := "Authorization: Basic " + base64.StdEncoding.EncodeToString(fmt.Append(nil, "root:", i))
			c := f.dial()
			guesses = append(guesses, c)
			c.roundTrip("GET", "/version", "") // waits for the accept: the backlog is short
			c.send(request("GET", "/v2/auth/users", "", guess, "X-Holdfast-Client: guesser"))
		}
		resp, _ = f.dial().roundTrip("GET", "/v2/auth/users", "", root, "X-Holdfast-Client: admin")
		require.Equal(t, 200, resp.StatusCode)
		for _, c := range guesses {
			require.NoError(t, c.SetDeadline(time.Now().Add(responseTimeout)))
			require.Contains(t, []int{401, 503}, c.readHeader("GET").StatusCode)
		}
	})
}

// Requests for /metrics run one at a time, and cannot occupy all connections of the ops port.
func TestScrapesDoNotStarveHealthChecks(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		blocked := make(chan struct{})
		defer close(blocked)
		f.server.opsRoutes = nil
		MountAPIs(f.server, f.node, func(*fasthttp.RequestCtx) { <-blocked })
		ln, err := f.network.Host("server").Listen("server:4200")
		require.NoError(t, err)
		go func() { _ = f.server.ServeOps(ln) }()
		// One request runs, the queue fills up, and exactly one request is rejected, which is the first response.
		statuses := make(chan string, 2+maxQueuedPerClient)
		for range cap(statuses) {
			c := dialFrom(t, f.network, "client", "server:4200")
			c.send(request("GET", "/metrics", ""))
			go func() { line, _ := c.br.ReadString('\n'); statuses <- line }()
		}
		require.Contains(t, <-statuses, "503")
		for path, status := range map[string]int{"/metrics": 503, "/healthz": 200, "/debug/kernel": 200} {
			resp, _ := dialFrom(t, f.network, "client", "server:4200").roundTrip("GET", path, "")
			require.Equal(t, status, resp.StatusCode, path)
		}
	})
}

// The client that occupies the most memory gives way, even if it is more active or is reading the responses to writes.
func TestClientUsingMostMemoryIsEvictedFirst(t *testing.T) {
	server := &connections{clientMemory: newClientMemory(4 * minTrackedBytes), conns: map[*serverConn]struct{}{}}
	open := func(host string, keep time.Time) *serverConn {
		c := server.fakeConn(host)
		server.clientMemory.set(c, minTrackedBytes, nil, keep)
		return c
	}
	slow := open("slow", time.Time{})
	for range 8 {
		open("greedy", time.Time{})
	}
	for range 4 {
		open("greedy", time.Now().Add(time.Hour))
	}
	require.False(t, slow.untracked)
	require.True(t, open("greedy", time.Time{}).untracked)
	require.False(t, slow.untracked)
}
