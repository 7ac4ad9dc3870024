package main

import (
	"context"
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
		Commands: linuxCommands(),
	}, args)
}
