package daemoncmd

import (
	"errors"
	"fmt"
	"syscall"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/node"
	"holdfast/transport"

	"github.com/hashicorp/go-hclog"
	"github.com/urfave/cli/v3"
)

// checkConfig is the flag that makes the daemon validate its configuration and exit.
const checkConfig = "check-config"

// checkStart reports startup errors that can be detected without starting the node. If the node is already running,
// ports that are in use are not an error.
func checkStart(cmd *cli.Command, o Options) error {
	running := o.Mode == node.ModeClient // a client agent has no data directory to check, so assume that it is running
	if !running {
		var err error
		if running, err = node.CheckDataDir(o.DataDir); err != nil {
			return fmt.Errorf("agent: %w", err)
		}
	}
	var warnings []string
	if o.Mode != node.ModeClient {
		var err error
		if warnings, err = node.CheckStart(nodeConfig(&o, environment{}).Config); err != nil {
			return fmt.Errorf("agent: %w", err)
		}
	}

	files := &certificates{warning: o.ExpiryWarning}
	o.AutoTLS = false // do not generate a certificate during a check
	_, clientErr := files.clientTLS(&o, transport.TCP(), nil)
	_, peerErr := files.peerNetwork(&o, transport.TCP(), nil)
	err := errors.Join(
		clientErr, peerErr, files.check(),
		checkPorts(o.fullClientURLs(), "--listen-client-urls", running),
		checkPorts(o.HTTPOnlyURLs, "--listen-client-http-urls", running),
		checkPorts(o.ListenPeerURLs, "--listen-peer-urls", running))
	if o.UsersFile != "" {
		users := node.CheckUsersFile(o.UsersFile)
		warnings = append(warnings, users.Notices...)
		for _, problem := range users.Problems {
			err = errors.Join(err, errors.New(problem))
		}
	}
	if !o.OptionalOpsPort {
		err = errors.Join(err, checkPorts(o.ListenOpsURLs, "--listen-ops-urls", running))
	}
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	for _, warning := range append(warnings, files.warnings()...) {
		cmdline.Warn(cmd, "warning: %s", warning)
	}
	cmdline.Of(cmd).Print(cmd.Root().Writer, hclog.Info, "the configuration is valid")
	return nil
}

// checkPorts verifies that the node can listen on each URL. If running is set, ports that are in use are not an error.
func checkPorts(urls []string, flag string, running bool) (errs error) {
	network := clientNetwork{Network: transport.TCP()}
	for _, u := range urls {
		listeners, err := listenAll(network, network, []string{u}, flag)
		err = errors.Join(err, closeAll(listeners))
		usedByNode := running && errors.Is(err, syscall.EADDRINUSE)
		if err != nil && !usedByNode {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}
