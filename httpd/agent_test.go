package httpd

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// fakeGossip is the gossip and the peer network of a client agent whose servers are members of a testCluster. The agent hears
// of only the listed servers, and reaches only their peer ports.
type fakeGossip struct {
	node.Gossip // has no other calls
	transport.Network
	t       *testing.T
	agent   node.Upstream
	changed func()
	mu      sync.Mutex
	servers []int
}

func (d *fakeGossip) Nodes() (nodes []node.Info) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, i := range d.servers {
		nodes = append(nodes, node.Info{
			Role:     node.RoleServer,
			Status:   node.Alive,
			Cluster:  1,
			PeerAddr: fmt.Sprintf("n%d:2380", i),
		})
	}
	return nodes
}

func (d *fakeGossip) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if !slices.ContainsFunc(d.Nodes(), func(n node.Info) bool { return n.PeerAddr == addr }) {
		return nil, syscall.ECONNREFUSED
	}
	return d.Network.Dial(ctx, addr)
}

// set changes the list, and waits until the agent uses exactly these servers.
func (d *fakeGossip) set(servers ...int) {
	d.mu.Lock()
	d.servers = servers
	d.mu.Unlock()
	d.changed()
	var want []string
	for _, i := range servers {
		want = append(want, fmt.Sprintf("http://n%d:2379", i))
	}
	require.Eventually(d.t, func() bool {
		return slices.Equal(want, slices.DeleteFunc(d.agent.ServerURLs(), func(u string) bool {
			return strings.HasPrefix(u, "https:")
		}))
	}, responseTimeout, time.Millisecond)
}

func (d *fakeGossip) Update(node.Info) {}
func (d *fakeGossip) Forget(string)    {}
func (d *fakeGossip) Close() error     { return nil }

// clientAgent starts a client agent at n4, which dial(4) connects to.
func (c *testCluster) clientAgent(servers ...int) *fakeGossip {
	d := &fakeGossip{t: c.t}
	s := c.addNode(func(cfg *node.ClusterConfig) {
		d.Network = cfg.Network
		cfg.Network = d
		cfg.Mode = node.ModeClient
		cfg.Name = "agent"
		cfg.DataDir = ""
		cfg.StartGossip = func(gossip node.GossipConfig) (node.Gossip, error) {
			d.changed = gossip.Delegate.NodesChanged
			return d, nil
		}
	})
	d.agent = s.node.Upstream()
	d.set(servers...)
	return d
}

// A client agent relays the response of a member to any request, and reports when it has no member.
func TestClientAgentProxiesRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		d := c.clientAgent()
		for target, status := range map[string]int{
			"/v2/keys/a":           503,
			"/v2/keys/a?wait=true": 503,
			"/v2/members":          503,
			"/version":             503,
			"/v1/agent/self":       503,
			"/api/v1/backups":      503,
			"/db/v1/secrets":       503,
		} {
			resp, body := c.roundTrip(4, "GET", target, "")
			assert.Equal(t, status, resp.StatusCode, target)
			if status != 200 {
				assert.Contains(t, body, "no known servers", target)
				assert.Equal(t, strings.Contains(target, "b/v1/") || strings.HasPrefix(target, "/api/"),
					strings.HasPrefix(body, `{"error":`), target)
			}
		}
		d.set(1, 2, 3)
		for _, row := range []struct {
			method, target, body string
			status               int
		}{
			{method: "PUT", target: "/v2/keys/a", body: "value=1", status: 201},
			{method: "PUT", target: "/v2/keys/a", body: "value=2&prevValue=3", status: 412},
			{method: "GET", target: "/v2/keys/a", status: 200},
			{method: "GET", target: "/v2/keys/a?wait=true&waitIndex=x", status: 400},
			{method: "GET", target: "/v1/snapshot", status: 200},
			{method: "DELETE", target: "/v2/keys/a", status: 200},
			{method: "GET", target: "/v2/members", status: 200},
			{method: "GET", target: "/v1/agent/none", status: 501},
			{method: "GET", target: "/v1/kv/?recurse", status: 501},
			{method: "PUT", target: "/v1/session/create", status: 501},
			{method: "GET", target: "/v1/catalog/nodes", status: 501},
			{method: "GET", target: "/v1/status/peers?filter=x", status: 501},
			{method: "POST", target: "/v3/kv/range", status: 400},
			{method: "GET", target: "/v1/keys", status: 404},
		} {
			resp, _ := c.roundTrip(4, row.method, row.target, row.body)
			assert.Equal(t, row.status, resp.StatusCode, row.method+" "+row.target)
		}
		// A server may have the address of this client agent. It must not proxy to itself in a loop.
		resp, _ := c.roundTrip(4, "GET", "/v1/agent/members", "", HeaderProxied+": agent")
		assert.Equal(t, 503, resp.StatusCode)
		c.node(1).Stop()
		resp, _ = c.roundTrip(4, "PUT", "/v2/keys/b", "value=1")
		assert.Equal(t, 201, resp.StatusCode, "another server is asked")
	})
}

