package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/backup/tables"

	"github.com/urfave/cli/v3"
)

// progressInterval is how often the progress line is updated.
const progressInterval = 500 * time.Millisecond

// clearLine moves a terminal's cursor to the start of the line and erases the line.
const clearLine = "\r\x1b[K"

// listTimeout is the default timeout of "backup list", which reads every manifest.
const listTimeout = 5 * time.Minute

func backupCommand() *cli.Command {
	return &cli.Command{
		Name: "backup", Category: cmdline.CategoryCompatibility,
		Usage:       "back up and restore Antfly's tables (top-level prefixes)",
		Description: `To back up the entire store, use "holdfast snapshot".`,
		Commands: []*cli.Command{{
			Name: "create", Usage: "back up all or selected tables", Action: backupCreate,
			Description: "The first endpoint that responds writes the backup, so a file:// location refers to that\n" +
				"machine and must be inside its --backup-dirs. All tables are saved from the same point in\n" +
				"time. Existing backups are never overwritten. The exit code is 0 only if every table is saved.\n\n" +
				"The table app contains the v3 keys under /app/ and app/, their leases, and the v2 directory /app.\n" +
				"Table backups do not include users, roles, tokens, secrets or the authentication setting.\n" +
				"For a complete backup, use \"holdfast snapshot save\".",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "backup-id", Usage: "`NAME` of the new backup", Required: true, Local: true},
				locationFlag(),
				tablesFlag("save"),
			},
		}, {
			Name: "list", Usage: "list the backups under a location, oldest first", Action: backupList,
			Flags: []cli.Flag{locationFlag()},
		}, {
			Name: "status", Usage: "show a member's current or most recent backup", Action: backupStatus,
		}, restoreCommand()},
	}
}

// snapshotAdvice returns the advice for an invalid command line of a table backup command, if it lacks the flags that
// select a backup. The operator then probably means the entire store. The result is "" for other command lines.
func snapshotAdvice(cmd *cli.Command) string {
	const onlyTables = "this command is for Antfly's tables; "
	hasLocation := cmdline.HasFlag(cmd, "location")
	selectsBackup := hasLocation && cmdline.HasFlag(cmd, "backup-id")
	switch name := program.CommandName(cmd); {
	case name == "backup" || (name == "backup create" && !selectsBackup):
		return onlyTables + `to back up the entire store, use "holdfast snapshot save"`
	case name == "backup list" && !hasLocation:
		return onlyTables + `to list the backups of the entire store, use "holdfast snapshot list"`
	case (name == "restore" || name == "backup restore") && !selectsBackup && !cmdline.HasFlag(cmd, "cancel"):
		return onlyTables + `to restore the entire store, use "holdfast snapshot restore"`
	}
	return ""
}

func locationFlag() *cli.StringFlag {
	return &cli.StringFlag{Name: "location", Usage: "file:// or s3:// `URL` of the backups", Required: true, Local: true}
}

func tablesFlag(verb string) cli.Flag {
	return &cmdline.ListFlag{
		Name:   "tables",
		Config: cmdline.ParseNames,
		Usage:  verb + " only these comma-separated `TABLES`; " + kernel.RootTable + " holds the top-level keys",
		Local:  true,
	}
}

// backupCreate implements "backup create". It fails unless every table was saved.
func backupCreate(ctx context.Context, cmd *cli.Command) error {
	request := tables.Request{
		BackupID: cmd.String("backup-id"),
		Location: cmd.String("location"),
		Tables:   cmd.StringSlice("tables"),
	}
	var result tables.Result
	body, err := longManagementRequest(ctx, cmd, http.MethodPost, "/backup", request, &result, backupProgress)
	if err != nil {
		return err
	}
	printWarnings(cmd, result.Warnings)
	if outputFormat(cmd) == cmdline.FormatJSON {
		err = printRaw(cmd.Root().Writer, body)
	} else if result.Status == tables.Completed {
		err = write(cmd.Root().Writer, fmt.Appendf(nil, "Saved %d tables in %s\n", len(result.Tables), printableKey(request.Location)))
	}
	if err != nil {
		return err
	}
	if result.Status == tables.Completed {
		return nil
	}
	var failures []string
	for _, table := range result.Tables {
		if table.Status != tables.Completed {
			failures = append(failures, table.Name+": "+table.Error)
		}
	}
	return commandError("backup create", request.BackupID,
		errors.New("some tables were not saved: "+strings.Join(failures, ", ")),
		"check --tables and retry with a new --backup-id")
}

// printWarnings prints a member's warnings to standard error. With --json, they are included in the result instead.
func printWarnings(cmd *cli.Command, warnings []string) {
	if outputFormat(cmd) == cmdline.FormatJSON {
		return
	}
	for _, w := range warnings {
		cmdline.Warn(cmd, "warning: %s", logs.Escape(w))
	}
}

// longManagementRequest sends a long-running management request and shows its progress on a terminal. SIGINT or SIGTERM
// cancels the request.
func longManagementRequest(
	ctx context.Context,
	cmd *cli.Command,
	method, path string,
	content, result any,
	progress func(context.Context, *client.Client) string,
) ([]byte, error) {
	c, err := newClient(cmd)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	stopProgress := showProgress(ctx, cmd, progress)
	body, err := c.AntflyLong(ctx, method, path, nil, content)
	stopProgress()
	if err == nil {
		err = json.Unmarshal(body, result)
	}
	if err != nil {
		return nil, managementError(cmd, c, err)
	}
	return body, nil
}

