package cluster

import (
	"context"
	"errors"
	"io"
	"os"
	"testing"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/require"
)

// After a restart, each flag that differs from the first start is logged with both values.
// Flags that are equal or missing are not.
func TestRestartLogsIgnoredFlags(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		dir := t.TempDir()
		for _, row := range []struct {
			name   string
			change func(*Config)
			logs   []string
		}{
			{name: "first start", change: func(*Config) {}},
			{name: "the same", change: func(*Config) {}},
			{
				name: "given as a list",
				change: func(c *Config) {
					c.Initial = []InitialMember{{Name: "default", PeerURLs: []string{"http://n1:2380"}}}
				},
			},
			{name: "no token", change: func(c *Config) { c.Token = DefaultToken }},
			{name: "another token", change: func(c *Config) { c.Token = "u" }, logs: []string{
				"settings: --initial-cluster-token u is ignored: this member's ID is " +
					formatID(formation.StaticMemberID("http://n1:2380", "t")) +
					", not " + formatID(formation.StaticMemberID("http://n1:2380", "u")) +
					"; the flag applies only when a member starts for the first time\n",
			}},
			{name: "a list", change: func(c *Config) {
				c.Initial = []InitialMember{
					{Name: "n2", PeerURLs: []string{"http://n2:2380"}},
					{Name: "default", PeerURLs: []string{"http://n1:2380"}},
				}
			}, logs: []string{
				"settings: --initial-cluster with http://n1:2380,http://n2:2380 is ignored: the current members are http://n1:2380; ",
			}},
			{name: "a loopback URL", change: func(c *Config) { c.PeerURLs = []string{"http://127.0.0.1:2380"} }, logs: []string{
				"peer URL: keeping this member's registered URL http://n1:2380, because other hosts cannot reach http://127.0.0.1:2380; ",
			}},
			{name: "another name", change: func(c *Config) { c.Name = "b" }, logs: []string{
				`name: renaming this member from "default" to "b", as set by --name`,
			}},
		} {
			t.Log(row.name)
			cfg, logged := withLog(c.singleConfig("n1", dir))
			row.change(&cfg)
			m := start(t, cfg)
			eventually(t, "published", m.initializer().isSetUp)
			m.closeOnce(t)
			for _, line := range row.logs {
				require.True(t, logged.contains(line), line)
			}
			if row.logs == nil {
				require.False(t, logged.contains("is ignored"))
				require.False(t, logged.contains("name: "))
			}
		}
	})
}

// A member does not start with another member's directory. All members start with their own directories.
func TestStartRejectsOtherMembersDataDir(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		members := []*running{nil, c.startStatic(1), c.startStatic(2), c.startStatic(3)}
		waitPublished(t, members[1], "n1", "n2", "n3")
		for _, m := range members[1:] {
			m.closeOnce(t)
		}
		for _, listed := range []bool{true, false} {
			cfg := c.staticConfig(2)
			cfg.DataDir = c.data(1)
			if !listed {
				cfg.Initial = nil
			}
			err := startError(t, cfg)
			require.ErrorIs(t, err, ErrOtherMember)
			require.ErrorContains(t, err, "start: "+c.data(1)+
				": the directory belongs to another member: that member's peer URL is http://n1:2380, not http://n2:2380; ")
		}
		members = []*running{nil, c.startStatic(1), c.startStatic(2)}
		waitPublished(t, members[1], "n1", "n2", "n3")

		// With its own URL but another member's name, it serves and logs the conflict.
		cfg := c.staticConfig(3)
		logged := &logBuffer{}
		cfg.Name = "n2"
		cfg.Initial = nil
		cfg.Log = logs.New(logs.Options{Output: io.MultiWriter(os.Stderr, logged)})
		start(t, cfg)
		eventually(t, "logged", func() bool {
			return logged.contains("name: member " + formatID(members[2].ID()) +
				` is also named "n2"; set a unique --name on each member`)
		})
	})
}

// awaitFirstPlan returns the plan for a start with an empty data directory.
func awaitFirstPlan(ctx context.Context, cfg Config) (plan, error) {
	mgr := newManager(cfg)
	next, err := mgr.awaitPlan(ctx, &cfg, disk{})
	return next, errors.Join(err, mgr.Close())
}

// A member without a log decides from the responses of its two peers whether it may start. Their order is irrelevant.
func TestFirstStartDependsOnPeerResponses(t *testing.T) {
	var ids []uint64
	for _, host := range []string{"n1", "n2", "n3"} {
		ids = append(ids, formation.StaticMemberID("http://"+host+":2380", "t"))
	}
	listed := kernel.Member{ID: ids[2], PeerURLs: []string{"http://n3:2380"}}
	published := kernel.Member{ID: listed.ID, PeerURLs: listed.PeerURLs, ClientURLs: []string{"http://n3:2379"}}
	info := func(freshness replica.Freshness, table ...kernel.Member) *replica.ClusterInfo {
		return &replica.ClusterInfo{ClusterID: formation.ClusterID(ids), Freshness: freshness, Members: table}
	}
	for i, row := range []struct {
		a, b              *replica.ClusterInfo // nil if the peer is down
		initial, existing error                // by --initial-cluster-state
	}{
		{a: info(replica.Empty), existing: ErrUnverified},
		{a: info(replica.Behind, listed), b: info(replica.Empty), initial: ErrUnverified, existing: ErrUnverified},
		{a: info(replica.Behind, published), initial: ErrBootstrapped, existing: ErrUnverified},
		{a: info(replica.UpToDate), initial: ErrNotMember, existing: ErrNotMember},
		{a: info(replica.UpToDate, listed), b: info(replica.Behind)},
		{a: info(replica.UpToDate, published), b: info(replica.Behind, listed), initial: ErrBootstrapped, existing: ErrBootstrapped},
	} {
		for _, peers := range []map[string]*replica.ClusterInfo{{"n1": row.a, "n2": row.b}, {"n1": row.b, "n2": row.a}} {
			runTest(t, func(t *testing.T, c *fixture) {
				for host, response := range peers {
					if response != nil {
						fakePeer(c, host, clusterInfoMethod, *response)
					}
				}
				cfg := c.staticConfig(3)
				_, err := awaitFirstPlan(t.Context(), cfg)
				require.ErrorIs(t, err, row.initial, "row %d", i)
				cfg.Existing = true
				_, err = awaitFirstPlan(t.Context(), cfg)
				require.ErrorIs(t, err, row.existing, "row %d", i)
			})
		}
	}
}

// A signal during the queries must not be mistaken for peers that are down.
func TestCanceledQueriesDecideNothing(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		cfg := c.staticConfig(3)
		_, err := awaitFirstPlan(ctx, cfg)
		require.ErrorIs(t, err, context.Canceled)

		r := &Recovery{id: datadir.Identity{Member: 1, Cluster: 7}, member: &replica.StoppedMember{}}
		r.member.Voters = []members.Peer{{ID: 2, Addr: "n2:2380"}}
		require.ErrorIs(t, r.checkNeeded(ctx, c.memory.Host("shell")), context.Canceled)

		a := c.first("a")
		c.start("b", nil).mustJoin("a")
		require.ErrorIs(t, a.ForceLeave(ctx, guestCaller, "b:2380", false), context.Canceled)
		put(t, a.Member(), "/x", "1")
		require.Len(t, a.Member().replica.Voters(), 2)
	})
}
