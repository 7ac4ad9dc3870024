package httpd

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testCluster is a cluster of three members with their HTTP servers. Its methods take the number in a node's name.
type testCluster struct {
	*clustertest.Cluster
	t *testing.T
}

// newTestCluster starts a cluster. prepare can modify the server of each member before it accepts connections.
func newTestCluster(t *testing.T, prepare ...func(*Server)) *testCluster {
	serve := func(n *clustertest.Node) clustertest.Server {
		cfg := Config{Network: n.ClientNetwork}
		if n.Member() == nil {
			return newServer(n.Node, cfg)
		}
		return newServer(n.Node, cfg, prepare...)
	}
	return &testCluster{Cluster: clustertest.Start(t, clustertest.Config{Members: 3, NewServer: serve}), t: t}
}

func (c *testCluster) node(i int) *clustertest.Node { return c.Nodes[i-1] }

func (c *testCluster) server(i int) *Server { return c.node(i).Server.(*Server) }

// restartIsolated restarts member 3 without a connection to the other members, so that it cannot catch up.
func (c *testCluster) restartIsolated() {
	c.node(3).Stop()
	c.partition()
	c.node(3).Start()
}

// partition cuts member 3 off from the other members, but not from a client agent.
func (c *testCluster) partition() {
	c.Network.Cut("n3", "n1")
	c.Network.Cut("n3", "n2")
}

// dial connects to a node's client port.
func (c *testCluster) dial(i int) *conn {
	return dial(c.t, c.Network.Host("client"), c.node(i).ClientAddr)
}

func (c *testCluster) roundTrip(i int, method, target, body string, headers ...string) (*http.Response, string) {
	return c.dial(i).roundTrip(method, target, body, headers...)
}

// Requests to a member that is catching up wait, and are then served from a current state.
func TestRequestsWaitUntilMemberCatchesUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		first, _ := c.roundTrip(3, "PUT", "/v2/keys/a", "value=1")
		c.restartIsolated()
		require.Eventually(t, func() bool {
			resp, _ := c.roundTrip(1, "PUT", "/v2/keys/a", "value=2")
			return resp.StatusCode == 200
		}, responseTimeout, time.Millisecond)
		rows := []struct {
			method, target, want string
			conn                 *conn
		}{
			{method: "GET", target: "/v2/keys/a", want: `"value":"2"`},
			{method: "GET", target: "/v2/keys/a?wait=true&waitIndex=" + first.Header.Get("X-Etcd-Index"), want: `"value":"1"`},
			{method: "PUT", target: "/v2/keys/b?value=3", want: `"action":"set"`},
			{method: "GET", target: "/v2/auth/enable", want: `"enabled":false`},
			{method: "GET", target: "/v2/auth/roles", want: `"roles"`},
		}
		for i := range rows {
			rows[i].conn = c.dial(3)
			rows[i].conn.send(request(rows[i].method, rows[i].target, ""))
		}
		require.False(t, c.node(3).Member().Ready())
		c.Network.HealAll()
		for _, row := range rows {
			_, body := row.conn.readResponse(row.method)
			assert.Contains(t, body, row.want, row.target)
		}
	})
}

// A member that has not caught up serves the member list from its disk, even if it can
// reach no other member.
func TestMemberListIsServedWhileCatchingUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		machines := "http://n1:2379, http://n2:2379, http://n3:2379"
		_, members := c.roundTrip(3, "GET", "/v2/members", "")
		c.restartIsolated()
		c.node(1).Stop()
		c.node(2).Stop()
		for target, want := range map[string]string{
			"/v2/machines": machines,
			"/v2/members":  members,
			"/version":     `{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}`,
		} {
			got, body := c.roundTrip(3, "GET", target, "")
			assert.Equal(t, 200, got.StatusCode, target)
			assert.Equal(t, want, body, target)
		}
	})
}

// A member that cannot catch up rejects a client agent's request, and fails other requests after the request timeout.
func TestRequestsFailIfMemberCannotCatchUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.restartIsolated()
		got, body := c.roundTrip(3, "PUT", "/v2/keys/a?value=1", "", "X-Holdfast-Forwarded: agent")
		assert.Equal(t, 503, got.StatusCode)
		assert.Equal(t, "refused", got.Header.Get("X-Holdfast-Forwarded"))
		assert.Equal(t, "member has not caught up with the leader since startup\n", body)
		got, body = c.roundTrip(3, "GET", "/v2/keys/a", "")
		assert.Equal(t, 500, got.StatusCode)
		assert.Contains(t, body, "member has not caught up with the leader since startup")
	})
}

// A follower serves Consul's Raft endpoints with the leader's data, and has the leader transfer its leadership.
func TestFollowerServesRaftEndpoints(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		follower := 1
		if leader, _ := c.node(1).Member().Leader(); leader == c.node(1).Member().ID() {
			follower = 2
		}
		require.Eventually(t, func() bool {
			_, body := c.roundTrip(follower, "GET", "/v1/operator/autopilot/health", "")
			return strings.Contains(body, `"FailureTolerance":1,"Healthy":true`)
		}, responseTimeout, time.Millisecond)
		id := c.node(follower).Member().ID()
		resp, body := c.roundTrip(follower, "POST", fmt.Sprintf("/v1/operator/raft/transfer-leader?id=%x", id), "")
		require.Equal(t, 200, resp.StatusCode, body)
		require.Eventually(t, func() bool {
			leader, _ := c.node(follower).Member().Leader()
			return leader == id
		}, responseTimeout, time.Millisecond)
	})
}
