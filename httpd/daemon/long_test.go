//go:build !race || nightly

package daemon_test

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/internal/clustertest/apis"
	"holdfast/node"
	"holdfast/node/backup/replay"
	"holdfast/node/bootstrap"
	"holdfast/node/gossip"
	"holdfast/transport"
	"holdfast/transport/certs"
	"holdfast/wal/durable"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
)

// rootAuthorization is the header for the user root with the password "secret".
const rootAuthorization = "Basic cm9vdDpzZWNyZXQ="

// An operator's procedures succeed at the first attempt with the default timeouts, even on the slowest supported machines.
func TestProceduresSucceedOnSlowMachines(t *testing.T) {
	for name, env := range map[string]environment{
		"slow network":             {roundTrip: 800 * time.Millisecond},
		"slow network and TLS 1.2": {roundTrip: 800 * time.Millisecond, tlsVersion: tls.VersionTLS12},
		"slow network and TLS 1.3": {roundTrip: 800 * time.Millisecond, tlsVersion: tls.VersionTLS13},
		"regions and TLS 1.3":      {roundTrip: 100 * time.Millisecond, tlsVersion: tls.VersionTLS13},
		"slow disks":               {fsync: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { testProcedures(t, newSlowCluster(t, env)) })
		})
	}
}

func testProcedures(t *testing.T, c *slowCluster) {
	root := node.Caller{Authorization: []byte(rootAuthorization)}
	leader := c.start(node.ModeServer)
	c.bootstrap(leader, bootstrap.CreateCluster)
	follower := c.start(node.ModeServer)
	c.bootstrap(follower, bootstrap.JoinCluster, leader.Self().PeerAddr)
	third := c.start(node.ModeServer)
	c.bootstrap(third, bootstrap.JoinCluster, follower.Self().PeerAddr)

	fourth := c.start(node.ModeServer)
	require.NoError(t, fourth.Join(t.Context(), root, follower.Self().PeerAddr))
	c.awaitReady(fourth)
	fifth := c.start(node.ModeServer)
	require.NoError(t, follower.Join(t.Context(), root, fifth.Self().PeerAddr))
	c.awaitReady(fifth)

	agent := c.start(node.ModeClient)
	require.NoError(t, agent.Join(t.Context(), root, follower.Self().PeerAddr))
	assert.NoError(t, agent.CheckReady())
	c.putV2(agent)
	c.putV3(agent)
	agent.Stop() // its probes take longer than a member waits for requests when it stops

	load, err := follower.Member().Load(root)
	assert.NoError(t, err)
	assert.Empty(t, load.Unreachable)
	assert.Empty(t, follower.Member().ListSaved(t.Context(), replay.Target{}).Failures)

	require.ErrorIs(t, follower.ForceLeave(t.Context(), root, fifth.Config.Name, false), node.ErrAlive)
	fifth.Stop()
	assert.NoError(t, follower.ForceLeave(t.Context(), root, fifth.Config.Name, false))
	assert.NoError(t, fourth.Leave(t.Context(), root))
	assert.NoError(t, follower.Member().RequestTransfer(t.Context(), third.Member().ID()))
	c.awaitReady(third)
	assert.NoError(t, third.Leave(t.Context(), root))
}

type environment struct {
	roundTrip, fsync time.Duration
	tlsVersion       uint16 // if not 0, nodes use TLS and a cluster secret
}

type slowCluster struct {
	*clustertest.Cluster
	environment
	t *testing.T
}

func newSlowCluster(t *testing.T, env environment) *slowCluster {
	original := durable.Do
	durable.Do = func(op, path string, do func() error) error {
		// The identity file and its directory can be synced under the replica's state mutex, whose waiters would stop
		// virtual time.
		if op == "sync" && !strings.HasPrefix(filepath.Base(path), "id") {
			time.Sleep(env.fsync)
		}
		return original(op, path, do)
	}
	t.Cleanup(func() { durable.Do = original })

	c := clustertest.New(t, clustertest.Config{NewServer: apis.All})
	c.Network.SetRoundTrip(env.roundTrip)
	return &slowCluster{Cluster: c, environment: env, t: t}
}

