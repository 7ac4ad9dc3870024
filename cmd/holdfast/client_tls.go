package main

import (
	"slices"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/holdfast/internal/client"
	"holdfast/cmd/internal/program"
)

// clientTLSFlags have the names of etcdctl.
func clientTLSFlags() []cli.Flag {
	file := func(name, usage string) cli.Flag {
		return &cli.StringFlag{Name: name, Usage: usage, Sources: cli.EnvVars(environmentName(name)), TakesFile: true}
	}
	return []cli.Flag{
		file("cert-file", "PEM `FILE` with the client's certificate, for servers that ask for one"),
		file("key-file", "PEM `FILE` with its key"),
		file("ca-file", "PEM `FILE` with the authorities of the servers' certificates; default: those of this machine"),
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
			warn(cmd, "--%s is not used, because no endpoint begins with https://", name)
		}
	}
	c.UseTLS(config)
	return nil
}
