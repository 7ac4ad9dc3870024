package main

import (
	"slices"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/holdfast/internal/client"
	"holdfast/cmd/internal/program"
	"holdfast/transport/certs"
)

// clientTLSFlags have the names of etcdctl.
func clientTLSFlags() []cli.Flag {
	file := func(name, usage string) cli.Flag {
		return &cli.StringFlag{Name: name, Usage: usage, Sources: cli.EnvVars(environmentName(name)), TakesFile: true}
	}
	return []cli.Flag{
		file("cert-file", "PEM client certificate `FILE`"),
		file("key-file", "PEM private key `FILE` for --cert-file"),
		file("ca-file", "PEM `FILE` of trusted CAs (default: the system's CAs)"),
	}
}

// useTLS reads the certificates that the global flags name.
func useTLS(cmd *cli.Command, c *client.Client) error {
	config, err := program.ClientTLS(cmd)
	if err != nil {
		return program.Usage(cmd, "%v", err)
	}
	for _, f := range clientTLSFlags() {
		if name := f.Names()[0]; onCommandLine(cmd, name) && !slices.ContainsFunc(c.Endpoints(), isHTTPS) {
			warn(cmd, "--%s is ignored because no endpoint uses https://", name)
		}
	}
	c.UseTLS(config)
	return nil
}

// warnOfExpiry reports the client's own certificate and CA if they expire soon. No node can announce that.
func warnOfExpiry(cmd *cli.Command) {
	files := certificates{warning: defaultExpiryWarning}
	// useTLS has reported any error.
	_, _ = files.open(certs.Options{CertFile: cmd.String("cert-file"), KeyFile: cmd.String("key-file"), CAFile: cmd.String("ca-file")}, "", nil)
	for _, warning := range files.warnings() {
		warn(cmd, "warning: %s", warning)
	}
}
