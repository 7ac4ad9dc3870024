package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/internal/render"
	"holdfast/node/backup/tables"
	"holdfast/node/changes"

	"github.com/urfave/cli/v3"
)

const restoreHeading = "To restore the tables"

func restoreCommand() *cli.Command {
	location := locationFlag()
	location.Required = false // not needed with --cancel
	return &cli.Command{
		Name: "restore", Action: restore,
		Usage: "restore tables from a table backup",
		Description: "The whole backup is verified first. Each table is then replaced atomically on all members.\n" +
			"Its v3 watchers receive ordinary events, and its v2 watches end. The exit code is 0 only if\n" +
			"every table is restored or skipped. If the restoring member crashes, it resumes when it\n" +
			"restarts; a restore from S3 is resumed by the leader.\n\n" +
			"Keys with a lease or a TTL belong to running programs. They are restored only into an empty\n" +
			"cluster or with --mode overwrite, which can move a leader key. The queues of locks and\n" +
			"elections are restored only into a new cluster. Check the effects with --dry-run first.\n\n" +
			"To replace the entire store, use \"holdfast snapshot restore\".",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "backup-id", Usage: "`NAME` of the backup", Local: true},
			location,
			tablesFlag("restore"),
			&cli.StringFlag{
				Name: "mode", Value: tables.FailIfExists, Local: true,
				Usage: "`MODE` for existing tables: " +
					strings.Join([]string{tables.FailIfExists, tables.SkipIfExists, tables.Overwrite}, ", "),
			},
			dryRunFlag(),
			removalFlag(),
			&cli.BoolFlag{Name: "no-wait", Usage: "return once the restore has started", Local: true},
			&cli.BoolFlag{
				Name:  "cancel",
				Usage: "cancel the running restore, leaving the remaining tables unchanged",
				Local: true,
			},
		},
	}
}

// antflyRestoreCommand returns "holdfast restore", the Antfly-compatible alias for "holdfast backup restore".
func antflyRestoreCommand() *cli.Command {
	cmd := restoreCommand()
	cmd.Category = cmdline.CategoryCompatibility
	cmd.Usage = `Antfly-compatible alias for "backup restore"`
	return cmd
}

// restore implements "backup restore". It starts a restore and, unless --no-wait is set, waits for the result.
func restore(ctx context.Context, cmd *cli.Command) error {
	if cmd.Bool("cancel") {
		return cancelRestore(ctx, cmd)
	}
	for _, name := range []string{"backup-id", "location"} {
		if !cmd.IsSet(name) {
			return program.Usage(cmd, "--%s is missing", name)
		}
	}
	request := tables.RestoreRequest{
		Request: tables.Request{
			BackupID: cmd.String("backup-id"),
			Location: cmd.String("location"),
			Tables:   cmd.StringSlice("tables"),
		},
		Mode:   cmd.String("mode"),
		DryRun: cmd.Bool("dry-run"),
	}
	if err := confirmOverwrite(ctx, cmd, request); err != nil {
		return err
	}
	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	var started tables.RestoreResult
	body, err := longManagementRequest(ctx, cmd, http.MethodPost, "/restore", request, &started, restoreLine)
	if err != nil && strings.Contains(err.Error(), changes.AllSkipped) { // this API has no error codes
		return cmp.Or(previewRestore(ctx, cmd, request), err) // the preview names the keys
	}
	if err != nil {
		return err
	}
	printWarnings(cmd, started.Warnings)
	if started.Preview != nil && !promptsForOverwrite(cmd) {
		if err := showPreview(cmd, restoreHeading, started.Preview, started); err != nil {
			return err
		}
	}
	if request.DryRun {
		for _, table := range started.Tables {
			if table.Status == tables.Skipped {
				cmdline.Note(cmd, "Table %s exists, and would be skipped.\n", render.QuoteListEntry(table.Name))
			}
		}
		return nil
	}
	if cmd.Bool("no-wait") {
		return printResponse(cmd, body, fmt.Sprintf("Started restoring %d tables\n", len(started.Tables)))
	}
	result, err := awaitRestore(ctx, cmd, &started)
	if err != nil {
		return err
	}
	if err := printTextOrJSON(cmd, result, describeRestore(result)); err != nil {
		return err
	}
	if result.Status == tables.Completed {
		return nil
	}
	return commandError("restore", request.BackupID, errors.New("not all tables were restored"),
		"retry the failed tables with --tables")
}

// promptsForOverwrite reports whether a restore asks for confirmation. Without a terminal it does not, so that scripts for
// Antfly keep working.
func promptsForOverwrite(cmd *cli.Command) bool {
	return cmd.String("mode") == tables.Overwrite && isInteractive(cmd) && !cmd.Bool("yes") && !cmd.Bool("dry-run")
}

