package httpd

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"holdfast/internal/bubble"
	"holdfast/internal/fair"
	"holdfast/node"
)

// A client that has used up its share waits, and is rejected only after the request timeout. Its health checks and other
// clients are served meanwhile.
func TestClientOverItsShareWaits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		budget := f.server.admission.memory
		heavy := fair.Client{Host: "heavy"}
		require.NoError(t, budget.Acquire(t.Context(), heavy, budget.Capacity()))
		status := func(host, method, path string) int {
			resp, _ := dialFrom(t, f.network, host, clientAddr).roundTrip(method, path, "")
			return resp.StatusCode
		}
		require.Equal(t, 503, status("heavy", "PUT", "/v2/keys/rejected"))
		require.False(t, f.stored("/rejected"))
		require.Equal(t, []string{shortageWarnings[rejectedRequests]}, f.server.Warnings())

		waiting := dialFrom(t, f.network, "heavy", clientAddr)
		waiting.send(request("PUT", "/v2/keys/delayed", ""))
		synctest.Wait()
		require.Equal(t, 1, f.server.Stats().Waiting)
		require.Equal(t, 200, status("heavy", "GET", "/health"))
		require.Equal(t, 201, status("light", "PUT", "/v2/keys/other"))
		require.False(t, f.stored("/delayed"))
		budget.Release(heavy, budget.Capacity())
		require.Equal(t, 201, waiting.readHeader("PUT").StatusCode)
		synctest.Wait()
		require.Zero(t, f.server.Stats().Executing.Now)
	})
}

// With authentication, a share belongs to a user at any address, and clients without valid credentials have one together.
func TestSharesBelongToUsers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		const root, wrong = "Authorization: Basic cm9vdDpwdw==", "Authorization: Basic cm9vdDp4"
		f.dial().roundTrip("PUT", "/v2/auth/users/root", `{"user":"root","password":"pw"}`, "Content-Type: application/json")
		f.dial().roundTrip("PUT", "/v2/auth/enable", "")
		status := func(host string, headers ...string) int {
			resp, _ := dialFrom(t, f.network, host, clientAddr).roundTrip("GET", "/v2/keys/", "", headers...)
			return resp.StatusCode
		}
		require.Equal(t, 200, status("a", root))
		require.Equal(t, 200, status("b", root))

		budget := f.server.admission.memory
		guests := fair.Client{User: fair.Guests}
		require.NoError(t, budget.Acquire(t.Context(), guests, budget.Capacity()/16))
		require.Equal(t, []int{503, 503, 200}, []int{status("a"), status("b", wrong), status("a", root)})
		budget.Release(guests, budget.Capacity()/16)
		require.NoError(t, budget.Acquire(t.Context(), fair.Client{User: "root"}, budget.Capacity()))
		require.Equal(t, []int{200, 503, 503}, []int{status("a"), status("a", root), status("b", root)})
	})
}

// Shed closes the busy connections of the heaviest client if that frees the excess, and reads nothing from it during the
// collection.
func TestShedDisconnectsHeaviestClient(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		light := dialFrom(t, f.network, "light", clientAddr)
		idle := dialFrom(t, f.network, "heavy", clientAddr)
		idle.watch("/v2/keys/other?wait=true")
		require.False(t, f.server.Shed(1, nil), "all clients are idle")

		var heavy []*conn
		for range 3 {
			c := dialFrom(t, f.network, "heavy", clientAddr)
			c.send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 2000000\r\n\r\n" + strings.Repeat("v", 1<<20))
			heavy = append(heavy, c)
		}
		synctest.Wait()
		require.False(t, f.server.Shed(4<<20, nil), "the clients hold less than the excess")
		require.Empty(t, f.server.Warnings())
		var again *conn
		f.server.Shed(2<<20, func() {
			again = dialFrom(t, f.network, "heavy", clientAddr)
			again.send(request("PUT", "/v2/keys/again", ""))
			time.Sleep(time.Second)
			require.False(t, f.stored("/again"))
			resp, _ := light.roundTrip("PUT", "/v2/keys/light", "")
			require.Equal(t, 201, resp.StatusCode)
		})
		require.Equal(t, 201, again.readHeader("PUT").StatusCode)
		for _, c := range heavy {
			require.True(t, c.closed())
		}
		require.EqualValues(t, len(heavy), f.server.Stats().Shed)
		require.Contains(t, <-f.logged, "low memory: closed the connections of heavy (3 connections, about 3 MiB)")
		require.Equal(t, []string{shortageWarnings[closedConnections]}, f.server.Warnings())
	})
}

// A client that is being shed receives no response, even before its socket is closed.
func TestStoppedConnectionSendsNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		f.dial().send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 3000000\r\n\r\n" + strings.Repeat("v", 2<<20))
		synctest.Wait()
		victims := f.server.stopHeaviest(1)
		defer f.server.disconnect(victims)

		stopped := victims[0].conns[0]
		require.False(t, stopped.awaitShed())
		_, err := stopped.Write([]byte("HTTP/1.1 200 OK\r\n\r\n"))
		require.Error(t, err)
	})
}

