package main

import (
	"context"
	"io"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
)

func main() { program.Main(run) }

// run executes a command line and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return program.Run(ctx, &cli.Command{
		Name:   "holdfast-bench",
		Usage:  "benchmark a store and compare it with other stores",
		Writer: stdout, ErrWriter: stderr,
		Description: "Without a command, holdfast-bench generates load against stores that are already running.\nThe commands start " +
			"their own stores.\n\nBy default, each client sends a request as soon as it receives the previous response. " +
			"With\n--rate, requests follow a fixed schedule, and latency is measured from the scheduled time.\nThe --target " +
			"and --against stores are measured in short, alternating time slices. Each pair\nof slices yields a ratio, " +
			"which is greater than 1 if the target was faster. The result is\nthe median ratio. With --pid, the CPU time " +
			"and memory of the servers are also measured.\n\nKeys are created in a new directory, which is deleted afterward " +
			"unless you use --keep.\nPress Ctrl-C to stop early and print partial results.\n\nURLs may use https:// and may " +
			"include credentials: http://NAME:PASSWORD@HOST:PORT.\n\nWorkloads:\n  put          replace the value of a random " +
			"key\n  get          read a random key\n  quorum-get   read a random key with quorum=true\n  mixed        get and " +
			"put; see --read-percent\n  cas          compare-and-swap with prevIndex on --hot-keys keys shared by all " +
			"clients\n  watch        write one key from one client while --watchers clients watch it\n  ttl          put a " +
			"key with a TTL\n  list         list a directory of 100 keys\n\nRates count operations, except that cas counts " +
			"successful swaps (wins) and watch counts\ndelivered events.",
		// The values contain commas.
		DisableSliceFlagSeparator: true,
		Flags:                     loadFlags(),
		Action:                    loadStores,
		Commands: []*cli.Command{
			floorsCommand(), steadyCommand(), versusCommand(), returningCommand(), curvesCommand(), bareCommand(), parkCommand(),
		},
	}, args)
}
