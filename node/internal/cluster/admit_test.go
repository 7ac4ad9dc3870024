package cluster

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/health"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/replica"
	"holdfast/transport"
	"holdfast/transport/certs"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var rootCredential = Credential{Authorization: "Bearer root"}

var (
	guestCaller = replica.Unprivileged()
	rootCaller  = replica.Client(func(*access.Access) bool { return true })
)

// credentialRecorder records the credentials that a member has received.
type credentialRecorder struct {
	mu   sync.Mutex
	list []string
}

func (p *credentialRecorder) all() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.list)
}

// AuthorizeJoin implements JoinHandler.
func (p *credentialRecorder) AuthorizeJoin(
	_ *access.Access, authorization []byte, _ net.Addr,
) (func(*access.Access) bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.list = append(p.list, string(authorization))
	return func(*access.Access) bool { return string(authorization) == rootCredential.Authorization }, nil
}

// DescribeCluster implements JoinHandler.
func (p *credentialRecorder) DescribeCluster(*replica.Replica) ([]byte, error) {
	return []byte("{}"), nil
}

// enableAuth turns authentication on. Only rootCredential is valid.
func (r *runningServer) enableAuth() *credentialRecorder {
	t := r.t
	p := new(credentialRecorder)
	r.HandleJoins(p)
	m := r.Member().replica
	eventually(t, "the current feature level", func() bool {
		return m.Ready() && m.FeatureLevel() == kernel.BuildFeatureLevel
	})
	access := m.Access().WithUser(access.User{Name: access.RootName, Password: "hash", Roles: []string{access.RootName}})
	access.Enabled = true
	change := kernel.NewReplaceAccess(access)
	eventually(t, "authentication", func() bool {
		_, _ = m.Propose(t.Context(), guestCaller, change) // an election can interrupt it; the change applies at most once
		return m.Access().Enabled
	})
	return p
}

func joining(addr string, credential Credential) func(*Config) {
	return func(cfg *Config) {
		cfg.Join = []string{addr}
		cfg.JoinCredential = credential
	}
}

func (r *runningServer) awaitsConsent() {
	r.t.Helper()
	eventually(r.t, "the advice", func() bool {
		return r.log.contains("requires root credentials; run 'holdfast --username root join " + r.cfg.peerAddr())
	})
	require.Nil(r.t, r.Member())
	require.True(r.t, r.ClusterRequiresAuth())
}

// With authentication enabled, each form of root approval admits exactly one server, and no server is admitted without
// it.
func TestAdmissionRequiresRootApproval(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		received := a.enableAuth()
		b := c.start("b", joining("a:2380", Credential{}))
		d := c.start("d", nil)
		e := c.start("e", nil)
		d.mustJoin("e")
		b.awaitsConsent()
		require.ErrorIs(t, a.Join(t.Context(), guestCaller, "d", rootCredential), ErrNoConsent, "a guest")
		require.ErrorIs(t, d.Join(t.Context(), guestCaller, "a", Credential{}), ErrNoConsent)
		require.ErrorIs(t, d.Join(t.Context(), guestCaller, "a", Credential{Authorization: "Bearer wrong"}), ErrNoConsent)
		require.ErrorIs(t,
			d.Join(t.Context(), guestCaller, "a", Credential{Authorization: "Bearer secret", NeedsTLS: true}),
			ErrClearText)
		require.ErrorIs(t, d.Join(t.Context(), guestCaller, "e", rootCredential), ErrNoConsent,
			"only gossip suggests the member")
		require.Equal(t, []string{"Bearer wrong"}, received.all())
		require.Len(t, tableOf(a), 1)

		require.NoError(t, a.Join(t.Context(), rootCaller, "d", Credential{}))
		d.waitForVoters(2)
		e.awaitsConsent()
		require.NoError(t, e.Join(t.Context(), guestCaller, "a", rootCredential))
		e.waitForVoters(3)
		require.NoError(t, a.Member().changeMembers(t.Context(), rootCaller, &kernel.AddMember{
			Member: kernel.Member{ID: 7, PeerURLs: []string{"https://b:2380"}},
		}))
		b.waitForVoters(4)
		require.Equal(t, uint64(7), b.Member().ID())
		c.start("f", joining("a:2380", rootCredential)).waitForVoters(5)

		// An empty server at the address of a member does not displace it.
		old := e.Member().ID()
		e.end()
		require.NoError(t, os.RemoveAll(filepath.Join(c.dir, "e")))
		c.start("e", joining("a:2380", Credential{})).awaitsConsent()
		require.True(t, a.Member().hasMember(old))
	})
}

