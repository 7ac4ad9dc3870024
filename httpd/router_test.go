package httpd

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node"
	"holdfast/node/auth"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

var update = flag.Bool("update", false, "rewrite testdata/access_without_credentials.md")

// secure enables authentication. Guests get no permissions; the password of root and ann is their name.
func (c *testCluster) secure() {
	for _, change := range [][2]string{
		{"users/root", `{"user":"root","password":"root"}`},
		{"users/ann", `{"user":"ann","password":"ann"}`},
		{"roles/guest", `{"role":"guest"}`},
		{"enable", ""},
	} {
		resp, body := c.roundTrip(1, "PUT", "/v2/auth/"+change[0], change[1], basicAuth("root"))
		require.Less(c.t, resp.StatusCode, 300, body)
	}
	for _, n := range c.Nodes[:3] {
		require.Eventually(c.t, func() bool { return n.Member().Access().Enabled }, responseTimeout, time.Millisecond)
	}
}

// addNode starts a node n4 that is not one of the testCluster's members. With a nil configure the node is still starting.
func (c *testCluster) addNode(configure func(*node.ClusterConfig)) *Server {
	n := c.Add()
	if configure == nil {
		n.Node = node.New(n.Config)
		n.Serve()
	} else {
		configure(&n.Config.Config)
		n.Start()
	}
	return c.server(4)
}

// nodeStates are the states of a node whose cluster has authentication on. enter returns the node's server and its
// number for testCluster.dial.
var nodeStates = []struct {
	name  string
	open  bool // the node has no users, and nothing to protect
	enter func(c *testCluster) (*Server, int)
}{
	{"member", false, func(c *testCluster) (*Server, int) {
		c.secure()
		return c.server(3), 3
	}},
	{"starting", false, func(c *testCluster) (*Server, int) { return c.addNode(nil), 4 }},
	{"idle", true, func(c *testCluster) (*Server, int) {
		return c.addNode(func(cfg *node.ClusterConfig) { cfg.Mode = node.ModeServer }), 4
	}},
	{"awaiting consent", false, func(c *testCluster) (*Server, int) {
		c.secure()
		s := c.addNode(func(cfg *node.ClusterConfig) {
			cfg.Mode = node.ModeServer
			cfg.Join = []string{"n1:2380"}
			cfg.StartGossip = func(node.GossipConfig) (node.Gossip, error) { return &fakeGossip{}, nil }
		})
		return s, 4
	}},
	{"joining", false, func(c *testCluster) (*Server, int) {
		c.secure()
		resp, body := c.roundTrip(1, "POST", "/v2/members", `{"peerURLs":["http://unreachable:2380"]}`, basicAuth("root"),
			"Content-Type: "+TypeJSON)
		require.Equal(c.t, 201, resp.StatusCode, body)
		return c.addNode(func(cfg *node.ClusterConfig) { // the leader cannot reach it, so its state stays empty
			cfg.PeerURLs = []string{"http://unreachable:2380"}
			cfg.Initial = c.node(1).Config.Initial
			cfg.Existing = true
		}), 4
	}},
	{"catching up", false, func(c *testCluster) (*Server, int) {
		c.secure()
		c.restartIsolated()
		return c.server(3), 3
	}},
	{"no leader", false, func(c *testCluster) (*Server, int) {
		c.node(3).Config.Replica.SnapshotBytes = 1 // the log after the snapshot counts as long
		c.secure()
		c.node(1).Stop()
		c.node(2).Stop()
		c.node(3).Stop()
		c.node(3).Start()
		return c.server(3), 3
	}},
	{"left", false, func(c *testCluster) (*Server, int) {
		c.secure()
		require.NoError(c.t, c.node(3).Leave(context.Background(), node.Embedder()))
		c.node(3).Stop()
		return c.addNode(func(cfg *node.ClusterConfig) {
			cfg.Mode = node.ModeServer
			cfg.DataDir = c.node(3).Config.DataDir
		}), 4
	}},
	{"client agent", false, func(c *testCluster) (*Server, int) {
		c.secure()
		c.clientAgent(1, 2, 3)
		return c.server(4), 4
	}},
	{"client agent, no server", false, func(c *testCluster) (*Server, int) {
		c.secure()
		d := c.clientAgent(1, 2, 3)
		c.node(1).Stop()
		c.node(2).Stop()
		c.node(3).Stop()
		d.set()
		return c.server(4), 4
	}},
}

