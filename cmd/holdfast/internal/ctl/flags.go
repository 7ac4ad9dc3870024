package ctl

import (
	"context"
	"os"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"

	"github.com/urfave/cli/v3"
)

// newClient returns a client configured by the global flags.
func newClient(cmd *cli.Command) (*client.Client, error) {
	endpoints := cmd.StringSlice("endpoints")
	// A variable that is set but empty does not select the default. client.New reports it as an error.
	_, hasVariable := os.LookupEnv(cmdline.EnvName("endpoints"))
	if len(endpoints) == 0 && !hasVariable {
		if err := cmdline.CheckDefaultEndpoint(cmd); err != nil {
			return nil, err
		}
		endpoints = []string{cmdline.DefaultAddress}
	}
	endpoints = withImpliedTLS(cmd, endpoints)
	if err := checkImpliedPlaintext(cmd, endpoints); err != nil {
		return nil, err
	}
	return newClientFor(cmd, endpoints)
}

// newClientFor is like newClient, but ignores --endpoints.
func newClientFor(cmd *cli.Command, endpoints []string) (*client.Client, error) {
	if _, err := cmdline.CheckEnvironment(cmd, cmd.Root().Flags); err != nil {
		return nil, err
	}
	c, err := client.New(endpoints, cmd.Duration("timeout"))
	if err != nil {
		return nil, program.Usage(cmd, "--endpoints: %v", err)
	}
	c.SlowTimeout = timeoutOr(cmd, c.SlowTimeout)
	if err := useTLS(cmd, c); err != nil {
		return nil, err
	}
	return c, authenticate(cmd, c)
}

// requireOneEndpoint returns an error if multiple endpoints are specified. It is used by commands that modify a
// specific node.
func requireOneEndpoint(cmd *cli.Command) error {
	if n := len(cmd.StringSlice("endpoints")); n > 1 {
		return program.Usage(cmd,
			"this command requires a single endpoint, but %d were given; set --endpoints to the client URL of the node that it applies to", n)
	}
	return nil
}

// withExplicitTimeout applies an explicit --timeout to a long-running command. It ignores the default and
// HOLDFAST_TIMEOUT, which are meant for single requests.
func withExplicitTimeout(ctx context.Context, cmd *cli.Command) (context.Context, context.CancelFunc) {
	if cmdline.HasFlag(cmd, "timeout") {
		return context.WithTimeout(ctx, cmd.Duration("timeout"))
	}
	return ctx, func() {}
}

// ttlFlag returns the --ttl flag of the write commands.
func ttlFlag() cli.Flag {
	return &cmdline.NumberFlag{
		Name:   "ttl",
		Usage:  "time to live, in `SECONDS` or as a duration; 0 means no expiry",
		Config: cmdline.CountOf(time.Second),
		Local:  true,
	}
}

func recursiveFlag(usage string) cli.Flag {
	return &cli.BoolFlag{Name: "recursive", Aliases: []string{"r"}, Usage: usage, Local: true}
}

// impliedFlag returns a flag of etcdctl that requests what a command does by default. The help omits it.
func impliedFlag(name string) cli.Flag {
	return &cli.BoolFlag{Name: name, Hidden: true, Local: true}
}

func sortFlag() cli.Flag {
	return &cli.BoolFlag{Name: "sort", Usage: "sort by key", Local: true}
}

func quorumFlag() cli.Flag {
	return &cli.BoolFlag{
		Name: "quorum", Aliases: []string{"q"}, Local: true,
		Usage: "perform a linearizable read, which is never stale",
	}
}

// withClient returns an action that calls do with a client configured by the global flags.
func withClient(do func(context.Context, *cli.Command, *client.Client) error) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		c, err := newClient(cmd)
		if err != nil {
			return err
		}
		defer c.Close()
		return do(ctx, cmd, c)
	}
}

// timeoutOr returns the value of --timeout if it is set, and fallback otherwise.
func timeoutOr(cmd *cli.Command, fallback time.Duration) time.Duration {
	if cmd.IsSet("timeout") {
		return cmd.Duration("timeout")
	}
	return fallback
}