// Forged gossip does not change the members, the target of force-leave, or the servers of a client agent.
func TestForgedGossipDoesNotChangeMembership(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		other := c.first("other")
		a.mustJoin("b")
		a.mustJoin("d")
		other.waitForVoters(1)
		web := c.start("web", func(cfg *Config) {
			cfg.Mode = Client
			cfg.Join = []string{"a:2380"}
		})
		down := d.Member().ID()
		forged := a.Self()
		d.end()
		forged.Name = "forged"
		forged.ClientURLs = []string{"http://attacker:2379"}
		for addr, change := range map[string]func(*Node){
			"phantom:2380": func(n *Node) {
				n.Member = 66
				n.Cluster = 0
			},
			"d:2380": func(n *Node) {
				n.Member = 67
				n.Cluster = 0
			},
			"a:2380":     func(n *Node) { n.Status = Left },
			"other:2380": func(n *Node) { n.Member = other.Member().ID() },
			"web2:2380": func(n *Node) {
				n.Name = "web2"
				n.Member = down
			},
		} {
			claim := forged
			claim.PeerAddr = addr
			change(&claim)
			c.memoryGossip.forge("b:2380", claim)
		}
		eventually(t, "the real servers", func() bool {
			web.tracker.refreshServers(t.Context(), nil)
			return slices.Equal(web.ServerURLs(), []string{"http://a:2379", "http://b:2379"})
		})
		require.ErrorIs(t, b.ForceLeave(t.Context(), guestCaller, "web2", false), ErrNoNode)
		require.ErrorIs(t, b.ForceLeave(t.Context(), guestCaller, "a", false), ErrAlive)
		require.Len(t, tableOf(a), 3)
		require.True(t, a.Member().hasMember(down))

		require.False(t, web.ClusterRequiresAuth())
		a.enableAuth()
		eventually(t, "authentication", web.ClusterRequiresAuth)
		a.end()
		b.end()
		web.tracker.refreshServers(t.Context(), nil)
		require.NotContains(t, web.ServerURLs(), "http://other:2379")
		require.True(t, web.ClusterRequiresAuth())
	})
}

// Gossip keeps reporting a member as alive if a server of another cluster responds to probes at its address.
func TestClientAgentDropsMemberWhoseAddressIsReused(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		b.mustJoin("a")
		c.start("d", nil).mustJoin("a")
		web := c.start("web", func(cfg *Config) { cfg.Mode = Client })
		web.mustJoin("a")
		a.waitForVoters(3)
		eventually(t, "three servers", func() bool { return len(web.ServerURLs()) == 3 })

		stale := b.Self()
		b.end()
		c.start("b", func(cfg *Config) {
			cfg.Name = "other"
			cfg.DataDir += "-other"
			cfg.Bootstrap = true
		}).waitForVoters(1)
		c.memoryGossip.forge("a:2380", stale)
		for range 3 { // one survey for each member
			web.tracker.refreshServers(t.Context(), nil)
		}
		for range 3 {
			web.tracker.refreshServers(t.Context(), nil)
			require.Equal(t, []string{"http://a:2379", "http://d:2379"}, web.ServerURLs())
		}
	})
}

// Forged candidates do not make a server create a cluster.
func TestBootstrapExpectIgnoresForgedCandidates(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.start("a", func(cfg *Config) { cfg.BootstrapExpect = 2 })
		c.memoryGossip.forge("a:2380", Node{
			Role:     RoleServer,
			Status:   Alive,
			PeerAddr: "x:2380",
			Member:   1<<64 - 1,
			Expect:   2,
		})
		for range 3 {
			require.ErrorIs(t, a.requestAdmission(t.Context(), "", Credential{}), errNoMember)
		}
		require.False(t, a.claimed.Load())
	})
}

