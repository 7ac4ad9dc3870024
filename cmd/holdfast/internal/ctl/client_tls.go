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

// tlsFiles returns the files specified by the global flags.
func tlsFiles(cmd *cli.Command) certs.Options {
	return certs.Options{
		CertFile: cmd.String("cert-file"),
		KeyFile:  cmd.String("key-file"),
		CAFile:   cmd.String("ca-file"),
	}
}

// useTLS configures c with the certificates specified by the global flags.
func useTLS(cmd *cli.Command, c *client.Client) error {
	files := tlsFiles(cmd)
	if (files.CertFile == "") != (files.KeyFile == "") {
		return program.Usage(cmd, "--cert-file and --key-file must be specified together")
	}
	store, err := certs.Open(files)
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
	c.UseTLS(store.Client())
	return nil
}

// warnIfExpiring warns if the client's own certificate or CA expires soon, which nodes cannot report.
func warnIfExpiring(cmd *cli.Command) {
	for _, warning := range daemoncmd.ExpiryWarnings(tlsFiles(cmd)) {
		cmdline.Warn(cmd, "warning: %s", warning)
	}
}
