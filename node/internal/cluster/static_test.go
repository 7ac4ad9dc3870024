package cluster

import (
	"io"
	"os"
	"testing"

	"holdfast/internal/logs"
	"holdfast/node/internal/formation"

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
