package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/etcdv3"
	"holdfast/httpd/openapi"
	"holdfast/jepsen/hostile"
)

// attackIfChild does not return if this process is the attacker of the hostile command.
func attackIfChild() { hostile.AttackIfChild() }

func hostileCommand() *cli.Command {
	return experiment.Experiment{
		Name:  "hostile",
		Usage: "attack a member with hostile clients and print a table of the results",
		Description: `The rows of the table attack every gRPC method and HTTP route in six manners, without
credentials and as a user with one prefix. A row passes if the member survives in its cgroup,
and another user's operations succeed within seven seconds. Rows have names such as
anonymous/flooding/KV. They also run against etcd 3.7, if the executable is named etcd37.`,
		Flags: []cli.Flag{
			program.Text("only", "", "run only the rows whose names match `REGEXP`"),
			program.Duration("time", 2*time.Second, 100*time.Millisecond, time.Hour, "`DURATION` of the attack in each row"),
			program.Int("memory", 512, 0, 1<<20, "memory limit of the member in each row, in `MIB`; requires root unless 0"),
			program.Int("store", 0, 0, 1<<20, "fill the store to this many `MIB` before each attack"),
		},
		Do: runHostile,
	}.Command()
}

func runHostile(ctx context.Context, r *experiment.Run) error {
	only, err := regexp.Compile(r.String("only"))
	if err != nil {
		return program.Usage(r.Command, "--only: %v", err)
	}
	rows, err := hostile.Rows(serverAPI())
	if err != nil {
		return err
	}
	rows = slices.DeleteFunc(rows, func(row hostile.Row) bool { return !only.MatchString(row.Name()) })
	if len(rows) == 0 {
		return program.Usage(r.Command,
			"--only %q does not match the name of any row; run without --only to list them", only)
	}
	return runRows(ctx, r, rows)
}

// serverAPI returns the tables from which the server itself is built.
func serverAPI() hostile.API {
	api := hostile.API{Methods: map[string]string{}, OpenAPI: openapi.Document}
	for _, m := range etcdv3.Methods() {
		api.Methods[m.Name] = m.Path
	}
	return api
}

func runRows(ctx context.Context, r *experiment.Run, rows []hostile.Row) error {
	results, err := hostile.RunTable(ctx, hostile.TableConfig{
		Program:    r.Program,
		Dir:        r.Dir,
		Rows:       rows,
		Duration:   r.Duration("time"),
		Memory:     int64(r.Int("memory")) << 20,
		StoreBytes: int64(r.Int("store")) << 20,
		Progress:   r.Progress,
	})
	failed := 0
	for _, result := range results {
		if result.Err() != nil {
			failed++
		}
	}
	if failed > 0 {
		err = errors.Join(err, fmt.Errorf("%d of %d rows failed", failed, len(results)))
	}
	return errors.Join(err, hostile.WriteRows(r.Out, results))
}