// confirmOverwrite shows the preview of a restore that replaces tables, and asks whether to apply it.
func confirmOverwrite(ctx context.Context, cmd *cli.Command, request tables.RestoreRequest) error {
	if !promptsForOverwrite(cmd) {
		return nil
	}
	if err := previewRestore(ctx, cmd, request); err != nil {
		return err
	}
	return confirmRepair(ctx, cmd, sameCommandConfirmed)
}

// previewRestore shows the preview of a restore, and fails if it has an obstacle.
func previewRestore(ctx context.Context, cmd *cli.Command, request tables.RestoreRequest) error {
	request.DryRun = true
	var result tables.RestoreResult
	if _, err := longManagementRequest(ctx, cmd, http.MethodPost, "/restore", request, &result, restoreLine); err != nil {
		return err
	}
	if result.Preview == nil {
		return errors.New("restore: unexpected response: no preview")
	}
	return showPreview(cmd, restoreHeading, result.Preview, result)
}

// cancelRestore implements "backup restore --cancel".
func cancelRestore(ctx context.Context, cmd *cli.Command) error {
	for _, name := range []string{"backup-id", "location", "tables", "mode", "dry-run", "no-wait"} {
		if cmd.IsSet(name) {
			return program.Usage(cmd, "--cancel cannot be combined with --%s", name)
		}
	}
	var ended tables.RestoreProgress
	if _, err := longManagementRequest(ctx, cmd, http.MethodDelete, "/restore", nil, &ended, restoreLine); err != nil {
		return err
	}
	return printTextOrJSON(cmd, ended, describeRestore(&ended))
}

// unreachableTimeout is how long awaitRestore keeps retrying while no member responds.
const unreachableTimeout = time.Minute

// awaitRestore polls until a restore finishes. Any member can report its status, but a lagging member may still report
// the previous restore, and the result is lost once the next restore starts.
func awaitRestore(ctx context.Context, cmd *cli.Command, started *tables.RestoreResult) (*tables.RestoreProgress, error) {
	c, err := newClient(cmd)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	stopProgress := showProgress(ctx, cmd, restoreLine)
	defer stopProgress()

	lastResponse := time.Now()
	for {
		progress, err := restoreProgress(ctx, c)
		hasJob := err == nil && progress != nil
		switch {
		case hasJob && progress.JobID == started.JobID && progress.Status != tables.Running:
			return progress, nil
		case hasJob && progress.JobID != started.JobID && progress.Revision > started.Revision:
			return nil, commandError("restore", c.Endpoints()[0],
				errors.New("the result is no longer available because another restore has started"),
				"check the contents of the tables")
		case err == nil:
			lastResponse = time.Now()
		case time.Since(lastResponse) > unreachableTimeout:
			return nil, commandError("restore", c.Endpoints()[0], err,
				"the restore may still be running; check with: holdfast status")
		default:
			c.Next() // try another endpoint
		}
		select {
		case <-time.After(progressInterval):
		case <-ctx.Done():
			return nil, commandError("restore", c.Endpoints()[0], codedError{error: ctx.Err(), code: exitUnknown},
				"the restore is still running; check with: holdfast status")
		}
	}
}

// restoreProgress returns the cluster's current or most recent restore, or nil if there is none.
func restoreProgress(ctx context.Context, c *client.Client) (p *tables.RestoreProgress, err error) {
	ctx, cancel := context.WithTimeout(ctx, cmdline.DefaultTimeout)
	defer cancel()
	body, err := c.AntflyLong(ctx, http.MethodGet, "/restore", nil, nil)
	if err == nil {
		err = json.Unmarshal(body, &p)
	}
	return p, err
}

// restoreLine returns the progress line for a running restore.
func restoreLine(ctx context.Context, c *client.Client) string {
	progress, err := restoreProgress(ctx, c)
	if err != nil || progress == nil || progress.Status != tables.Running {
		return ""
	}
	for _, table := range progress.Tables {
		if table.State == tables.Copying {
			return fmt.Sprintf("%s %s, %d of %d keys", table.State, table.Name, table.KeysDone, table.Keys)
		}
	}
	return ""
}

// describeRestore returns one line for each table, with its state and any error.
func describeRestore(progress *tables.RestoreProgress) string {
	var text strings.Builder
	for _, table := range progress.Tables {
		fmt.Fprintf(&text, "%s: %s", render.QuoteListEntry(table.Name), table.State)
		if table.State == tables.Completed {
			fmt.Fprintf(&text, ", %d keys", table.Keys-table.KeysSkipped)
			if table.KeysSkipped > 0 {
				fmt.Fprintf(&text, " (%d more skipped)", table.KeysSkipped)
			}
		}
		if table.Error != "" {
			fmt.Fprintf(&text, ": %s", logs.Escape(table.Error))
		}
		text.WriteByte('\n')
	}
	return text.String()
}
