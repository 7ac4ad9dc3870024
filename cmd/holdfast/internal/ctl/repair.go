package ctl

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/logs"
	"holdfast/kernel/repair"
	"holdfast/node/changes"

	"github.com/urfave/cli/v3"
)

// keysBeforePrompt is the number of keys that a preview names in each of its lists, unless --dry-run is set.
const keysBeforePrompt = 20

const (
	patternHelp = "In a PATTERN, * matches any text without a slash, and a segment ** matches any number of\n" +
		"segments. Quote it for the shell. --match '**' selects all keys."
	leasedHelp = "Keys with a lease or a TTL, then or now, belong to running programs, and are skipped, like\n" +
		"Patroni's state and Kubernetes' leases. The command fails if it skips all keys that differ. With\n" +
		"--include-leased, only the queues of locks and elections are skipped, so a leader key can move."
)

func matchFlag() cli.Flag {
	return &cmdline.ListFlag{
		Name:  "match",
		Usage: "select the keys that match `PATTERN`; may be repeated",
		Local: true,
		Config: func(text string, before []string) ([]string, error) {
			patterns := append(before, text)
			_, err := changes.ParsePatterns(patterns)
			return patterns, err
		},
	}
}

func dryRunFlag() cli.Flag {
	return &cli.BoolFlag{Name: "dry-run", Usage: "only show what would change", Local: true}
}

// repairFlags returns the flags that revert and import share.
func repairFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "include-leased", Usage: "also write the keys of running programs, which can move a lock", Local: true},
		dryRunFlag(),
		&cli.BoolFlag{Name: "yes", Usage: "skip the confirmation prompt", Local: true},
		&cli.BoolFlag{Name: "keys-only", Usage: "omit the differences from the preview", Local: true},
		revealFlag(),
	}
}

// showPreview prints a preview, and fails if it has an obstacle. With --dry-run, the preview is the command's output, and
// document is its JSON form.
func showPreview(cmd *cli.Command, heading string, preview *changes.Preview, document any) error {
	if cmd.Bool("dry-run") {
		if err := printTextOrJSON(cmd, document, describePreview(cmd, heading, preview, changes.MaxListed)); err != nil {
			return err
		}
	} else {
		cmdline.Note(cmd, "%s", describePreview(cmd, heading, preview, keysBeforePrompt))
	}
	insist := "add --include-leased"
	if cmd.Name == "restore" {
		insist = "select only their tables with --tables and --mode overwrite, which replaces each selected table"
	}
	if err := preview.SkipError(insist); err != nil {
		return codedError{error: fmt.Errorf("%s: %w", program.CommandName(cmd), err), code: exitCondition}
	}
	if preview.Obstacle == "" {
		return nil
	}
	err := fmt.Errorf("%s: %s; nothing was changed; resolve this (\"holdfast quota get\" shows how to raise the quota), and run the command again",
		program.CommandName(cmd), preview.Obstacle)
	return codedError{error: err, code: exitCondition}
}

// confirmRepair asks whether to apply a preview, unless --yes is set. again is the command line that does the same.
func confirmRepair(ctx context.Context, cmd *cli.Command, again string) error {
	if cmd.Bool("yes") {
		return nil
	}
	if err := confirm(ctx, cmd, "Apply these changes?", again); err != nil {
		return codedError{error: fmt.Errorf("%s: %w", program.CommandName(cmd), err), code: exitCondition}
	}
	return nil
}

// describePreview formats a preview, and names up to limit keys of each list.
func describePreview(cmd *cli.Command, heading string, preview *changes.Preview, limit int) string {
	var text strings.Builder
	if preview.Len()+preview.Skipped.Len() > 0 {
		text.WriteString(heading + ":\n")
	}
	for _, list := range []changes.List{preview.List, preview.Skipped} {
		if omitted := printChanges(&text, list, limit, preview.Len() == 1); omitted > 0 {
			fmt.Fprintf(&text, "  ... and %d more\n", omitted)
		}
	}
	counts := map[repair.Action]int{repair.Skip: preview.Skipped.Len(), repair.Unchanged: preview.Unchanged}
	maps.Copy(counts, preview.Counts)
	if total := describeCounts(counts); total != "" {
		fmt.Fprintf(&text, "Total: %s\n", total)
	}
	for _, warning := range preview.Warnings {
		text.WriteString(logs.Escape(warning) + "\n")
	}
	if preview.Reasons[repair.Leased]+preview.Reasons[repair.ProgramState] > 0 && cmd.Name != "restore" && !preview.SkipsAll {
		text.WriteString("To write the keys of a program that is stopped, or that uses no locks, select only them, and add --include-leased.\n")
	}
	return text.String()
}

// conflictError reports the keys that a repair has left because another client changed them.
func conflictError(cmd *cli.Command, count int) error {
	err := fmt.Errorf(`%s: keys that were changed later were left as they are (%d in total); check their current values`,
		program.CommandName(cmd), count)
	return codedError{error: err, code: exitCondition}
}

// describeConflicts names the first keys that changed during a repair.
func describeConflicts[Key string | []byte](keys []Key) string {
	var text strings.Builder
	for _, key := range keys[:min(len(keys), changes.MaxListed)] {
		fmt.Fprintf(&text, "Changed since the preview: %s\n", printableKey(string(key)))
	}
	return text.String()
}