// The routes in the agent's table work without a member. All others are proxied.
func TestClientAgentServesOwnRoutesWithoutMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.clientAgent()
		for _, row := range []struct {
			target, accept string
			status         int
		}{
			{target: "/health?serializable=true", status: 200},
			{target: "/livez", status: 200},
			{target: "/readyz/data_corruption", status: 200},
			{target: "/readyz/serializable_read", status: 503},
			{target: "/metrics", status: 404}, // the test server has no handler for it
			{target: "/debug/vars", status: 200},
			{target: "/ui/", status: 200},
			{target: "/openapi.yaml", status: 200},
			{target: "/v3/none", status: 404},
			{target: "/v3beta/none", status: 404},
			{target: "/api/v1/status", status: 200},
			{target: "/db/v1/status", status: 200},
			{target: "/api/v1/status?fresh=true", status: 503},
			{target: "/", accept: "text/html", status: 302},
			{target: "/", status: 503},
			{target: "/v1/status/leader", status: 503},
			{target: "/v1/overview", status: 503},
		} {
			resp, body := c.roundTrip(4, "GET", row.target, "", "Accept: "+row.accept)
			assert.Equal(t, row.status, resp.StatusCode, "%s: %s", row.target, body)
		}
	})
}

// The agent's table refers to the routes of other packages by path. If one is renamed, the agent would proxy it.
func TestClientAgentTableMatchesMountedRoutes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.clientAgent()
		routes := c.server(4).clientRoutes
		for i := range routes {
			routes[i].Read = node.Public
			routes[i].Serve = func(ctx *fasthttp.RequestCtx, _ *Request) { ctx.SetBodyString("local") }
		}
		var local []string
		for _, route := range routes {
			if _, body := c.roundTrip(4, "GET", route.Path, "", "Accept: text/html"); body == "local" {
				local = append(local, route.Path)
			}
		}
		assert.ElementsMatch(t, []string{
			"/", "/ui", "/openapi.yaml", "/health", "/livez", "/readyz", "/metrics", "/debug/vars", "/debug/pprof",
			"/v3", "/v3beta", "/v1/agent", "/v1/agent/join", "/api/v1/status", "/db/v1/status",
		}, local)
	})
}

// A client agent has a member authorize the requests that it serves locally, and proxies force-leave.
func TestClientAgentDelegatesAuthorization(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.clientAgent(1, 2)
		for _, change := range [][]string{
			{"users/root", `{"user":"root","password":"root"}`},
			{"users/ann", `{"user":"ann","password":"ann"}`},
			{"enable", ""},
		} {
			resp, body := c.roundTrip(4, "PUT", "/v2/auth/"+change[0], change[1], basicAuth("root"))
			require.Less(t, resp.StatusCode, 300, body)
		}
		denied, _ := c.roundTrip(4, "GET", "/v1/agent/members", "")
		require.Equal(t, 403, denied.StatusCode, "the change applies to the next request")
		time.Sleep(time.Second) // until all members have applied it
		c.node(3).Stop()
		for _, r := range []struct {
			method, target string
			status         int // for root
		}{
			{"GET", "members", 200}, {"GET", "self?pretty", 200}, {"GET", "metrics", 200}, {"GET", "none", 501},
			{"PUT", "force-leave/nobody", 500}, {"PUT", "force-leave/n3?prune", 200},
		} {
			for user, want := range map[string]int{"": 403, "ann": 403, "root": r.status} {
				resp, body := c.roundTrip(4, r.method, "/v1/agent/"+r.target, "", basicAuth(user))
				assert.Equal(t, want, resp.StatusCode, "%s as %q: %s", r.target, user, body)
				if want == 403 {
					assert.Equal(t, "Permission denied: this operation requires a user or token with the root role", body)
				}
			}
		}
		for user, want := range map[string]string{
			"":     "profiles require the root role",
			"ann":  "profiles require the root role",
			"root": "profile of agent",
		} {
			resp, body := c.roundTrip(4, "GET", "/debug/pprof/heap", "", basicAuth(user))
			assert.Equal(t, want, strings.TrimSpace(body), "as %q", user)
			assert.Equal(t, user == "root", resp.StatusCode == 200, "status %d as %q", resp.StatusCode, user)
		}
		resp, _ := c.roundTrip(4, "GET", "/v1/agent/self?token=%01", "")
		assert.Equal(t, 403, resp.StatusCode, "a token that is not a valid header value")
		_, body := c.roundTrip(4, "GET", "/v1/agent/self", "", basicAuth("root"))
		assert.Contains(t, body, `"NodeName":"agent"`, "the agent describes itself, not the member")
		assert.Eventually(t, func() bool { // the agent may have sent the request to the other member
			members, _ := c.node(1).Member().Members()
			return len(members) == 2
		}, time.Minute, 10*time.Millisecond, "n3 is removed")
	})
}