// statusWithoutCredentials sends a request to a route. It can run on any goroutine.
func (c *testCluster) statusWithoutCredentials(at int, method string, r *Route) int {
	var nc net.Conn
	if !assert.Eventually(c.t, func() bool { // the listener's backlog may be full
		var err error
		nc, err = c.Dial(context.Background(), fmt.Sprintf("n%d:2379", at))
		return err == nil
	}, responseTimeout, time.Millisecond) {
		return 0
	}
	defer nc.Close()
	target := r.Path
	if r.Read != node.PerKey { // those routes check their parameters first, to find the keys
		target += "?stale"
	}
	_, err := io.WriteString(nc, request(method, target, ""))
	assert.NoError(c.t, err)
	resp, err := http.ReadResponse(bufio.NewReader(nc), nil)
	if !assert.NoError(c.t, err) {
		return 0
	}
	return resp.StatusCode
}

// Every route is tried without credentials in every node state. Unless a route is declared public or the node is new,
// the request must be denied. The results are compared with a table in testdata, so that a route cannot become public
// unnoticed. A dash in the table means that the node cannot serve the route. docs/guides/security.md summarizes it.
func TestOnlyPublicRoutesWorkWithoutCredentials(t *testing.T) {
	routes := slices.DeleteFunc(newServer(node.New(node.Config{}), Config{}).clientRoutes, func(r Route) bool {
		return strings.HasPrefix(r.Path, "/v3")
	})
	for _, m := range V3Methods { // one row per service and permission
		if row := m.row(); !slices.ContainsFunc(routes, func(r Route) bool {
			return r.Path == row.Path && r.Read == row.Read
		}) {
			routes = append(routes, row)
		}
	}
	cells := make([][]string, len(nodeStates))
	kinds := make([]node.State, len(nodeStates))
	t.Run("states", func(t *testing.T) {
		for i, state := range nodeStates {
			t.Run(state.name, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					c := newTestCluster(t)
					s, at := state.enter(c)
					kinds[i] = s.node.State()
					cells[i] = make([]string, len(routes))
					var wg sync.WaitGroup
					for j := range routes {
						wg.Go(func() { cells[i][j] = c.tryRoute(s, at, &routes[j], state.open) })
					}
					wg.Wait()
				})
			})
		}
	})
	for kind := node.Starting; kind <= node.Joined; kind <<= 1 {
		assert.Contains(t, kinds, kind, "add the new kind of node to nodeStates")
	}
	if t.Failed() {
		return
	}
	table := "| route | read, write |"
	for _, state := range nodeStates {
		table += " " + state.name + " |"
	}
	table += "\n|" + strings.Repeat(" --- |", len(nodeStates)+2) + "\n"
	names := map[node.Permission]string{
		node.Public:  "public",
		node.PerKey:  "per key",
		node.AnyUser: "any user",
		node.Root:    "root",
		node.Joining: "root",
	}
	for j, r := range routes {
		table += fmt.Sprintf("| `%s` | %s |",
			r.Path, strings.Join(slices.Compact([]string{names[r.Read], names[r.Write]}), ", "))
		for i := range nodeStates {
			table += " " + cells[i][j] + " |"
		}
		table += "\n"
	}
	const golden = "testdata/access_without_credentials.md"
	if *update {
		require.NoError(t, os.WriteFile(golden, []byte(table), 0o644))
	}
	want, err := os.ReadFile(golden)
	require.NoError(t, err)
	assert.Equal(t, string(want), table, "check the difference, then run this test with -update")
}