// No client needs to be heavy by itself, and the clients of one proxy are not disconnected together.
func TestShedDisconnectsManyLightClients(t *testing.T) {
	for name, host := range map[string]func(int) string{
		"addresses": func(i int) string { return fmt.Sprint("host", i) },
		"one proxy": func(int) string { return "proxy" },
	} {
		bubble.Test(t, func(t *testing.T) {
			const clients = 20
			f := newFixture(t, Limits{})
			for i := range clients {
				c := dialFrom(t, f.network, host(i), clientAddr)
				c.roundTrip("GET", "/version", "", fmt.Sprint(HeaderClient, ": ", i))
				c.send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 200000\r\n\r\n" + strings.Repeat("v", 100_000))
			}
			synctest.Wait()
			require.True(t, f.server.Shed(1, func() {}), name)
			require.EqualValues(t, clients/2, f.server.Stats().Shed, name)
		})
	}
}

// Small backlogs add up, but a client with only a few of them is not worth disconnecting.
func TestShedAddsUpSmallBacklogs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		for _, host := range []string{"light", "heavy", "heavy", "heavy"} {
			c := dialFrom(t, f.network, host, clientAddr)
			c.send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 60000\r\n\r\n" + strings.Repeat("v", 40_000))
		}
		dialFrom(t, f.network, "heavy", clientAddr).watch("/v2/keys/other?wait=true")
		synctest.Wait()
		require.True(t, f.server.Shed(1, func() {}))
		require.EqualValues(t, 3, f.server.Stats().Shed)
		require.False(t, f.server.Shed(1, nil))
	})
}

func TestShedTakesTurnsAmongHeaviestHosts(t *testing.T) {
	var clients []*heavyClient
	for weight, host := range []string{"", "proxy", "proxy", "proxy", "proxy", "", "", "single"} {
		if host != "" {
			clients = append(clients, &heavyClient{client: fair.Client{Host: host}, weight: int64(weight)})
		}
	}
	sortForShedding(clients)
	var weights []int64
	for _, heavy := range clients {
		weights = append(weights, heavy.weight)
	}
	require.Equal(t, []int64{4, 7, 3, 2, 1}, weights)
}

// Clients without credentials leave most streams to the users, however many addresses they have.
func TestGuestsGetQuarterOfStreams(t *testing.T) {
	streams := newOpenStreams(64, newClientMemory(1<<30), new(pressure))
	for i := range 64 {
		streams.add(fair.Client{User: fair.Guests, Host: fmt.Sprint(i)}, true)
	}
	require.EqualValues(t, 16, streams.load().Now)
	require.NotNil(t, streams.add(fair.Client{User: "app"}, false))
}

// However much the idle connections and streams occupy, a request of the largest size is served.
func TestIdleClientsLeaveRoomForLargestRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const limit = 27 << 20
		f := newFixture(t, Limits{MaxClientMemory: limit})
		f.server.clientMemory.reserved.Add(limit)
		resp, _ := f.dial().roundTrip("PUT", "/v2/keys/k", "value=v&padding="+strings.Repeat("p", DefaultMaxBodyBytes-100))
		require.Equal(t, 201, resp.StatusCode)
	})
}

// Every client may execute one request, but large ones wait once all of them together would exceed the limit.
func TestLargeRequestsOfManyClientsStayWithinLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const size = 1 << 20
		f := newFixture(t, Limits{MaxExecutingMemory: 4 * size})
		admitted := make(chan ticket, 10)
		for i := range cap(admitted) {
			go func() {
				c := f.server.fakeConn(fmt.Sprint("host", i))
				granted, _ := c.await(t.Context(), c.client, size)
				admitted <- granted
			}()
		}
		synctest.Wait()
		require.Len(t, admitted, 4)
		f.put("/small", "v")
		for range cap(admitted) {
			granted := <-admitted
			granted.release()
		}
		require.Zero(t, f.server.Stats().Executing.Now)
	})
}

func TestOnlySustainedWaitingCausesWarning(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := &Server{connections: new(connections)}
		keepWaiting := func(seconds int) {
			for range seconds {
				began := time.Now()
				time.Sleep(time.Second)
				s.pressure.recordWait(began)
			}
		}
		for range 3 {
			keepWaiting(8)
			require.Empty(t, s.Warnings())
			time.Sleep(5 * time.Second)
		}
		keepWaiting(10)
		require.Equal(t, []string{shortageWarnings[delayedRequests]}, s.Warnings())
		time.Sleep(warningTime)
		require.Empty(t, s.Warnings())
	})
}

// A user's scan delays other users, but not root. The scans of root also run one at a time.
func TestRootHasItsOwnQueueForScans(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		f.setAuth("PUT", "users/bob", `{"user":"bob","password":"bob"}`)
		started := make(chan string, 4)
		finish := make(chan struct{})
		f.server.Mount(&API{
			Deny: f.server.apis[0].Deny,
			Routes: []Route{{Path: "/scan", Read: node.AnyUser, Serve: func(ctx *fasthttp.RequestCtx, r *Request) {
				if end, ok := r.AwaitScan(ctx); ok {
					defer end()
					started <- string(r.Query)
					<-finish
				}
			}}},
		})
		var conns []*conn
		for _, user := range []string{"ann", "bob", "root", "root"} {
			c := f.dial()
			c.roundTrip("GET", "/v2/keys/", "", basicAuth(user)) // the first check of a password takes time
			c.send(request("GET", "/scan?"+user, "", basicAuth(user)))
			synctest.Wait()
			conns = append(conns, c)
		}
		running := len(started)
		close(finish)
		for _, c := range conns {
			require.Equal(t, 200, c.readHeader("GET").StatusCode)
		}
		require.Equal(t, 2, running)
		require.Equal(t, []string{"ann", "root"}, []string{<-started, <-started})
	})
}