// start starts a node without a cluster. Its host is an IP address, so that gossip needs no DNS.
func (c *slowCluster) start(mode node.Mode) *clustertest.Node {
	n := c.Add()
	host := fmt.Sprint("10.0.0.", len(c.Nodes))
	n.ClientAddr = host + ":2379"
	n.ClientNetwork = c.Network.Host(host)
	n.Config.Network = n.ClientNetwork
	if c.tlsVersion != 0 {
		n.ClientNetwork = c.withTLS(n.ClientNetwork, host)
		n.Config.Network = transport.Secret(n.ClientNetwork, transport.SecretConfig{Keys: [][]byte{[]byte("secret")}})
	}
	n.Config.Mode = mode
	n.Config.ListenPeer = []string{host + ":2380"}
	n.Config.PeerURLs = []string{"http://" + host + ":2380"}
	n.Config.ClientURLs = []string{n.Endpoint()}
	n.Config.StartGossip = func(cfg node.GossipConfig) (node.Gossip, error) {
		return gossip.Start(cfg, gossip.Options{}) // without UDP sockets, only its streams work
	}
	n.Start()
	return n
}

// withTLS returns a network that dials with TLS, and also accepts the test's plaintext clients.
func (c *slowCluster) withTLS(network transport.Network, host string) transport.Network {
	issued, err := certs.SelfSigned([]string{host}, certs.CertificateLife)
	require.NoError(c.t, err)
	path := filepath.Join(c.t.TempDir(), host)
	require.NoError(c.t, issued.Save(path+".crt", path+".key"))
	certificate, err := tls.LoadX509KeyPair(path+".crt", path+".key")
	require.NoError(c.t, err)
	config := func() *tls.Config {
		return &tls.Config{
			Certificates:       []tls.Certificate{certificate},
			CurvePreferences:   []tls.CurveID{tls.CurveP256},
			MaxVersion:         c.tlsVersion,
			InsecureSkipVerify: true,
		}
	}
	return transport.TLS(network, transport.TLSConfig{Server: config, Client: config, Optional: true})
}

// bootstrap validates an action, and then runs it without retries.
func (c *slowCluster) bootstrap(n *clustertest.Node, action string, through ...string) {
	request := &bootstrap.Request{MaxRetries: new(uint)}
	request.Cluster.Name = "slow"
	request.Cluster.Nodes = through
	request.Credentials.Username = "root"
	request.Credentials.Password = "secret"
	parse := func() (*bootstrap.Request, []bootstrap.Warning, *bootstrap.Problem) { return request, nil, nil }
	status, err := n.Bootstrap().Validate(action, parse)
	require.NoError(c.t, err)
	assert.Empty(c.t, status.Code, status.Details)

	require.NoError(c.t, n.Bootstrap().Start(action, parse))
	require.Eventually(c.t, func() bool { return n.Bootstrap().Status().EndTime != "" }, 3*time.Minute, time.Second)
	status = n.Bootstrap().Status()
	require.Equal(c.t, bootstrap.Completed, status.State, status.Details)
}

func (c *slowCluster) awaitReady(n *clustertest.Node) {
	require.EventuallyWithT(c.t, func(t *assert.CollectT) { assert.NoError(t, n.CheckReady()) }, 2*time.Minute, time.Second)
}

func (c *slowCluster) putV2(n *clustertest.Node) {
	request, err := http.NewRequest(http.MethodPut, n.Endpoint()+"/v2/keys/k?value=v", nil)
	require.NoError(c.t, err)
	request.Header.Set("Authorization", rootAuthorization)
	response, err := c.HTTPClient().Do(request)
	require.NoError(c.t, err)
	defer response.Body.Close()
	assert.Equal(c.t, http.StatusCreated, response.StatusCode)
}

func (c *slowCluster) putV3(n *clustertest.Node) {
	conn, err := grpc.NewClient("passthrough:///"+n.ClientAddr,
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(c.Dial))
	require.NoError(c.t, err)
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(c.t.Context(), "token", rootAuthorization)
	_, err = etcdserverpb.NewKVClient(conn).Put(ctx, &etcdserverpb.PutRequest{Key: []byte("k")})
	assert.NoError(c.t, err)
}
