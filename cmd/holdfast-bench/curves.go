package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/experiment"
	"holdfast/cmd/internal/program"
	"holdfast/jepsen/curves"
)

func curvesCommand() *cli.Command {
	return experiment.Experiment{
		Name:  "curves",
		Usage: "measure how resource usage scales with keys, connections, watches, and value size",
		Description: `Runs a load against one member at increasing points on each axis. Prints Markdown tables and
checks that the member's CPU time per operation does not grow too quickly. A full run takes
about ten minutes.`,
		Flags: []cli.Flag{
			program.Names("only", curves.Names, "`AXES` to measure"),
			program.Text("json", "", "write all results to `FILE`"),
			program.Text("svg", "", "write the charts to `DIRECTORY`"),
		},
		Do: measureCurves,
	}.Command()
}

func measureCurves(ctx context.Context, r *experiment.Run) error {
	parker, err := self("park")
	if err != nil {
		return err
	}
	cfg := curves.Config{Program: r.Program, Dir: r.Dir, Plan: curves.FullPlan(), Parker: parker, Progress: r.Progress}
	var all []curves.Axis
	var red []string
	for _, name := range strings.Split(r.String("only"), ",") {
		axis, err := curves.Walk(ctx, cfg, name)
		if err == nil {
			err = showAxis(axis, r.String("svg"), r.Out)
		}
		if err != nil {
			return err
		}
		all = append(all, axis)
		for _, c := range axis.Curves {
			if v := c.Evaluate(axis.Name); v.Wrong != "" {
				red = append(red, v.Axis+", "+v.Curve+": "+v.Wrong)
			}
		}
	}
	if name := r.String("json"); name != "" {
		text, err := json.MarshalIndent(all, "", "  ")
		if err := errors.Join(err, os.WriteFile(name, append(text, '\n'), 0o644)); err != nil {
			return err
		}
	}
	if len(red) > 0 {
		return fmt.Errorf("%d costs scale worse than allowed: %s; repeat the measurement on an idle machine, then profile the daemon", len(red), strings.Join(red, "; "))
	}
	return nil
}

// showAxis prints an axis and draws it.
func showAxis(axis curves.Axis, dir string, out io.Writer) error {
	if err := curves.WriteTable(out, axis); err != nil || dir == "" {
		return err
	}
	return curves.WriteCharts(axis, func(name string) (io.WriteCloser, error) {
		return os.Create(filepath.Join(dir, name))
	})
}
