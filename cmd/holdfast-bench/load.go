package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/internal/program"
	"holdfast/jepsen/load"
)

// loadStores runs the measurement, prints the results and checks them against the required ratios.
func loadStores(ctx context.Context, cmd *cli.Command) error {
	if cmd.Args().Present() {
		return program.UnknownCommand(cmd, cmd, cmd.Args().First())
	}
	o, err := parseOptions(cmd)
	if err != nil {
		return err
	}
	out := cmd.Writer
	var printErr error
	report, err := load.Measure(ctx, o.Options, func(run load.Run) {
		if o.jsonFile != standardOutput && printErr == nil {
			var text bytes.Buffer
			load.WriteTable(&text, run)
			_, printErr = out.Write(text.Bytes())
		}
	})
	report.Version = program.Version
	if report.Interrupted {
		fmt.Fprintln(cmd.ErrWriter, "holdfast-bench: interrupted; the results are partial")
	}
	if len(report.Runs) > 0 {
		printErr = cmp.Or(printErr, o.writeReports(out, report))
	}
	var unusable *load.UnusableError
	switch {
	case errors.As(err, &unusable):
		return fmt.Errorf("%s: %w; check that the store is running and that --target or --against specifies its client address", unusable.Target, err)
	case err != nil:
		return fmt.Errorf("measure: %w; the processes given with --pid must keep running for the whole benchmark", err)
	}
	return cmp.Or(printErr, checkResults(o.floor, report))
}

// checkResults returns an error if a target had no successful operation or a ratio is below the required one.
func checkResults(floor load.Floor, report load.Report) error {
	for _, run := range report.Runs {
		for _, target := range run.Targets {
			if target.Operations == 0 && len(target.Slices) > 0 {
				return fmt.Errorf("%s: %s: no operation succeeded: %s; check that the store has a leader and accepts this request",
					target.Target, run.Title(), target.ErrorSample)
			}
		}
	}
	if misses := floor.Misses(report); len(misses) > 0 {
		return fmt.Errorf("below the threshold: %s; use --json to inspect the individual slices for noise", strings.Join(misses, "; "))
	}
	return nil
}

// writeReports writes the JSON and HTML reports, if requested.
func (o options) writeReports(out io.Writer, report load.Report) error {
	text, err := json.MarshalIndent(report, "", "  ")
	if err != nil {
		return fmt.Errorf("encode report: %w", err)
	}
	text = append(text, '\n')
	if o.jsonFile == standardOutput {
		_, err = out.Write(text)
	} else if o.jsonFile != "" {
		err = os.WriteFile(o.jsonFile, text, 0o644)
	}
	if err != nil {
		return fmt.Errorf("--json: %w; specify a writable file", err)
	}
	if o.htmlFile == "" {
		return nil
	}
	var page bytes.Buffer
	if err := load.WriteHTML(&page, report); err != nil {
		return err
	}
	if err := os.WriteFile(o.htmlFile, page.Bytes(), 0o644); err != nil {
		return fmt.Errorf("--html: %w; specify a writable file", err)
	}
	return nil
}