// tryRoute tries all methods of a route, and returns its cell of the table.
func (c *testCluster) tryRoute(s *Server, at int, r *Route, mayBeOpen bool) string {
	if r.Serve == nil {
		return c.tryV3(at, r)
	}
	methods := []string{"GET", "HEAD", "PUT", "POST", "DELETE"}
	results := make([]string, len(methods))
	var wg sync.WaitGroup
	for i, method := range methods {
		need := r.Write
		if i < 2 {
			need = r.Read
		}
		assert.NotZero(c.t, need, r.Path)
		if need == node.Public {
			results[i] = "open"
			if state := s.node.State(); state&(node.Starting|node.Idle) != 0 && r.Local&state == 0 {
				results[i] = "-"
			}
			continue
		}
		wg.Go(func() {
			status := c.statusWithoutCredentials(at, method, r)
			switch {
			case status == 409 && method == "POST" && strings.Contains(r.Path, "trap"): // the node is already bootstrapped
			case status == 501 && need == node.Joining && !mayBeOpen && s.node.State() == node.Idle:
				results[i] = "checked by the cluster"
			case status == 401 || status == 403:
				results[i] = "denied"
			case status == 503 || status == 500 && need == node.PerKey: // etcd's status for a member without a leader
				results[i] = "-"
			default:
				results[i] = "**open**"
				assert.True(c.t, mayBeOpen, "%s %s returns %d without credentials", method, r.Path, status)
			}
		})
	}
	wg.Wait()
	return strings.Join(slices.Compact(slices.DeleteFunc(results, func(s string) bool { return s == "" })), ", ")
}

// A route that declares no permission is denied, even with authentication off.
func TestUndeclaredRouteIsDenied(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		serve := func(ctx *fasthttp.RequestCtx, _ *Request) { ctx.Response.SetBodyString("served") }
		routes := []Route{{Path: "/none", Serve: serve}, {Path: "/read", Read: node.Public, Serve: serve}}
		f.server.Mount(&API{Routes: routes, OpsRoutes: routes, Deny: f.server.apis[0].Deny})
		for _, c := range []struct {
			method, path string
			served       bool
		}{
			{"GET", "/none", false},
			{"PUT", "/none", false},
			{"GET", "/read", true},
			{"HEAD", "/read", true},
			{"PUT", "/read", false},
		} {
			for port, handle := range map[string]fasthttp.RequestHandler{"client": f.server.handle, "ops": f.server.handleOps} {
				var ctx fasthttp.RequestCtx
				ctx.Init2(addrConn{}, nil, false)
				ctx.Request.Header.SetMethod(c.method)
				ctx.Request.SetRequestURI(c.path)
				handle(&ctx)
				assert.Equal(t, c.served, string(ctx.Response.Body()) == "served", "%s: %s %s", port, c.method, c.path)
			}
		}
	})
}

// Where a node knows the users, root can still manage it, and any user can read its status.
func TestCredentialsWorkWithoutLeader(t *testing.T) {
	for _, state := range nodeStates {
		if !slices.Contains([]string{"catching up", "no leader", "left", "client agent"}, state.name) {
			continue
		}
		t.Run(state.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newTestCluster(t)
				_, at := state.enter(c)
				for _, r := range []struct {
					user, target string
					status       int
				}{
					{"root", "/v1/agent/self", 200},
					{"ann", "/v1/agent/self", 403},
					{"ann", "/api/v1/status", 200},
					{"eve", "/api/v1/status", 401},
				} {
					resp, body := c.roundTrip(at, "GET", r.target, "", basicAuth(r.user))
					assert.Equal(t, r.status, resp.StatusCode, "%s as %s: %s", r.target, r.user, body)
				}
			})
		})
	}
}

// A server that was told to join cannot be bootstrapped as another cluster while its own is unreachable.
func TestJoiningServerRejectsBootstrap(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		s := c.addNode(func(cfg *node.ClusterConfig) {
			cfg.Mode = node.ModeServer
			cfg.RetryJoin = []string{"down:2380"}
		})
		for _, r := range []struct {
			from, method, path string
			status             int
		}{
			{from: "10.0.0.2", method: "PUT", path: "/v1/agent/leave", status: 503},
			{from: "10.0.0.2", method: "POST", path: "/v1/bootstrap/join_cluster", status: 503},
			{from: "127.0.0.1", method: "GET", path: "/v1/agent/members", status: 200},
			{from: "127.0.0.1", method: "POST", path: "/v1/bootstrap/create_cluster", status: 409},
			{from: "127.0.0.1", method: "POST", path: "/v1/bootstrap/validate/recover_cluster", status: 409},
		} {
			var ctx fasthttp.RequestCtx
			ctx.Init2(addrConn{local: "10.0.0.1", remote: r.from}, nil, false)
			ctx.Request.Header.SetMethod(r.method)
			ctx.Request.Header.SetContentType(TypeJSON)
			ctx.Request.SetRequestURI(r.path)
			s.handle(&ctx)
			assert.Equal(t, r.status, ctx.Response.StatusCode(), "%+v: %s", r, ctx.Response.Body())
		}
	})
}