// showProgress is like showStatusLine, but provides a client with which progressLine can query the cluster.
func showProgress(
	ctx context.Context, cmd *cli.Command, progressLine func(context.Context, *client.Client) string,
) (stop func()) {
	if !isTerminal(cmd.Root().ErrWriter) {
		return func() {}
	}
	c, err := newClient(cmd)
	if err != nil {
		return func() {}
	}
	stopLine := showStatusLine(ctx, cmd, func(ctx context.Context) string { return progressLine(ctx, c) })
	return func() {
		stopLine()
		c.Close()
	}
}

// showStatusLine displays a progress line, if standard error is a terminal, until the returned function is called.
// That function may be called repeatedly. Only one line can be displayed at a time.
func showStatusLine(ctx context.Context, cmd *cli.Command, progressLine func(context.Context) string) (stop func()) {
	terminal := unescaped(cmd.Root().ErrWriter)
	if !isTerminal(terminal) {
		return func() {}
	}
	stderr := cmd.Root().ErrWriter
	cmd.Root().ErrWriter = escapedOutput{w: terminal, prefix: clearLine} // a warning replaces the line, instead of continuing it
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(progressInterval)
		defer tick.Stop()
		for {
			if text := progressLine(ctx); text != "" {
				_, _ = io.WriteString(terminal, clearLine+logs.Escape(text))
			}
			select {
			case <-ctx.Done():
				_, _ = io.WriteString(terminal, clearLine)
				return
			case <-tick.C:
			}
		}
	}()
	return sync.OnceFunc(func() {
		cancel()
		<-ended
		cmd.Root().ErrWriter = stderr
	})
}

// backupProgress returns the progress line of the running backup, or "" if there is none or the request fails.
func backupProgress(ctx context.Context, c *client.Client) string {
	var progress tables.Progress
	body, err := c.AntflyLong(ctx, http.MethodGet, "/backup", nil, nil)
	if err != nil {
		return ""
	}
	if err := json.Unmarshal(body, &progress); err != nil || progress.Status != tables.Running {
		return ""
	}
	return fmt.Sprintf("%d of %d tables, %d keys", progress.TablesDone, progress.Tables, progress.Keys)
}

// managementGet sends a GET request to the management API and decodes the response into result.
func managementGet(
	ctx context.Context, cmd *cli.Command, timeout time.Duration, path string, query url.Values, result any,
) ([]byte, error) {
	c, err := newClient(cmd)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stopProgress := showActivity(ctx, cmd, "Waiting for the response")
	body, err := c.AntflyLong(ctx, http.MethodGet, path, query, nil)
	stopProgress()
	if err == nil {
		err = json.Unmarshal(body, result)
	}
	if err != nil {
		return nil, managementError(cmd, c, err)
	}
	noteEndpoint(cmd, c)
	return body, nil
}

// managementError formats a management API error for the user. Errors returned by the server already include advice.
func managementError(cmd *cli.Command, c *client.Client, err error) error {
	var rejection *client.APIError
	var unknown *client.UnknownOutcomeError
	switch {
	case errors.As(err, &rejection) && !mayBeWrongCredentials(err):
		return fmt.Errorf("%s: %w", program.CommandName(cmd), err)
	case errors.As(err, &unknown):
		return commandError(program.CommandName(cmd), unknown.Endpoint, err, "check the result before trying again")
	}
	return requestError(program.CommandName(cmd), c, err)
}

// backupList implements "backup list".
func backupList(ctx context.Context, cmd *cli.Command) error {
	var list tables.Listing
	timeout := timeoutOr(cmd, listTimeout)
	body, err := managementGet(ctx, cmd, timeout, "/backups", url.Values{"location": {cmd.String("location")}}, &list)
	if err != nil {
		return err
	}
	printWarnings(cmd, list.Warnings)
	var text bytes.Buffer
	w := newTable(&text, listingColumnGap)
	fmt.Fprintln(w, "BACKUP ID\tTIME\tTABLES\tLOCATION")
	for _, b := range list.Backups {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\n",
			printableKey(b.BackupID), formatTime(b.Timestamp), len(b.Tables), printableKey(b.Location))
	}
	_ = w.Flush() // writes to a bytes.Buffer cannot fail
	return printResponse(cmd, body, text.String())
}

// backupStatus implements "backup status".
func backupStatus(ctx context.Context, cmd *cli.Command) error {
	var progress tables.Progress
	body, err := managementGet(ctx, cmd, cmd.Duration("timeout"), "/backup", nil, &progress)
	if err != nil {
		return err
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printRaw(cmd.Root().Writer, body)
	}
	if progress.Status == "" {
		return write(cmd.Root().Writer, []byte("This member has not created a backup since it started\n"))
	}
	text := fmt.Appendf(nil, "%s to %s: %s, %d of %d tables, %d keys, started %s\n",
		printableKey(progress.BackupID), printableKey(progress.Location), progress.Status,
		progress.TablesDone, progress.Tables, progress.Keys, formatTime(progress.Started))
	if progress.Error != "" {
		text = fmt.Appendf(text, "%s\n", logs.Escape(progress.Error))
	}
	return write(cmd.Root().Writer, text)
}
