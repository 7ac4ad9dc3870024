package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/holdfast/internal/client"
	"holdfast/cmd/internal/program"
)

const (
	defaultEndpoint = "http://127.0.0.1:2379"
	defaultTimeout  = 5 * time.Second
)

// Output formats, with the names that etcdctl uses.
const (
	formatSimple   = "simple"
	formatExtended = "extended"
	formatJSON     = "json"
)

// clientFlags are the global flags. Every command that sends requests accepts them, before or
// after its name.
func clientFlags() []cli.Flag {
	return append([]cli.Flag{
		&listFlag{
			Name: "endpoints", Aliases: []string{"endpoint", "peers", "C"}, Config: parseList,
			Usage:       "comma-separated client `URLS`, tried in order",
			DefaultText: defaultEndpoint,
			Sources:     cli.EnvVars("HOLDFAST_ENDPOINTS"),
		},
		&durationFlag{
			Name: "timeout", Config: durationIn(time.Second),
			Usage:   "maximum `DURATION` of a request",
			Value:   defaultTimeout,
			Sources: cli.EnvVars("HOLDFAST_TIMEOUT"),
			Validator: func(d time.Duration) error {
				if d <= 0 {
					return errors.New("must be a positive duration, such as 5s")
				}
				return nil
			},
		},
		&cli.StringFlag{
			Name: "output", Aliases: []string{"o"},
			Usage:   "output `FORMAT`: simple, extended or json",
			Value:   formatSimple,
			Sources: cli.EnvVars("HOLDFAST_OUTPUT"),
			Validator: func(format string) error {
				switch format {
				case formatSimple, formatExtended, formatJSON:
					return nil
				}
				return fmt.Errorf("unknown format %q: use simple, extended or json", format)
			},
		},
		&cli.BoolFlag{
			Name: "json", Usage: "shorthand for --output json",
			Action: func(_ context.Context, cmd *cli.Command, on bool) error {
				if format := cmd.String("output"); on && onCommandLine(cmd, "output") && format != formatJSON {
					return program.Usage(cmd, "--json conflicts with --output %s; use only one of them", format)
				}
				return nil
			},
		},
	}, slices.Concat(clientTLSFlags(), credentialFlags())...)
}

func outputFormat(cmd *cli.Command) string {
	if cmd.Bool("json") {
		return formatJSON
	}
	return cmd.String("output")
}

// newClient returns a client for the global flags.
func newClient(cmd *cli.Command) (*client.Client, error) {
	if _, err := checkEnvironment(cmd, cmd.Root().Flags); err != nil {
		return nil, err
	}
	endpoints := cmd.StringSlice("endpoints")
	if _, isSet := os.LookupEnv(environmentName("endpoints")); len(endpoints) == 0 && !isSet { // an empty variable is a mistake
		endpoints = []string{defaultEndpoint}
	}
	c, err := client.New(endpoints, cmd.Duration("timeout"))
	if err != nil {
		return nil, program.Usage(cmd, "--endpoints: %v", err)
	}
	if cmd.IsSet("timeout") {
		c.SlowTimeout = cmd.Duration("timeout")
	}
	if err := useTLS(cmd, c); err != nil {
		return nil, err
	}
	return c, authenticate(cmd, c)
}

// requireOneEndpoint rejects several endpoints for a command that changes one specific node.
func requireOneEndpoint(cmd *cli.Command) error {
	if n := len(cmd.StringSlice("endpoints")); n > 1 {
		return program.Usage(cmd, "this command requires a single endpoint, but %d were given; specify one with --endpoints", n)
	}
	return nil
}

// limitLong applies --timeout to a command that takes as long as the data requires. It ignores the default and
// HOLDFAST_TIMEOUT, which are meant for single requests.
func limitLong(ctx context.Context, cmd *cli.Command) (context.Context, context.CancelFunc) {
	if onCommandLine(cmd, "timeout") {
		return context.WithTimeout(ctx, cmd.Duration("timeout"))
	}
	return ctx, func() {}
}

// ttlFlag is the --ttl flag of the commands that write.
func ttlFlag() cli.Flag {
	return &numberFlag{Name: "ttl", Usage: "time to live, in `SECONDS` or as a duration; 0 means no expiry", Config: countOf(time.Second), Local: true}
}

func recursiveFlag(usage string) cli.Flag {
	return &cli.BoolFlag{Name: "recursive", Aliases: []string{"r"}, Usage: usage, Local: true}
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