// A read is denied if authentication was enabled while its response was produced.
func TestReadIsDeniedIfAuthIsEnabledWhileItRuns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		f.setAuth("DELETE", "enable", "")
		f.server.Mount(&API{
			Deny: f.server.apis[0].Deny,
			Routes: []Route{{Path: "/slow", Read: node.Root, Serve: func(ctx *fasthttp.RequestCtx, r *Request) {
				_, _, err := r.Member.ChangeAccess(context.Background(), node.Embedder(), auth.SetEnabled(true))
				assert.NoError(t, err)
				ctx.Response.SetBodyString("secret")
			}}},
		})
		resp, body := f.dial().roundTrip("GET", "/slow", "")
		assert.Equal(t, 401, resp.StatusCode)
		assert.NotContains(t, body, "secret")
	})
}

// A watch that follows another one on a hijacked connection is checked like the first.
func TestEachWatchOnConnectionIsAuthorizedSeparately(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		resp, _ := f.dial().roundTrip("PUT", "/v2/keys/ann/k?value=v", "", basicAuth("ann"))
		watch := "/v2/keys/ann/k?wait=true&waitIndex=" + resp.Header.Get("X-Etcd-Index")
		for want, second := range map[int]string{
			200: request("GET", watch, "", basicAuth("ann")),
			401: request("GET", watch, ""),
			421: strings.Replace(request("GET", watch, "", basicAuth("ann")), "Host: h", "Host: evil.example", 1),
		} {
			c := f.dial()
			resp, _ := c.roundTrip("GET", watch, "", basicAuth("ann"))
			require.Equal(t, 200, resp.StatusCode)
			c.send(second)
			resp, _ = c.readResponse("GET")
			assert.Equal(t, want, resp.StatusCode)
		}
	})
}

// An upload ends without effect as soon as its sender loses the permission, and it cannot be held open.
func TestUploadIsAbortedWhenUnauthorizedOrStalled(t *testing.T) {
	for name, c := range map[string]struct {
		begin  func(f *fixture) (header string, interrupt func())
		status int
	}{
		"authentication is enabled": {func(f *fixture) (string, func()) {
			f.setAuth("DELETE", "enable", "")
			return basicAuth(""), func() { f.setAuth("PUT", "enable", "") }
		}, 403},
		"the user is deleted": {func(f *fixture) (string, func()) {
			f.setAuth("PUT", "users/eve", `{"user":"eve","password":"eve","roles":["root"]}`)
			return basicAuth("eve"), func() { f.setAuth("DELETE", "users/eve", "") }
		}, 403},
		"an unrelated change": {func(f *fixture) (string, func()) {
			return basicAuth("root"), func() { f.setAuth("DELETE", "users/ann", "") }
		}, 200},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := secured(t)
				_, archive := f.dial().roundTrip("GET", snapshotPath, "", basicAuth("root"))
				header, interrupt := c.begin(f)
				upload := request("PUT", snapshotPath, archive, header)
				conn := f.dial()
				conn.send(upload[:len(upload)-1])
				f.eventually("the upload has begun", func() bool {
					_, err := os.Stat(filepath.Join(f.dir, "holdfast-tmp", "restore"))
					return err == nil
				})
				interrupt()
				conn.send(upload[len(upload)-1:])
				resp, body := conn.readResponse("PUT")
				assert.Equal(t, c.status, resp.StatusCode, body)
				assert.Equal(t, c.status == 200, f.member.Applied().Restored != "")
			})
		})
	}
	t.Run("a trickle times out", func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			f := newFixture(t, Limits{BodyTimeout: 200 * time.Millisecond})
			conn := f.dial()
			conn.send("PUT " + snapshotPath + " HTTP/1.1\r\nHost: h\r\nContent-Length: 1000000\r\n\r\n")
			var wg sync.WaitGroup
			wg.Go(func() {
				for _, err := conn.Write([]byte{0}); err == nil; _, err = conn.Write([]byte{0}) {
					time.Sleep(10 * time.Millisecond)
				}
			})
			resp, _ := conn.readResponse("PUT")
			assert.Equal(t, 408, resp.StatusCode)
			require.NoError(t, conn.Close())
			wg.Wait()
		})
	})
}
