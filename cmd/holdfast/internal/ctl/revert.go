package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"
	"holdfast/internal/render"

	"github.com/urfave/cli/v3"
)

// changesBeforePrompt is the number of keys that a preview names, unless --dry-run is set.
const changesBeforePrompt = 20

func revertCommand() *cli.Command {
	return &cli.Command{
		Name:      "revert",
		Category:  cmdline.CategoryKeys,
		Usage:     "return a key or a prefix to an earlier state",
		ArgsUsage: "KEY",
		Action:    withClient(revert),
		Flags: []cli.Flag{
			prefixFlag("revert"),
			&cli.StringFlag{Name: "to", Usage: "undo the changes after `WHEN` (required)", Local: true},
			&cli.BoolFlag{Name: "dry-run", Usage: "only show what would change", Local: true},
			&cli.BoolFlag{Name: "yes", Usage: "skip the confirmation prompt", Local: true},
			&cli.BoolFlag{Name: "keys-only", Usage: "omit the differences from the preview", Local: true},
			revealFlag(),
		},
		Description: momentHelp + " To undo revision 42 in \"holdfast history\", use --to 41.\n\n" +
			"The keys are changed with ordinary writes, which watchers receive. A key that changes after\n" +
			"the preview is reported and not overwritten. A key whose lease has ended is not restored.\n" +
			"Keys that were created after WHEN are deleted.\n\n" +
			"A change can be reverted only until the history is compacted. With Kubernetes' default\n" +
			"settings, that is five to ten minutes later.",
	}
}

// revert implements "holdfast revert".
func revert(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	if _, err := program.Arguments(cmd, 1, 1, "KEY"); err != nil {
		return err
	}
	if !cmd.IsSet("to") {
		return program.Usage(cmd, `--to is required; "holdfast history" shows the revisions and their times`)
	}
	query, err := changesQuery(cmd, "to")
	if err != nil {
		return err
	}
	preview, err := decodeResponse[inspect.RevertPreview](c.Get(ctx, "/v1/revert", query))
	if err != nil {
		return revertError(cmd, c, err)
	}
	if cmd.Bool("dry-run") {
		return printTextOrJSON(cmd, preview, describePreview(preview, len(preview.Changes), query.Has("key")))
	}

	cmdline.Note(cmd, "%s", describePreview(preview, changesBeforePrompt, query.Has("key")))
	writes := preview.Counts[inspect.Create] + preview.Counts[inspect.Update] + preview.Counts[inspect.Delete]
	if writes == 0 {
		return printTextOrJSON(cmd, inspect.RevertResult{Skipped: preview.Counts[inspect.Skip]}, "Nothing was changed.\n")
	}
	if !cmd.Bool("yes") {
		if err := confirm(ctx, cmd, "Apply these changes?", revertCommandLine(cmd, preview.To)+" --yes"); err != nil {
			return fmt.Errorf("%s: %w", describeV3(cmd), err)
		}
	}
	query.Set("from", strconv.FormatInt(preview.From, 10))
	query.Set("to", strconv.FormatInt(preview.To, 10))
	return applyRevert(ctx, cmd, c, query, preview)
}

// revertCommandLine returns the command that reverts the same keys to a revision.
func revertCommandLine(cmd *cli.Command, revision int64) string {
	keys := render.ShellWord(cmd.Args().First())
	if cmd.Bool("prefix") {
		keys = "--prefix " + keys
	}
	return fmt.Sprintf("%s %s --to %d", cmd.FullName(), keys, revision)
}

// applyRevert applies a preview, and prints the result. Conflicts are an error.
func applyRevert(ctx context.Context, cmd *cli.Command, c *client.Client, query url.Values, preview inspect.RevertPreview) error {
	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	stopProgress := showActivity(ctx, cmd, "Reverting")
	result, err := decodeResponse[inspect.RevertResult](c.WriteLong(ctx, http.MethodPost, "/v1/revert", query))
	stopProgress()
	// The original command line is not safe to repeat, because a duration would select a later revision.
	again := revertCommandLine(cmd, preview.To)
	if unknown, ok := errors.AsType[*client.UnknownOutcomeError](err); ok {
		return commandError(describeV3(cmd), unknown.Endpoint, err, "to finish the revert, run: "+again)
	}
	if err != nil {
		return revertError(cmd, c, err)
	}

	var text strings.Builder
	fmt.Fprintf(&text, "Keys reverted: %d. To undo this, revert to revision %d.\n", result.Reverted, preview.From)
	if result.Skipped > 0 {
		fmt.Fprintf(&text, "Keys skipped because their leases have ended: %d\n", result.Skipped)
	}
	for _, key := range result.ConflictKeys {
		fmt.Fprintf(&text, "Changed since the preview: %s\n", printableKey(string(key)))
	}
	if err := printTextOrJSON(cmd, result, text.String()); err != nil || result.Conflicts == 0 {
		return err
	}
	err = fmt.Errorf("keys that changed since the preview were not reverted (%d in total)", result.Conflicts)
	return commandError(describeV3(cmd), strings.Join(c.Endpoints(), ","), codedError{error: err, code: exitCondition},
		`check them with "holdfast history"; to revert them too, run: `+again)
}

// revertError is like requestError, but adds no advice to the response for a compacted revision, which has its own.
func revertError(cmd *cli.Command, c *client.Client, err error) error {
	if rejection, ok := errors.AsType[*client.StoreError](err); ok && rejection.Status == http.StatusGone {
		return codedError{error: fmt.Errorf("%s: %s", describeV3(cmd), rejection.Message), code: exitNotFound}
	}
	return requestError(describeV3(cmd), c, err)
}

// describePreview formats a preview for one key or for a prefix, and names up to limit keys.
func describePreview(preview inspect.RevertPreview, limit int, oneKey bool) string {
	switch {
	case len(preview.Counts) == 0 && oneKey:
		return fmt.Sprintf("The key is the same as at revision %d. To revert a prefix, add --prefix.\n", preview.To)
	case len(preview.Counts) == 0:
		return fmt.Sprintf("The keys are the same as at revision %d.\n", preview.To)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "Changes to return from revision %d to revision %d:\n", preview.From, preview.To)
	if omitted := printChanges(&text, preview.ChangeList, limit, oneKey); omitted > 0 {
		fmt.Fprintf(&text, "  ... and %d more\n", omitted)
	}
	fmt.Fprintf(&text, "Total: %s\n", describeCounts(preview.Counts))
	if preview.Counts[inspect.Skip] > 0 {
		text.WriteString("Keys whose leases have ended are skipped; their applications must write them again.\n")
	}
	if preview.Leased > 0 {
		fmt.Fprintf(&text, "Keys with a live lease: %d. Reverting a lock or a leader key can take it from its holder.\n",
			preview.Leased)
	}
	return text.String()
}
