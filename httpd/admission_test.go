package httpd

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/internal/bubble"
	"holdfast/internal/fair"
)

// A client that has used up its share waits, and is rejected only after the request timeout. Its health checks and other
// clients are served meanwhile.
func TestClientOverItsShareWaits(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		budget := f.server.admission.memory
		heavy := fair.Client{Host: "heavy"}
		budget.Charge(heavy, budget.Capacity())
		status := func(host, method, path string) int {
			resp, _ := dialFrom(t, f.network, host, clientAddr).roundTrip(method, path, "")
			return resp.StatusCode
		}
		require.Equal(t, 503, status("heavy", "PUT", "/v2/keys/rejected"))
		require.False(t, f.stored("/rejected"))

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
		budget.Charge(guests, budget.Capacity()/16)
		require.Equal(t, []int{503, 503, 200}, []int{status("a"), status("b", wrong), status("a", root)})
		budget.Release(guests, budget.Capacity()/16)
		budget.Charge(fair.Client{User: "root"}, budget.Capacity())
		require.Equal(t, []int{200, 503, 503}, []int{status("a"), status("a", root), status("b", root)})
	})
}

// Shed finds the heaviest client although no limit has counted it, and reads nothing from it during the collection.
func TestShedDisconnectsHeaviestClient(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		light := dialFrom(t, f.network, "light", clientAddr)
		for i := range minShedBytes / connBytes {
			dialFrom(t, f.network, fmt.Sprint("idle", i), clientAddr).roundTrip("GET", "/version", "")
		}
		f.server.Shed(func() { t.Error("no client is heavy enough") })

		var heavy []*conn
		for range 3 {
			c := dialFrom(t, f.network, "heavy", clientAddr)
			c.send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 2000000\r\n\r\n" + strings.Repeat("v", 1<<20))
			heavy = append(heavy, c)
		}
		synctest.Wait()
		var again *conn
		f.server.Shed(func() {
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
	})
}

// A client that is being shed receives no response, even before its socket is closed.
func TestStoppedConnectionSendsNothing(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		f.dial().send("PUT /v2/keys/k HTTP/1.1\r\nHost: h\r\nContent-Length: 3000000\r\n\r\n" + strings.Repeat("v", 2<<20))
		synctest.Wait()
		victims := f.server.stopHeaviest()
		defer f.server.disconnect(victims)

		stopped := victims[0].conns[0]
		require.False(t, stopped.AwaitShed())
		_, err := stopped.Write([]byte("HTTP/1.1 200 OK\r\n\r\n"))
		require.Error(t, err)
	})
}

func TestShedDisconnectsManyLightClients(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const clients = 4 * minShedBytes / connBytes
		f := newFixture(t, Limits{})
		for i := range clients {
			dialFrom(t, f.network, fmt.Sprint("host", i), clientAddr).roundTrip("GET", "/version", "")
		}
		f.server.Shed(func() {})
		require.EqualValues(t, clients/2, f.server.Stats().Shed)
	})
}
