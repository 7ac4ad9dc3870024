package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
)

func main() {
	attackIfChild()
	program.Main(run)
}

// run executes a command line and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return program.Run(ctx, &cli.Command{
		Name:   "holdfast-jepsen",
		Usage:  "test real Holdfast processes against disk faults, network faults, and hostile clients",
		Writer: stdout, ErrWriter: stderr,
		Commands: append(linuxCommands(), allCommand()),
	}, args)
}

func allCommand() *cli.Command {
	return &cli.Command{
		Name:        "all",
		Usage:       "run all other commands with their default settings",
		Description: "Continues after a failure and lists the failed commands at the end. Requires root.",
		Action: func(ctx context.Context, cmd *cli.Command) (all error) {
			if _, err := program.Arguments(cmd, 0, 0); err != nil {
				return err
			}
			for _, c := range cmd.Root().Commands {
				if c.Name == cmd.Name || ctx.Err() != nil {
					continue
				}
				fmt.Fprintf(cmd.Root().Writer, "\n== %s\n", c.Name)
				all = errors.Join(all, c.Run(ctx, []string{c.Name}))
			}
			return errors.Join(all, ctx.Err())
		},
	}
}
