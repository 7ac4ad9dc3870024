package ctl

import (
	"slices"

	"holdfast/cmd/holdfast/internal/agent"
	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/client"
	"holdfast/transport/certs"

	"github.com/urfave/cli/v3"
)

// useTLS reads the certificates that the global flags name.
func useTLS(cmd *cli.Command, c *client.Client) error {
	config, err := program.ClientTLS(cmd)
	if err != nil {
		return program.Usage(cmd, "%v", err)
	}
	for _, f := range cmdline.ClientTLSFlags() {
		if name := f.Names()[0]; cmdline.HasFlag(cmd, name) && !slices.ContainsFunc(c.Endpoints(), agent.IsHTTPS) {
			cmdline.Warn(cmd, "--%s is ignored because no endpoint uses https://", name)
		}
	}
	c.UseTLS(config)
	return nil
}

// warnOfExpiry reports the client's own certificate and CA if they expire soon. No node can announce that.
func warnOfExpiry(cmd *cli.Command) {
	for _, warning := range agent.ExpiryWarnings(certs.Options{CertFile: cmd.String("cert-file"), KeyFile: cmd.String("key-file"), CAFile: cmd.String("ca-file")}) {
		cmdline.Warn(cmd, "warning: %s", warning)
	}
}