// A cluster reported only by gossip blocks the bootstrap, and the reason is logged.
func TestBootstrapExpectWaitsIfGossipReportsExistingCluster(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		expect := func(cfg *Config) { cfg.BootstrapExpect = 2 }
		a := c.start("a", expect)
		b := c.start("b", expect)
		c.memoryGossip.forge("a:2380", Node{
			Name:     "x",
			Role:     RoleServer,
			Status:   Alive,
			PeerAddr: "x:2380",
			Member:   1,
			Cluster:  1,
		})
		a.mustJoin("b")
		eventually(t, "the warning", func() bool { return b.log.contains("gossip reports a cluster member at x:2380") })
		require.Nil(t, a.Member())
		require.Nil(t, b.Member())
	})
}

// Invented nodes with the name, address or ID of a dead member do not make force-leave ambiguous.
func TestForceLeaveIgnoresNodesImpersonatingMember(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		b := c.start("b", nil)
		d := c.start("d", nil)
		a.mustJoin("b")
		a.mustJoin("d")
		b.waitForVoters(3)
		names := []string{"b", "b:2380", formatID(b.Member().ID()), "d"}
		d.end()
		for i, name := range names {
			c.memoryGossip.forge("a:2380", Node{
				Name:     name,
				Role:     RoleClient,
				Status:   Alive,
				PeerAddr: string(rune('p'+i)) + ":2380",
			})
		}
		for _, name := range names[:3] {
			require.ErrorIs(t, a.ForceLeave(t.Context(), guestCaller, name, false), ErrAlive)
		}
		require.NoError(t, a.ForceLeave(t.Context(), guestCaller, "d", false))
		a.waitForVoters(2)
	})
}

// Nodes join a static cluster without gossip from their side, and its members report each other's status.
func TestNodesCanJoinStaticClusterWithoutGossip(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.start("a", func(cfg *Config) {
			cfg.Mode = Static
			cfg.StartGossip = nil
			cfg.Initial = nil
		})
		a.waitForVoters(1)
		require.ErrorContains(t, a.Join(t.Context(), guestCaller, "b", Credential{}), "does not use gossip")
		b := c.start("b", joining("a:2380", Credential{}))
		d := c.start("d", joining("a:2380", Credential{}))
		b.waitForVoters(3)
		web := c.start("web", func(cfg *Config) {
			cfg.Mode = Client
			cfg.Join = []string{"a:2380"}
		})
		require.Len(t, web.ServerURLs(), 3)
		d.end()
		var statuses []NodeStatus
		for _, n := range a.Nodes() {
			statuses = append(statuses, n.Status)
		}
		require.Equal(t, []NodeStatus{Alive, Alive, Failed}, statuses)
		require.ErrorIs(t, a.ForceLeave(t.Context(), guestCaller, "b", false), ErrAlive)
		require.NoError(t, a.ForceLeave(t.Context(), guestCaller, "d", false))
		a.waitForVoters(2)
	})
}

