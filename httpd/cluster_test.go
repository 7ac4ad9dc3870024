package httpd

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testCluster is a cluster of three members with their HTTP servers. Among themselves members are the
// hosts n1 to n3. For HTTP they are h1 to h3. So one kind of connection can be cut without the
// other.
type testCluster struct {
	t             *testing.T
	network       *transporttest.Memory
	dir           string
	initial       []node.InitialMember
	members       [4]*testMember // the first is members[1]
	snapshotBytes uint64         // node.ReplicaConfig.SnapshotBytes of members that start later
	agent         *Server        // a client agent, if there is one
	// prepare modifies the server of each member before it accepts connections.
	prepare []func(*Server)
	// With these networks member i also serves TLS, at server:i.
	tlsServer, tlsClients transport.Network
}

type testMember struct {
	*node.Member
	node   *node.Node
	server *Server
	served chan error
}

func newTestCluster(t *testing.T, options ...func(*testCluster)) *testCluster {
	c := &testCluster{t: t, network: transporttest.NewMemory(), dir: t.TempDir()}
	for _, option := range options {
		option(c)
	}
	for i := 1; i <= 3; i++ {
		c.initial = append(c.initial, node.InitialMember{
			Name:     fmt.Sprintf("n%d", i),
			PeerURLs: []string{fmt.Sprintf("http://n%d:2380", i)},
		})
	}
	t.Cleanup(func() {
		for i := 1; i <= 3; i++ {
			c.stop(i)
		}
	})
	for i := 1; i <= 3; i++ {
		c.start(i)
	}
	for i := 1; i <= 3; i++ {
		c.waitReady(i)
	}
	// Wait until all have published their addresses, so that no other write comes between those of
	// a test.
	for i := 1; i <= 3; i++ {
		require.Eventually(t, func() bool {
			members, _ := c.members[i].Members()
			return len(members) == 3 &&
				!slices.ContainsFunc(members, func(m kernel.Member) bool { return len(m.ClientURLs) == 0 })
		}, 20*time.Second, time.Millisecond)
	}
	return c
}

// withServers is an option of newTestCluster that calls f for each member's server before it accepts connections.
func withServers(f func(*Server)) func(*testCluster) {
	return func(c *testCluster) { c.prepare = append(c.prepare, f) }
}

func (c *testCluster) start(i int) {
	name := fmt.Sprintf("n%d", i)
	addr := fmt.Sprintf("h%d:2379", i)
	cfg := node.ClusterConfig{
		Name:       name,
		DataDir:    filepath.Join(c.dir, name),
		Network:    c.network.Host(name),
		ListenPeer: []string{name + ":2380"},
		PeerURLs:   []string{"http://" + name + ":2380"},
		ClientURLs: []string{"http://" + addr},
		Initial:    c.initial,
		Token:      "t",
		Fatal:      func(err error) { panic(err) },
	}
	if c.tlsServer != nil {
		cfg.ClientURLs = append(cfg.ClientURLs, fmt.Sprintf("https://server:%d", i))
	}
	cfg.Replica.ElectionTimeout = 250 * time.Millisecond
	cfg.Replica.SnapshotBytes = c.snapshotBytes
	a := node.New(node.Config{Config: cfg})
	require.NoError(c.t, a.Start(context.Background()))
	m := a.Member()
	http := c.network.Host(fmt.Sprintf("h%d", i))
	ln, err := http.Listen(addr)
	require.NoError(c.t, err)
	o := &testMember{
		Member: m,
		node:   a,
		server: newServer(a, Config{Network: http, TLSNetwork: c.tlsClients}, c.prepare...),
		served: make(chan error, 1),
	}
	go func() { o.served <- o.server.Serve(ln) }()
	if c.tlsServer != nil {
		c.serveTLS(o.server, i)
	}
	c.members[i] = o
}

func (c *testCluster) stop(i int) {
	o := c.members[i]
	c.members[i] = nil
	if o == nil {
		return
	}
	_ = o.server.Shutdown(context.Background()) // a test may have left a request hanging
	require.NoError(c.t, <-o.served)
	require.NoError(c.t, o.node.Close())
}

func (c *testCluster) waitReady(i int) {
	require.Eventually(c.t, func() bool { return c.members[i].Status().Ready }, 20*time.Second, time.Millisecond)
}

// restartIsolated restarts member 3 without a connection to its peers, so that it cannot catch up.
func (c *testCluster) restartIsolated() {
	c.stop(3)
	c.partition()
	c.start(3)
}

func (c *testCluster) partition() {
	c.network.Cut("n3", "n1")
	c.network.Cut("n3", "n2")
}

func (c *testCluster) heal() {
	c.network.Heal("n3", "n1")
	c.network.Heal("n3", "n2")
}

// dial connects to a member's client port.
func (c *testCluster) dial(i int) *conn {
	nc, err := c.network.Host("client").Dial(context.Background(), fmt.Sprintf("h%d:2379", i))
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = nc.Close() })
	require.NoError(c.t, nc.SetDeadline(time.Now().Add(responseTimeout)))
	return &conn{Conn: nc, t: c.t, br: bufio.NewReader(nc)}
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
		require.False(t, c.members[3].Ready())
		c.heal()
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
		machines := "http://h1:2379, http://h2:2379, http://h3:2379"
		_, members := c.roundTrip(3, "GET", "/v2/members", "")
		c.restartIsolated()
		c.stop(1)
		c.stop(2)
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
		if leader, _ := c.members[1].Leader(); leader == c.members[1].ID() {
			follower = 2
		}
		require.Eventually(t, func() bool {
			_, body := c.roundTrip(follower, "GET", "/v1/operator/autopilot/health", "")
			return strings.Contains(body, `"FailureTolerance":1,"Healthy":true`)
		}, responseTimeout, time.Millisecond)
		id := c.members[follower].ID()
		resp, body := c.roundTrip(follower, "POST", fmt.Sprintf("/v1/operator/raft/transfer-leader?id=%x", id), "")
		require.Equal(t, 200, resp.StatusCode, body)
		require.Eventually(t, func() bool {
			leader, _ := c.members[follower].Leader()
			return leader == id
		}, responseTimeout, time.Millisecond)
	})
}
