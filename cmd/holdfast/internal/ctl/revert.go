package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/kernel/repair"

	"github.com/urfave/cli/v3"
)

func revertCommand() *cli.Command {
	return &cli.Command{
		Name:      "revert",
		Category:  cmdline.CategoryKeys,
		Usage:     "undo changes that \"holdfast history\" lists",
		ArgsUsage: "[KEY]",
		Action:    withClient(revert),
		Flags: slices.Concat(
			selectionFlags("undo", &cli.StringFlag{Name: "to", Aliases: []string{"since"}, Usage: "undo the changes after `WHEN`", Local: true}),
			repairFlags()),
		Description: "The command undoes the changes that \"holdfast history\" lists for the same arguments, and no\n" +
			"others: a key with a later change that is not selected is skipped. Undoing the creation of a\n" +
			"key deletes it. All keys change in one revision, which watchers receive.\n\n" +
			leasedHelp + "\n\n" + momentHelp + "\n\n" + patternHelp + "\n\n" +
			"A change can be reverted only until the history is compacted. With Kubernetes' default\n" +
			"settings, that is five to ten minutes later. After that, the command prints the commands that\n" +
			"restore the keys from the backup.",
	}
}

// revert implements "holdfast revert".
func revert(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	if err := checkRevertArguments(cmd); err != nil {
		return err
	}
	query, err := changesQuery(cmd, "to")
	if err != nil {
		return err
	}
	query.Set("include_leased", strconv.FormatBool(cmd.Bool("include-leased")))
	previewCtx, cancel := withExplicitTimeout(ctx, cmd) // beyond the history, the member lists the backup
	defer cancel()
	stopProgress := showActivity(ctx, cmd, "Finding the changes")
	preview, err := decodeResponse[inspect.RevertPreview](c.GetLong(previewCtx, "/v1/revert", query))
	stopProgress()
	if err == nil && preview.Preview == nil {
		err = errors.New("unexpected response: no preview")
	}
	if err != nil {
		return historyError(cmd, c, err)
	}
	if preview.Len()+preview.Skipped.Len()+preview.Unchanged == 0 {
		advice := `nothing was changed; check the selection with "holdfast history"`
		if query.Has("key") {
			advice += "; to include the keys that start with KEY, add --prefix"
		}
		return codedError{error: fmt.Errorf("%s: no changes are selected; %s", describeV3(cmd), advice), code: exitNotFound}
	}
	heading := fmt.Sprintf("To undo the selected changes after revision %d", preview.To)
	if err := showPreview(cmd, heading, preview.Preview, preview); err != nil || cmd.Bool("dry-run") {
		return err
	}

	var result inspect.RevertResult
	text := "Nothing was changed.\n"
	if preview.Len() > 0 {
		if result, err = applyRevert(ctx, cmd, c, query, preview); err != nil {
			return err
		}
	}
	if result.Reverted > 0 && preview.Irreversible {
		text = fmt.Sprintf("Keys reverted: %d.\n", result.Reverted)
	} else if result.Reverted > 0 {
		undo := revertLine(cmd).add("revision", result.Revision).copy("include-leased")
		text = fmt.Sprintf("Keys reverted: %d. To undo this: %v\n", result.Reverted, undo)
	}
	if err := printTextOrJSON(cmd, result, text+describeConflicts(result.ConflictKeys)); err != nil {
		return err
	}
	if left := result.Conflicts + preview.Reasons[repair.ChangedLater]; left > 0 {
		return conflictError(cmd, left)
	}
	return nil
}

// checkRevertArguments rejects a command line that selects all keys or all changes without saying so.
func checkRevertArguments(cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 0, 1)
	switch {
	case err != nil:
		return err
	case len(args) == 0 && cmd.Bool("prefix"):
		return program.Usage(cmd, "--prefix requires KEY")
	case len(args) == 0 && !cmd.IsSet("match") && !cmd.IsSet("revision"):
		return program.Usage(cmd, "specify KEY, --match or --revision")
	case !slices.ContainsFunc([]string{"to", "revision", "action", "author"}, cmd.IsSet):
		return program.Usage(cmd, `specify --to, --revision, --action or --author; "holdfast history" lists the changes`)
	}
	return nil
}

// revertLine starts a revert of the same keys as a history or revert command.
func revertLine(cmd *cli.Command) *commandLine {
	return newCommandLine(cmd, "revert").keys(cmd.Args().First(), cmd.Bool("prefix"))
}

// applyRevert asks for confirmation, and applies a preview.
func applyRevert(
	ctx context.Context, cmd *cli.Command, c *client.Client, query url.Values, preview inspect.RevertPreview,
) (inspect.RevertResult, error) {
	// The original command line is not safe to repeat: it would select later changes, and a duration would move.
	again := revertLine(cmd).copy("action", "author", "include-leased")
	if cmd.IsSet("revision") {
		again.add("to", preview.To).copy("revision")
	} else {
		again.add("revision", fmt.Sprintf("%d-%d", preview.To+1, preview.From))
	}
	repeat := again.String()
	if err := confirmRepair(ctx, cmd, again.enable("yes").String()); err != nil {
		return inspect.RevertResult{}, err
	}
	query.Set("from", strconv.FormatInt(preview.From, 10))
	query.Set("to", strconv.FormatInt(preview.To, 10))

	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	stopProgress := showActivity(ctx, cmd, "Reverting")
	result, err := decodeResponse[inspect.RevertResult](c.WriteLong(ctx, http.MethodPost, "/v1/revert", query))
	stopProgress()
	if unknown, ok := errors.AsType[*client.UnknownOutcomeError](err); ok {
		return result, commandError(describeV3(cmd), unknown.Endpoint, err, "to see what is left to do, run: "+repeat)
	}
	if err != nil {
		return result, historyError(cmd, c, err)
	}
	return result, nil
}

// historyError is like requestError, with advice for the requests of history and revert.
func historyError(cmd *cli.Command, c *client.Client, err error) error {
	rejection, rejected := errors.AsType[*client.StoreError](err)
	switch {
	case rejected && rejection.Status == http.StatusGone: // the message has its own advice
		message := strings.Replace(rejection.Message, "\n  holdfast import", "\n  "+newCommandLine(cmd, "import").String(), 1)
		return logs.KeepLines(codedError{error: fmt.Errorf("%s: %s", describeV3(cmd), message), code: exitNotFound})
	case rejected && rejection.Status == http.StatusForbidden:
		return commandError(describeV3(cmd), rejection.Endpoint, err, "specify a KEY or a --prefix for which your roles have permission")
	}
	return requestError(describeV3(cmd), c, err)
}

// revisionRanges returns the entries of --revision for ascending revisions.
func revisionRanges(revisions []int64) (entries []string) {
	for len(revisions) > 0 {
		n := 1
		for n < len(revisions) && revisions[n] == revisions[n-1]+1 {
			n++
		}
		entry := strconv.FormatInt(revisions[0], 10)
		if n > 1 {
			entry += "-" + strconv.FormatInt(revisions[n-1], 10)
		}
		entries = append(entries, entry)
		revisions = revisions[n:]
	}
	return entries
}