// An agent certificate permits gossip, status and health, and nothing else in either direction.
func TestAgentCertificateGrantsLimitedAccess(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		path := func(name string) string { return filepath.Join(c.dir, name) }
		ca, err := certs.NewAuthority("test", certs.AuthorityLife)
		require.NoError(t, err)
		require.NoError(t, ca.Save(path("ca.crt"), path("ca.key")))
		authority, err := certs.OpenAuthority(path("ca.crt"), path("ca.key"))
		require.NoError(t, err)
		with := func(kind certs.Kind, mode Mode) func(*Config) {
			return func(cfg *Config) {
				o := certs.Options{
					CertFile:      path(cfg.Name + ".crt"),
					KeyFile:       path(cfg.Name + ".key"),
					CAFile:        path("ca.crt"),
					VerifyClients: true,
					Members:       true,
				}
				issued, err := authority.Issue(kind, cfg.Name, []string{cfg.Name}, certs.CertificateLife)
				require.NoError(t, err)
				require.NoError(t, issued.Save(o.CertFile, o.KeyFile))
				store, err := certs.Open(o)
				require.NoError(t, err)
				secured := transport.TLS(cfg.Network, transport.TLSConfig{
					Server:   store.Server,
					Client:   store.Client,
					PeerPort: true,
				})
				cfg.Network = transport.Secret(secured, transport.SecretConfig{})
				cfg.Mode = mode
				cfg.Bootstrap = cfg.Name == "a"
			}
		}
		a := c.start("a", with(certs.Member, Server))
		web := c.start("web", with(certs.Agent, Client))
		rogue := c.start("rogue", with(certs.Agent, Server))
		a.waitForVoters(1)
		web.mustJoin("a")
		require.Equal(t, []string{"http://a:2379"}, web.ServerURLs())
		require.Equal(t, health.Healthy, web.Health().State)

		for _, proto := range []transport.Proto{transport.ProtoLink, transport.ProtoControl} {
			_, _, err := transport.DialProto(t.Context(), web.cfg.Network, "a:2380", proto, a.mux.Identity())
			assert.ErrorIs(t, err, transport.ErrAgentCertificate, "from the agent: %v", proto)
		}
		for _, proto := range []transport.Proto{transport.ProtoLink, transport.ProtoControl, transport.ProtoNode} {
			_, _, err := transport.DialProto(t.Context(), a.cfg.Network, "rogue:2380", proto, a.mux.Identity())
			assert.ErrorIs(t, err, transport.ErrAgentCertificate, "to the agent: %v", proto)
		}
		require.ErrorContains(t, rogue.requestAdmission(t.Context(), "a:2380", Credential{}), "agent certificate")
		_, err = rogue.DescribeCluster(t.Context(), "a:2380", Credential{})
		require.ErrorContains(t, err, "agent certificate")
		_, err = a.Member().admit(t.Context(), rootCaller, a.querier, "rogue:2380", rogue.memberID())
		require.ErrorIs(t, err, transport.ErrAgentCertificate)

		// A member certificate issued by a different CA grants no role.
		a.enableAuth()
		b := c.start("b", with(certs.User, Server))
		require.NoError(t, b.Join(t.Context(), guestCaller, "a", Credential{
			Authorization: rootCredential.Authorization,
			NeedsTLS:      true,
		}))
		b.waitForVoters(2)

		// A certificate may list the name in the join list instead of the address to which that name resolves.
		alias := c.start("10.0.0.9", func(cfg *Config) { cfg.Name = "alias"; with(certs.Member, Server)(cfg) })
		byName := c.start("byname", func(cfg *Config) {
			with(certs.Member, Server)(cfg)
			cfg.LookupHost = func(context.Context, string) ([]string, error) { return []string{"10.0.0.9"}, nil }
		})
		require.Error(t, byName.querier.query(t.Context(), []string{"other:2380"}).unknown)
		require.Equal(t, alias.memberID(),
			byName.querier.query(t.Context(), []string{"alias:2380"}).found["10.0.0.9:2380"].Member)
	})
}

// Another cluster cannot capture nodes that belong elsewhere by joining their gossip.
func TestOtherClusterCannotTakeOverNodes(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		left := c.start("left", nil)
		other := c.first("other")
		a.mustJoin("left")
		left.waitForVoters(2)
		a.enableAuth()
		eventually(t, "authentication", func() bool { return left.Member().replica.Access().Enabled })
		require.NoError(t, left.Leave(t.Context(), rootCaller))
		left.end()
		other.waitForVoters(1)

		left = c.start("left", nil)
		early := c.start("early", func(cfg *Config) { cfg.RetryJoin = []string{"down:2380"} })
		web := c.start("web", func(cfg *Config) {
			cfg.Mode = Client
			cfg.RetryJoin = []string{"down:2380"}
		})
		for _, victim := range []*runningServer{left, early, web} {
			require.NoError(t, other.gossip.Join(t.Context(), victim.cfg.peerAddr()))
		}
		require.ErrorIs(t, left.requestAdmission(t.Context(), "", Credential{}), errNoMember)
		require.ErrorIs(t, early.requestAdmission(t.Context(), "", Credential{}), errNoMember)
		require.False(t, web.tracker.refreshServers(t.Context(), nil))

		waiting := c.start("waiting", joining("a:2380", Credential{}))
		require.ErrorContains(t, waiting.Join(t.Context(), guestCaller, "other", Credential{}),
			"was configured to join another cluster")
		require.ErrorIs(t, waiting.requestAdmission(t.Context(), "other:2380", Credential{}), ErrNoConsent)

		require.NoError(t, left.Join(t.Context(), guestCaller, "other", Credential{}),
			"the operator of a server may still move it")
		left.waitForVoters(2)
	})
}

// slowAuthorizer takes longer than joinTimeout to check a credential.
type slowAuthorizer struct{ *credentialRecorder }

