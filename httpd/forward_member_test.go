package httpd

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/cluster"
	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// trio is a cluster of three members with their HTTP servers. Among themselves members are the
// hosts n1 to n3. For HTTP they are h1 to h3. So one kind of connection can be cut without the
// other.
type trio struct {
	t             *testing.T
	network       *transporttest.Memory
	dir           string
	initial       []cluster.InitialMember
	members       [4]*one // the first is members[1]
	snapshotBytes uint64  // replica.Config.SnapshotBytes of members that start later
	agent         *Server // a client agent, if there is one
	// prepare modifies the server of each member, and prepareAgent that of the client agent, before it accepts
	// connections.
	prepare, prepareAgent []func(*Server)
	// With these networks member i also serves TLS, at server:i.
	tlsServer, tlsClients transport.Network
}

type one struct {
	*node.Member
	node   *node.Node
	server *Server
	served chan error
}

func newTrio(t *testing.T, options ...func(*trio)) *trio {
	c := &trio{t: t, network: transporttest.NewMemory(), dir: t.TempDir()}
	for _, option := range options {
		option(c)
	}
	for i := 1; i <= 3; i++ {
		c.initial = append(c.initial, cluster.InitialMember{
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
		c.ready(i)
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

// withServers is an option of newTrio that calls f for each member's server before it accepts connections.
func withServers(f func(*Server)) func(*trio) {
	return func(c *trio) { c.prepare = append(c.prepare, f) }
}

func (c *trio) start(i int) {
	name := fmt.Sprintf("n%d", i)
	addr := fmt.Sprintf("h%d:2379", i)
	cfg := cluster.Config{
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
	o := &one{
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

func (c *trio) stop(i int) {
	o := c.members[i]
	c.members[i] = nil
	if o == nil {
		return
	}
	_ = o.server.Shutdown(context.Background()) // a test may have left a request hanging
	require.NoError(c.t, <-o.served)
	require.NoError(c.t, o.node.Close())
}

func (c *trio) ready(i int) {
	require.Eventually(c.t, func() bool { return c.members[i].Status().Ready }, 20*time.Second, time.Millisecond)
}

// alone restarts member 3 without a connection to its peers, so that it cannot catch up.
func (c *trio) alone() {
	c.stop(3)
	c.cut()
	c.start(3)
}

func (c *trio) cut() {
	c.network.Cut("n3", "n1")
	c.network.Cut("n3", "n2")
}

func (c *trio) heal() {
	c.network.Heal("n3", "n1")
	c.network.Heal("n3", "n2")
}

// dial connects to a member's client port.
func (c *trio) dial(i int) *conn {
	nc, err := c.network.Host("client").Dial(context.Background(), fmt.Sprintf("h%d:2379", i))
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = nc.Close() })
	require.NoError(c.t, nc.SetDeadline(time.Now().Add(answerTimeout)))
	return &conn{Conn: nc, t: c.t, br: bufio.NewReader(nc)}
}

func (c *trio) ask(i int, method, target, body string, headers ...string) (*http.Response, string) {
	return c.dial(i).ask(method, target, body, headers...)
}

// Until a member has caught up, another member answers its clients. The response has that member's
// headers.
func TestProxiedRequests(t *testing.T) {
	c := newTrio(t)
	c.ask(3, "PUT", "/v2/keys/a", "value=1")
	c.stop(3)
	c.ask(1, "PUT", "/v2/keys/a", "value=2")
	c.cut()
	c.start(3)

	got, body := c.ask(3, "GET", "/v2/keys/a?sorted=true", "")
	want, same := c.ask(1, "GET", "/v2/keys/a", "")
	require.Equal(t, 200, got.StatusCode, body)
	assert.Equal(t, same, body)
	for _, name := range []string{
		"X-Etcd-Cluster-Id", "X-Etcd-Index", "X-Raft-Index", "X-Raft-Term", "Content-Type", "Content-Length",
		"Access-Control-Allow-Origin",
	} {
		assert.Equal(t, want.Header[name], got.Header[name], name)
	}
	got, body = c.ask(3, "HEAD", "/v2/keys/a", "")
	assert.Equal(t, 200, got.StatusCode)
	assert.EqualValues(t, len(same), got.ContentLength)
	assert.Empty(t, body)

	for _, row := range []struct {
		method, target, body string
		status               int
		shows                string
	}{
		{method: "PUT", target: "/v2/keys/b", body: "value=" + strings.Repeat("x", 5000), status: 201, shows: `"action":"set"`},
		{method: "POST", target: "/v2/keys/q", body: "value=1", status: 201, shows: `"action":"create"`},
		{method: "PUT", target: "/v2/keys/a", body: "value=3&prevValue=1", status: 412, shows: `"errorCode":101`},
		{method: "GET", target: "/v2/keys/none", status: 404, shows: `"errorCode":100`},
		{method: "GET", target: "/v2/keys/?recursive=true", status: 200, shows: strings.Repeat("x", 5000)},
		{method: "DELETE", target: "/v2/keys/b", status: 200, shows: `"action":"delete"`},
		{method: "GET", target: "/v2/members/leader", status: 200, shows: `"peerURLs"`},
		{method: "GET", target: "/v1/snapshot", status: 200},
	} {
		got, body := c.ask(3, row.method, row.target, row.body)
		assert.Equal(t, row.status, got.StatusCode, row.target)
		assert.Contains(t, body, row.shows, row.target)
	}
	assert.False(t, replicaOf(c.members[3].Member).Ready(), "nothing of this was its own")
}

// A member that has not caught up answers requests for the members from its disk, even if it can
// reach no other member.
func TestMembersBeforeCatchUp(t *testing.T) {
	c := newTrio(t)
	machines := "http://h1:2379, http://h2:2379, http://h3:2379"
	_, members := c.ask(3, "GET", "/v2/members", "")
	c.alone()
	c.stop(1)
	c.stop(2)
	for target, want := range map[string]string{
		"/v2/machines": machines,
		"/v2/members":  members,
		"/version":     `{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}`,
	} {
		got, body := c.ask(3, "GET", target, "")
		assert.Equal(t, 200, got.StatusCode, target)
		assert.Equal(t, want, body, target)
	}
}

// A watch on a member that has not caught up gets its head at once. It gets events that happened
// before the watch, events while the member is catching up, and events after that.
func TestWatchesBeforeCatchUp(t *testing.T) {
	c := newTrio(t)
	first, _ := c.ask(1, "PUT", "/v2/keys/w", "value=1")
	c.alone()
	past := c.dial(3)
	got, body := past.ask("GET", "/v2/keys/w?wait=true&waitIndex="+first.Header.Get("X-Etcd-Index"), "")
	assert.Equal(t, 200, got.StatusCode)
	assert.Contains(t, body, `"value":"1"`)
	got, body = past.ask("GET", "/v2/keys/w?wait=true&stream=true&waitIndex=2", "")
	assert.Equal(t, 200, got.StatusCode)
	assert.Contains(t, body, `"value":"1"`)

	poll := c.dial(3)
	stream := c.dial(3)
	poll.send(request("GET", "/v2/keys/w?wait=true", ""))
	stream.send(request("GET", "/v2/keys/?wait=true&recursive=true&stream=true", ""))
	assert.Equal(t, first.Header.Get("X-Etcd-Index"), poll.head("GET").Header.Get("X-Etcd-Index"))
	events := bufio.NewReader(stream.head("GET").Body)
	c.ask(3, "PUT", "/v2/keys/w", "value=2")
	require.False(t, replicaOf(c.members[3].Member).Ready())
	c.heal()
	c.ready(3)
	line, err := events.ReadString('\n')
	require.NoError(t, err)
	assert.Contains(t, line, `"value":"2"`)
	c.ask(1, "PUT", "/v2/keys/v", "value=3")
	line, err = events.ReadString('\n')
	require.NoError(t, err)
	assert.Contains(t, line, `"value":"3"`)
}

// A member never returns an older state than the one that others have returned for it. It may begin
// to serve before it has applied all of that state.
func TestReadsNeverGoBack(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.alone()
	writer := c.dial(1)
	for written := 0; written < 2000; {
		got, body := writer.ask("PUT", "/v2/keys/n", "value=1")
		if got.StatusCode < 300 {
			written++
		} else { // a busy machine may change its leader
			require.Regexp(t, "outcome unknown|no leader", body)
		}
	}
	client := c.dial(3) // a connection without a request is closed after a while
	index := func() int {
		got, body := client.ask("GET", "/v2/keys/n", "")
		require.Equal(t, 200, got.StatusCode, body)
		index, err := strconv.Atoi(got.Header.Get("X-Etcd-Index"))
		require.NoError(t, err)
		return index
	}
	shown := index()
	c.heal()
	for served := 0; served < 20; {
		if replicaOf(c.members[3].Member).Ready() {
			served++
		}
		require.GreaterOrEqual(t, index(), shown)
	}
}

// Requests proxied by a member of another cluster are refused. A cluster with another lineage is
// another cluster, even if it has the same id.
func TestProxiedByForeignMember(t *testing.T) {
	c := newTrio(t)
	own := c.members[1].Identity()
	require.NotZero(t, own.Lineage)
	for name, row := range map[string]struct {
		change func(id *transport.ClusterIdentity)
		status int
	}{
		"ours":            {func(*transport.ClusterIdentity) {}, 201},
		"no lineage yet":  {func(id *transport.ClusterIdentity) { id.Lineage = [16]byte{} }, 201},
		"another cluster": {func(id *transport.ClusterIdentity) { id.Cluster++ }, 503},
		"another lineage": {func(id *transport.ClusterIdentity) { id.Lineage[3]++ }, 503},
	} {
		t.Run(name, func(t *testing.T) {
			id := own
			row.change(&id)
			got, body := c.ask(1, "POST", "/v2/keys/q", "value=1", "Content-Type: "+formType,
				"X-Holdfast-Forwarded: "+FormatIdentity(id))
			assert.Equal(t, row.status, got.StatusCode, body)
			assert.Equal(t, row.status == 503, got.Header.Get("X-Holdfast-Forwarded") == "refused")
		})
	}
}

// A member without a lineage may be about to form another cluster, which has no users. It refuses what members forward.
func TestProxiedToMemberWithoutLineage(t *testing.T) {
	c := newTrio(t)
	sender := FormatIdentity(c.members[1].Identity())
	for i := 1; i <= 3; i++ {
		c.stop(i)
	}
	c.dir = t.TempDir()
	c.start(1)
	require.Zero(t, c.members[1].Identity().Lineage)
	for _, path := range []string{"/v2/auth/roles", "/v2/keys/a?quorum=true"} {
		got, body := c.ask(1, "GET", path, "", "X-Holdfast-Forwarded: "+sender)
		assert.Equal(t, "refused", got.Header.Get("X-Holdfast-Forwarded"))
		assert.Contains(t, body, transport.ErrNoLineage.Error())
	}
}

// A member without a leader uses its own permissions for its own clients only: those of a member that forwards may be
// newer.
func TestProxiedManagementNeedsLeader(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	// A member counts as catching up until the leader has confirmed its first read, which needs a quorum.
	require.Eventually(t, func() bool {
		_, err := replicaOf(c.members[1].Member).Local()
		return err == nil
	}, 20*time.Second, time.Millisecond)
	c.stop(2)
	c.stop(3)
	got, body := c.ask(1, "GET", "/v2/auth/tokens", "")
	assert.Equal(t, 200, got.StatusCode, body)
	got, body = c.ask(1, "GET", "/v2/auth/tokens", "", "X-Holdfast-Forwarded: "+FormatIdentity(c.members[1].Identity()))
	assert.Equal(t, "refused", got.Header.Get("X-Holdfast-Forwarded"), body)
}

// A request is proxied once: members that cannot answer do not proxy it in a circle, and the
// client learns that nothing was done.
func TestProxiedOnce(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.alone()
	got, body := c.ask(3, "PUT", "/v2/keys/a", "value=1", "X-Holdfast-Forwarded: 1")
	assert.Equal(t, 503, got.StatusCode)
	assert.Equal(t, "refused", got.Header.Get("X-Holdfast-Forwarded"))
	assert.Equal(t, "member has not caught up with the leader since startup\n", body)
	c.stop(1)
	c.stop(2)
	got, body = c.ask(3, "GET", "/v2/keys/a", "")
	assert.Equal(t, 500, got.StatusCode)
	assert.Contains(t, body, "member has not caught up with the leader since startup")
}