// addrConn is a connection between two addresses.
type addrConn struct {
	net.Conn
	local, remote string
}

func (p addrConn) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.ParseIP(p.local)} }
func (p addrConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(p.remote)} }

// Without a member, a client agent accepts management requests only from its own host.
func TestClientAgentIsManagedOnlyFromItsHost(t *testing.T) {
	for p, same := range map[addrConn]bool{
		{local: "127.0.0.1", remote: "127.0.0.1"}: true,
		{local: "10.0.0.1", remote: "10.0.0.1"}:   true,
		{local: "::1", remote: "::1"}:             true,
		{local: "10.0.0.1", remote: "10.0.0.2"}:   false,
		{local: "0.0.0.0", remote: "0.0.0.0"}:     false,
	} {
		assert.Equal(t, same, isSameHost(p), "%+v", p)
		for header, isDirect := range map[string]bool{"Accept": true, "X-Forwarded-For": false, "Forwarded": false} {
			r := Request{Header: new(fasthttp.RequestHeader), conn: p}
			r.Header.Set(header, "10.0.0.3")
			assert.Equal(t, same && isDirect, r.Caller().SameHost, "%+v with %s", p, header)
		}
	}
}

// A member may need longer than the second of a health check to respond, for example if it is far from the leader.
func TestClientAgentStaysReadyWhenServerIsSlow(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t, func(s *Server) {
			handle := s.http.Handler
			s.http.Handler = func(ctx *fasthttp.RequestCtx) {
				if string(ctx.Path()) == "/health" {
					select {
					case <-time.After(time.Second * 3 / 2):
					case <-t.Context().Done(): // the agent's next probe must not delay the shutdown
					}
				}
				handle(ctx)
			}
		})
		c.clientAgent(1)
		require.Eventually(t, func() bool {
			var check fasthttp.RequestCtx
			check.Init2(addrConn{}, nil, false)
			check.Request.SetRequestURI("/readyz")
			c.server(4).handleOps(&check)
			return check.Response.StatusCode() == fasthttp.StatusOK
		}, responseTimeout, time.Millisecond)
	})
}

// A watch through a client agent ends with its client or its member. The client can then resume it.
func TestProxiedWatchEndsWithClientOrMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		d := c.clientAgent(1)
		stream := c.dial(4)
		poll := c.dial(4)
		left := c.dial(4)
		body := stream.watch("/v2/keys/s?wait=true&stream=true&recursive=true")
		once := poll.watch("/v2/keys/p?wait=true")
		left.watch("/v2/keys/p?wait=true")
		c.roundTrip(2, "PUT", "/v2/keys/s/1", "value=1")
		line, err := body.ReadString('\n')
		require.NoError(t, err)
		require.Contains(t, line, `"/s/1"`)

		streams := func() int64 { return c.server(1).longPolls.Load() }
		require.Eventually(t, func() bool { return streams() == 2 }, responseTimeout, time.Millisecond)
		require.NoError(t, left.Close())
		require.Eventually(t, func() bool { return streams() == 1 }, responseTimeout, time.Millisecond,
			"the client's hang-up ends its watch on the server")

		d.set(2, 3)
		c.node(1).Stop()
		c.node(2).WaitReady()
		for _, key := range []string{"s/2", "p"} {
			resp, _ := c.roundTrip(4, "PUT", "/v2/keys/"+key, "value=1")
			require.Equal(t, 201, resp.StatusCode)
		}
		for _, ended := range []io.Reader{body, once} {
			rest, err := io.ReadAll(ended)
			require.NoError(t, err)
			require.Empty(t, rest)
		}
		var event struct {
			Node struct{ ModifiedIndex uint64 }
		}
		require.NoError(t, json.Unmarshal([]byte(line), &event))
		_, line = stream.roundTrip("GET", fmt.Sprint("/v2/keys/s?wait=true&recursive=true&waitIndex=", event.Node.ModifiedIndex+1), "")
		require.Contains(t, line, `"/s/2"`)
	})
}

// A snapshot can be downloaded and restored through a client agent, and the member's errors reach the client.
func TestClientAgentStreamsSnapshots(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.clientAgent(1, 2, 3)
		c.roundTrip(4, "PUT", "/v2/keys/a", "value=old")
		_, archive := c.roundTrip(4, "GET", snapshotPath, "")
		c.roundTrip(4, "PUT", "/v2/keys/a", "value=new")
		resp, body := c.roundTrip(4, "PUT", snapshotPath, archive)
		require.Equal(t, 200, resp.StatusCode, body)
		_, body = c.roundTrip(4, "GET", "/v2/keys/a?quorum=true", "")
		assert.Contains(t, body, `"value":"old"`)

		c.secure()
		resp, body = c.roundTrip(4, "PUT", snapshotPath, strings.Repeat("x", 1<<20))
		assert.Equal(t, 403, resp.StatusCode, body)
	})
}