// AuthorizeJoin implements JoinHandler.
func (s slowAuthorizer) AuthorizeJoin(
	a *access.Access, authorization []byte, addr net.Addr,
) (func(*access.Access) bool, error) {
	time.Sleep(joinTimeout + time.Second)
	return s.credentialRecorder.AuthorizeJoin(a, authorization, addr)
}

func TestJoinWaitsForSlowPasswordCheck(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		a.HandleJoins(slowAuthorizer{credentialRecorder: a.enableAuth()})
		b := c.start("b", nil)
		require.ErrorIs(t, b.Join(t.Context(), guestCaller, "a", Credential{Authorization: "Bearer wrong"}), ErrNoConsent)
		require.NoError(t, b.Join(t.Context(), guestCaller, "a", rootCredential))
		b.waitForVoters(2)
	})
}

// An initial member may have voted without publishing its URLs, so an empty server with its ID could vote twice.
func TestEmptyServerDoesNotGetIDOfUnpublishedVoter(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startStatic(1)
		c.startStatic(2)
		waitPublished(t, first, "n1", "n2")
		empty := c.start("n3", nil)
		id, err := first.admit(t.Context(), guestCaller, empty.querier, "n3:2380", empty.memberID())
		require.NoError(t, err)
		require.Equal(t, empty.memberID(), id)
		require.True(t, first.expects(id, "n3:2380"))
		require.False(t, first.expects(id, "n2:2380"))

		// The replaced member also gets a new ID if it appears at another address.
		old := formation.StaticMemberID("http://n3:2380", "t")
		require.True(t, first.replica.MemberRemoved(old))
		fakePeer(c, "x", statusMethod, status{Node: Node{Role: RoleServer, Status: Alive, PeerAddr: "x:2380", Member: old}})
		id, err = first.admit(t.Context(), guestCaller, empty.querier, "x:2380", old)
		require.NoError(t, err)
		require.NotEqual(t, old, id)
	})
}

func TestOnlyRequestedIdleServerIsAdmitted(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		a.waitForVoters(1)
		for host, change := range map[string]func(*status){
			"idle":       func(*status) {},
			"other-id":   func(s *status) { s.Member++ },
			"other-addr": func(s *status) { s.PeerAddr = "x:2380" },
			"member":     func(s *status) { s.Cluster = 1 },
			"client":     func(s *status) { s.Role = RoleClient },
			"starting":   func(s *status) { s.Starting = true },
			"waiting":    func(s *status) { s.Waits = true },
		} {
			id := NewMemberID()
			server := status{Node: Node{Role: RoleServer, Status: Alive, PeerAddr: host + ":2380", Member: id}}
			change(&server)
			fakePeer(c, host, statusMethod, server)
			_, err := a.Member().admit(t.Context(), guestCaller, a.querier, host+":2380", id)
			assert.Equal(t, host == "idle", err == nil, "%s: %v", host, err)
		}
		require.Len(t, tableOf(a), 2)
	})
}

// The member must respond before the query times out, so that the joining server learns the cause.
func TestDescribeClusterWithoutQuorumReturnsNotReady(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		a.HandleJoins(new(credentialRecorder))
		b := c.start("b", nil)
		a.mustJoin("b")
		joiner := c.start("d", nil)
		_, err := joiner.DescribeCluster(t.Context(), "a:2380", Credential{})
		require.NoError(t, err)

		b.end()
		eventually(t, "no leader", func() bool { return a.status().NoLeader })
		_, err = joiner.DescribeCluster(t.Context(), "a:2380", Credential{})
		require.ErrorIs(t, err, errNotReady)
	})
}

// A password that was changed after the server was configured costs the cluster little, and does not delay "member add".
func TestRejectedJoinCredentialIsRarelyRepeated(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		a := c.first("a")
		presented := a.enableAuth()
		b := c.start("b", joining("a:2380", Credential{Authorization: "Bearer stale"}))
		time.Sleep(6*reconnectInterval + reconnectInterval/2)
		require.InDelta(t, 7, len(presented.all()), 1)
		require.Equal(t, 1, b.log.count("rejected the credentials"))

		before := len(presented.all())
		added := kernel.Member{ID: NewMemberID(), PeerURLs: []string{"http://b:2380"}}
		require.NoError(t, a.Member().changeMembers(t.Context(), rootCaller, &kernel.AddMember{Member: added}))
		b.waitForVoters(2)
		require.Equal(t, added.ID, b.Member().ID())
		require.Len(t, presented.all(), before)
	})
}
