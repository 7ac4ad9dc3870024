package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strconv"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
	"holdfast/jepsen/curves"
	"holdfast/jepsen/load"
)

// bareCommand is the server with which GET is compared: it gives a store's answer to every request, and does nothing else.
// It is a process of its own, so that its CPU time can be measured.
func bareCommand() *cli.Command {
	return &cli.Command{
		Name: "bare", Hidden: true, ArgsUsage: "URL",
		Usage: "run a minimal HTTP server that returns a copy of the GET response from URL for every request",
		Flags: []cli.Flag{program.Text("listen", "127.0.0.1:0", "`HOST:PORT` to listen on")},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			args, err := program.Arguments(cmd, 1, 1, "the URL of a store")
			if err != nil {
				return err
			}
			return load.Bare(ctx, args[0], cmd.String("listen"), cmd.Root().Writer)
		},
	}
}

// parkCommand keeps idle watches open for curves, in a process of its own because each needs a descriptor.
func parkCommand() *cli.Command {
	return &cli.Command{
		Name: "park", Hidden: true, ArgsUsage: "URL FIRST COUNT",
		Usage: "hold idle watches open for the curves command until standard input is closed",
		Action: func(ctx context.Context, cmd *cli.Command) error {
			args, err := program.Arguments(cmd, 3, 3, "URL", "FIRST", "COUNT")
			if err != nil {
				return err
			}
			first, firstErr := strconv.Atoi(args[1])
			watches, watchesErr := strconv.Atoi(args[2])
			if err := cmp.Or(firstErr, watchesErr); err != nil || first < 0 || watches < 1 {
				return program.Usage(cmd, "%v", cmp.Or(err, errors.New("FIRST and COUNT must not be negative")))
			}
			return curves.Park(ctx, args[0], first, watches, os.Stdin, cmd.Root().Writer)
		},
	}
}