// A client agent waits for a backup to finish, and cancels it when the client disconnects.
func TestClientAgentWaitsForBackupToFinish(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		mount, began := longRequests("/api/v1/backup", "/db/v1/restore", "/api/v1/backups")
		c := newTestCluster(t, mount)
		c.clientAgent(1)
		for _, target := range [][]string{{"POST", "/api/v1/backup"}, {"POST", "/db/v1/restore"}, {"GET", "/api/v1/backups"}} {
			client := c.dial(4)
			client.send(request(target[0], target[1], ""))
			close((<-began).end)
			resp, body := client.readResponse(target[0])
			require.Equal(t, 200, resp.StatusCode, body)

			client.send(request(target[0], target[1], ""))
			work := <-began
			require.NoError(t, work.Err())
			require.NoError(t, client.Close())
			<-work.Done()
		}
	})
}

// A client agent does not wait for the backup of a server that has failed without closing its connections.
func TestClientAgentAbortsRequestToFailedServer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		mount, began := longRequests("/api/v1/backup")
		c := newTestCluster(t, mount)
		d := c.clientAgent(1)
		client := c.dial(4)
		client.send(request("POST", "/api/v1/backup", ""))
		<-began
		d.set(2, 3)
		resp, body := client.readResponse("POST")
		assert.Equal(t, 500, resp.StatusCode)
		assert.Contains(t, body, "outcome unknown")
	})
}

// watch sends a watch and returns the body of its response.
func (c *conn) watch(target string) *bufio.Reader {
	c.send("GET " + target + " HTTP/1.1\r\nHost: h\r\n\r\n")
	resp := c.readHeader(http.MethodGet)
	require.Equal(c.t, 200, resp.StatusCode)
	return bufio.NewReader(resp.Body)
}

// A server of another cluster at a known address rejects whatever a client agent proxies, before the agent has noticed
// it.
func TestClientAgentSkipsServerOfOtherCluster(t *testing.T) {
	for name, alone := range map[string]bool{"another ID": true, "another lineage": false} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newTestCluster(t)
				d := c.clientAgent(1, 2, 3)
				c.node(1).Stop()
				if alone {
					require.NoError(t, os.RemoveAll(c.node(1).Config.DataDir))
					c.node(1).Config.Initial = nil
					c.node(1).Config.Name = "unrelated"
				} else {
					r, err := node.OpenRecovery(t.Context(), c.node(1).Config.DataDir,
						transporttest.NewMemory().Host("shell"), io.Discard)
					require.NoError(t, err)
					require.NoError(t, errors.Join(r.Run(), r.Close()))
					// The old members would stop if they reached the recovered member.
					c.Network.Cut("n1", "n2")
					c.Network.Cut("n1", "n3")
				}
				c.node(1).Start()
				c.node(1).WaitReady()
				resp, _ := c.roundTrip(1, "GET", "/version", "", HeaderProxied+": agent",
					"X-Holdfast-Cluster: "+FormatIdentity(d.agent.FoundCluster()))
				require.Equal(t, "refused", resp.Header.Get(HeaderProxied))

				require.Eventually(t, func() bool {
					resp, _ := c.roundTrip(4, "PUT", "/v2/keys/a", "value=1")
					return resp.StatusCode < 300
				}, 30*time.Second, time.Millisecond)
				resp, _ = c.roundTrip(1, "GET", "/v2/keys/a", "")
				assert.Equal(t, 404, resp.StatusCode)
				_, body := c.roundTrip(4, "GET", "/v2/keys/a?wait=true&waitIndex=1", "")
				assert.Contains(t, body, `"value":"1"`)
				assert.Len(t, c.server(4).node.Health().Members, 3)
				d.set(2, 3)
			})
		})
	}
}

// A fresh status confirms the members, on any node, only while all of them respond.
func TestFreshStatusRequiresAllMembersToRespond(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.clientAgent(1, 2, 3)
		confirms := func(node int) bool {
			_, body := c.roundTrip(node, "GET", "/api/v1/status?fresh=true", "")
			return strings.Contains(body, `"confirmed":true`)
		}
		for node := 1; node <= 4; node++ {
			require.Eventually(t, func() bool { return confirms(node) }, 30*time.Second, time.Millisecond)
		}
		c.partition() // no request has failed yet
		for node := 1; node <= 4; node++ {
			require.False(t, confirms(node), node)
		}
	})
}
