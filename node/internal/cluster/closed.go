package cluster

import (
	"errors"
	"fmt"
	"io"

	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"

	"github.com/hashicorp/go-hclog"
)

// This file keeps a cluster that is configured with an initial root password or a users file from forming without authentication. Only
// the first leader enables it, which leaves two ways to an open cluster:
//
//   - The first leader lacks the setting. Package formation creates no cluster of servers that disagree, and first_leader.go stops
//     that leader in any other cluster.
//   - The new servers join a member that once ran alone, and so create no cluster. That member does not start with their
//     settings (decideWithLog), and does not admit them if it has other settings (checkJoinsOpenMember).
//
// A cluster that already serves without authentication is never closed, because that would lock out its clients. Package node
// reports it as degraded.

// ErrOpenMember means that a member has run alone without authentication, and is now expected to be part of a new cluster that
// has authentication.
var ErrOpenMember = errors.New("a single-member cluster without authentication")

// adviceEnableAuth returns the steps that enable authentication in this node's running cluster.
func (c *Config) adviceEnableAuth() string {
	if c.Users != nil {
		return "run 'holdfast auth enable'"
	}
	return "run 'holdfast user add root' and 'holdfast auth enable'"
}

// ExpectsAuth reports whether the node has a setting that enables authentication in a new cluster.
func (c *Config) ExpectsAuth() bool { return c.InitialRootHash != "" || c.Users != nil }

// AuthFlag returns the flag that makes ExpectsAuth true.
func (c *Config) AuthFlag() string {
	if c.Users != nil {
		return "--users-file"
	}
	return "--initial-root-password-file"
}

// OpenWarning returns the warning of a member whose cluster does not require authentication, despite [Config.ExpectsAuth].
func (c *Config) OpenWarning() string {
	const problem = "authentication is disabled, so every client has full access; "
	if c.Users != nil {
		return problem + "--users-file enables it only in a new or restored cluster; " +
			"give the clients their credentials, and " + c.adviceEnableAuth() + " (see docs/guides/security.md)"
	}
	return problem + "--initial-root-password-file applies only to a new cluster; " +
		c.adviceEnableAuth() + " (see docs/guides/security.md), or remove the setting"
}

// expectsClosedCluster reports whether a server's settings describe a new cluster of several servers with authentication.
func expectsClosedCluster(hasRootPassword bool, expect int) bool {
	return hasRootPassword && expect > 1
}

// servesAloneAndOpen returns disk.servesAloneAndOpen. It may repair the log, so the data directory must be locked.
func servesAloneAndOpen(cfg *Config, d disk) (bool, error) {
	if !d.HasLog || !d.Identity.Standalone || !expectsClosedCluster(cfg.ExpectsAuth(), cfg.BootstrapExpect) {
		return false, nil
	}
	stopped, err := replica.OpenStopped(datadir.RaftPath(cfg.DataDir), cfg.repairLog())
	if err != nil {
		return false, withDamageAdvice(err, cfg.DataDir, d.Identity, adviceReplace)
	}
	state := stopped.State
	// Without a version, the member has yet to set up its cluster, and will then apply the password.
	isOpen := state.Standalone() && state.ClusterVersion() != "" && !state.Access().Enabled
	return isOpen, withDiskAdvice(stopped.Close())
}

// repairLog returns the destination for the messages about repairs of a stopped member's log.
func (c *Config) repairLog() io.Writer {
	return c.Log.Raw().StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true})
}

// errOpenMember returns the error for the start of a member that has disk.servesAloneAndOpen.
func (c *Config) errOpenMember(self datadir.Identity) error {
	return fmt.Errorf("start: %s holds %w from an earlier start; the other servers would join it, and %s would not enable authentication; "+
		"to create a new cluster without that data, run %s and start again; "+
		"to keep the data, start this server once without --bootstrap-expect, and %s",
		c.DataDir, ErrOpenMember, c.AuthFlag(), c.moveAsideCommand(self), c.adviceEnableAuth())
}

// checkJoinsOpenMember returns an error if this member would turn the closed cluster that a server expects into an open one.
func (m *Member) checkJoinsOpenMember(server *status) error {
	hasPassword := server.RootPassword != nil && *server.RootPassword
	if !expectsClosedCluster(hasPassword, server.Expect) || !m.identity.Get().Standalone || m.replica.Access().Enabled {
		return nil
	}
	return fmt.Errorf("%s is %w, so the --initial-root-password-file or --users-file of %s would not enable it; to keep the data of %[1]s, %[4]s there; "+
		"to create a new cluster, restart %[1]s with an empty data directory and the settings of the other servers",
		m.cfg.Name, ErrOpenMember, server.label(), m.cfg.adviceEnableAuth())
}
