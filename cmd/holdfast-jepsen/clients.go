package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/jepsen/access"
	"holdfast/jepsen/secrets"
)

// clientCommands returns the commands about clients that want to know too much.
func clientCommands() []*cli.Command {
	return []*cli.Command{
		experiment.Experiment{
			Name:  "secrets",
			Usage: "use secrets in a real cluster and check that they do not leak into files or responses",
			Description: `Stores secrets by every available method and calls every endpoint, with and without
passwords and tokens. Then rotates the key, adds a server, restarts a server, and triggers
a stack dump. Fails if a secret value, key, password, token, or hash appears where it should
not in a file or response, whether in plain text or encoded.`,
			Do: func(ctx context.Context, r *experiment.Run) error {
				result, err := secrets.Run(ctx, secrets.Config{Program: r.Program, Dir: r.Dir, Out: r.Progress})
				if err != nil {
					return err
				}
				for _, leak := range result.Leaks {
					err = errors.Join(err, fmt.Errorf("%v", leak))
				}
				fmt.Fprintf(r.Out, "searched %d responses and %d files: found secrets in %d places\n", result.Answers, result.Files, len(result.Leaks))
				return err
			},
		}.Command(),
		experiment.Experiment{
			Name:  "access",
			Usage: "try to read data that users, roles, and tokens do not permit",
			Description: `Starts three members with authentication enabled and tries to read a protected key from each
member by a variety of methods. Prints a table of the results. Fails if any response reveals
the key's name, value, or existence.`,
			Do: func(ctx context.Context, r *experiment.Run) error {
				results, err := access.Run(ctx, access.Config{Program: r.Program, Dir: r.Dir, Out: r.Progress})
				for _, result := range results {
					for _, line := range result.Learned {
						err = errors.Join(err, fmt.Errorf("leaked: %s: %s", result.What, line))
					}
				}
				return errors.Join(err, access.WriteTable(r.Out, results))
			},
		}.Command(),
	}
}
