package ctl

import (
	"slices"
	"strings"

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

// withImpliedTLS adds https:// to the endpoints without a scheme if the command line has a TLS flag, as etcdctl does. The
// variables of those flags do not count, because they may be intended for another cluster.
func withImpliedTLS(cmd *cli.Command, endpoints []string) []string {
	hasFlag := slices.ContainsFunc(cmdline.ClientTLSFlags(), func(f cli.Flag) bool { return cmdline.HasFlag(cmd, f.Names()[0]) })
	if !hasFlag {
		return endpoints
	}
	endpoints = slices.Clone(endpoints)
	for i, endpoint := range endpoints {
		if !strings.Contains(endpoint, "://") {
			endpoints[i] = "https://" + endpoint
		}
	}
	return endpoints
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
