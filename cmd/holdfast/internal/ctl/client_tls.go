package ctl

import (
	"slices"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/transport/certs"

	"github.com/urfave/cli/v3"
)

// useTLS configures c with the certificates specified by the global flags.
func useTLS(cmd *cli.Command, c *client.Client) error {
	config, err := program.ClientTLS(cmd)
	if err != nil {
		return program.Usage(cmd, "%v", err)
	}
	usesHTTPS := slices.ContainsFunc(c.Endpoints(), daemoncmd.IsHTTPS)
	for _, f := range cmdline.ClientTLSFlags() {
		name := f.Names()[0]
		if cmdline.HasFlag(cmd, name) && !usesHTTPS {
			cmdline.Warn(cmd, "--%s is ignored because no endpoint uses https://", name)
		}
	}
	c.UseTLS(config)
	return nil
}

// warnIfExpiring warns if the client's own certificate or CA expires soon, which nodes cannot report.
func warnIfExpiring(cmd *cli.Command) {
	files := certs.Options{
		CertFile: cmd.String("cert-file"),
		KeyFile:  cmd.String("key-file"),
		CAFile:   cmd.String("ca-file"),
	}
	for _, warning := range daemoncmd.ExpiryWarnings(files) {
		cmdline.Warn(cmd, "warning: %s", warning)
	}
}
