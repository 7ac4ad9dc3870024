package ctl

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"
	"holdfast/kernel/repair"
	"holdfast/node/backup/replay"
	"holdfast/node/changes"

	"github.com/urfave/cli/v3"
)

const (
	defaultHistoryLimit = 20
	// changesPerRevision is the number of keys that the text of one revision names.
	changesPerRevision = 10
	// shortDiffLines is the length up to which a list of several keys shows the values of created and deleted keys.
	shortDiffLines = 4
)

func historyCommand() *cli.Command {
	return &cli.Command{
		Name:      "history",
		Category:  cmdline.CategoryKeys,
		Usage:     "show who changed a key or a prefix, when and how",
		ArgsUsage: "[KEY]",
		Action:    bySource(withClient(history), historyFromBackup, keyFileFlagName),
		Flags: slices.Concat(selectionFlags("show", &cli.StringFlag{Name: "since", Usage: "show all changes after `WHEN`", Local: true}), []cli.Flag{
			&cmdline.NumberFlag{
				Name:   "limit",
				Config: cmdline.ParseNumber,
				Value:  defaultHistoryLimit,
				Usage:  "`NUMBER` of revisions to show; 0 means all, and is the default with --since and --revision",
				Local:  true,
			},
			&cli.BoolFlag{Name: "keys-only", Usage: "omit the differences", Local: true},
			revealFlag(),
		}, locationFlags()),
		Description: "The newest change comes first. Without KEY, the changes of all keys are shown.\n" +
			"To undo the listed changes, run \"holdfast revert\" with the same selection.\n\n" +
			"With --from, the changes come from the log in a cluster's --snapshot-location, which includes\n" +
			"those that are compacted. No cluster is needed, and --since shortens the search. To recover keys,\n" +
			"run \"holdfast snapshot save --from\" for the revision before a change, and import the result.\n\n" +
			momentHelp + "\n\n" + patternHelp,
	}
}

// selectionFlags returns the flags with which history and revert select changes. when is the command's WHEN flag.
func selectionFlags(verb string, when cli.Flag) []cli.Flag {
	return []cli.Flag{
		prefixFlag("select"),
		matchFlag(),
		when,
		&cli.StringFlag{Name: "revision", Usage: verb + " only these `REVISIONS`, such as 42 or 42,50-57", Local: true},
		&cli.StringFlag{Name: "action", Usage: verb + " only one `ACTION`: create, update or delete", Local: true},
		&cli.StringFlag{Name: "author", Usage: verb + " only the changes of the author with this `NAME` or address", Local: true},
	}
}

func revealFlag() cli.Flag {
	return &cli.BoolFlag{Name: "reveal", Usage: "show the contents of Kubernetes Secrets", Local: true}
}

// history implements "holdfast history".
func history(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	query, limit, err := historyQuery(cmd)
	if err != nil {
		return err
	}
	found, err := readHistory(ctx, c, query, limit)
	if err != nil {
		return historyError(cmd, c, err)
	}
	return printTextOrJSON(cmd, found, describeHistory(cmd, found, query.Has("key")))
}

// historyQuery returns the selection of "holdfast history", and the number of revisions to show: math.MaxInt64 for all.
func historyQuery(cmd *cli.Command) (query url.Values, limit int64, err error) {
	if _, err := program.Arguments(cmd, 0, 1); err != nil {
		return nil, 0, err
	}
	limit = int64Flag(cmd, "limit")
	if limit == 0 || (hasStart(cmd) && !cmd.IsSet("limit")) {
		limit = math.MaxInt64
	}
	query, err = changesQuery(cmd, "since")
	return query, limit, err
}

// hasStart reports whether a history command specifies how far back to search.
func hasStart(cmd *cli.Command) bool { return cmd.IsSet("since") || cmd.IsSet("revision") }

// changesQuery returns the parameters that history and revert share. momentFlag is the name of the command's WHEN flag.
func changesQuery(cmd *cli.Command, momentFlag string) (url.Values, error) {
	query := url.Values{
		"keys_only": {strconv.FormatBool(cmd.Bool("keys-only"))},
		"reveal":    {strconv.FormatBool(cmd.Bool("reveal"))},
	}
	for _, name := range []string{"revision", "action", "author"} {
		if cmd.IsSet(name) {
			query.Set(name, cmd.String(name))
		}
	}
	query["match"] = cmd.StringSlice("match")
	key := cmd.Args().First()
	switch {
	case usesV2(cmd):
		return nil, program.Usage(cmd, "only v3 keys have a history; use --api 3")
	case !slices.Contains([]repair.Action{"", repair.Create, repair.Update, repair.Delete}, repair.Action(cmd.String("action"))):
		return nil, program.Usage(cmd, "--action must be create, update or delete")
	case !cmd.Args().Present():
	case cmd.Bool("prefix"):
		query.Set("prefix", key)
	case key == "":
		return nil, program.Usage(cmd, "KEY is empty")
	default:
		query.Set("key", key)
	}
	return query, setMoment(cmd, query, momentFlag)
}

// readHistory reads pages until it has limit revisions, and returns them as one page.
func readHistory(ctx context.Context, c *client.Client, query url.Values, limit int64) (inspect.History, error) {
	revisions := []inspect.Revision{}
	for {
		query.Set("limit", strconv.FormatInt(min(limit, inspect.MaxRevisions), 10))
		page, err := decodeResponse[inspect.History](c.Get(ctx, "/v1/history", query))
		if err != nil {
			return page, err
		}
		limit -= int64(len(page.Revisions))
		revisions = append(revisions, page.Revisions...)
		if !page.More || limit <= 0 || len(page.Revisions) == 0 {
			page.Revisions = revisions
			return page, nil
		}
		query.Set("before", strconv.FormatInt(revisions[len(revisions)-1].Revision, 10))
		query.Del("since")
		if page.Since != 0 {
			query.Set("since", strconv.FormatInt(page.Since, 10))
		}
	}
}

// decodeResponse decodes the JSON body of a request that has succeeded.
func decodeResponse[T any](response client.Response, err error) (body T, _ error) {
	if err != nil {
		return body, err
	}
	if err := json.Unmarshal(response.Body, &body); err != nil {
		return body, fmt.Errorf("unexpected response: %w", err)
	}
	return body, nil
}

// describeHistory formats the output of "holdfast history" for one key or for a prefix.
func describeHistory(cmd *cli.Command, h inspect.History, oneKey bool) string {
	var text strings.Builder
	for i, r := range h.Revisions {
		text.WriteString(describeRevision(r, oneKey))
		if isBulkDeletion(r) && r.Revision > h.Compacted {
			fmt.Fprintf(&text, "  To undo this: %v\n", revertLine(cmd).add("revision", r.Revision).copy("action"))
		}
		text.WriteString(namespaceHint(cmd, r, h.Revisions[i+1:]))
		text.WriteByte('\n')
	}

	text.WriteString(describeOmitted(len(h.Revisions) == 0, oneKey, h.More))
	if !h.More && h.Compacted > 1 {
		fmt.Fprintf(&text, "The history before revision %d is compacted, except for the versions that were current then.\n", h.Compacted)
		text.WriteString("To search the backup for older changes, add --from LOCATION.\n")
	}
	return strings.TrimRight(text.String(), "\n") + "\n"
}

// describeRevision formats one revision of the history.
func describeRevision(r inspect.Revision, oneKey bool) string {
	var text strings.Builder
	when := "unknown time"
	if !r.Time.IsZero() {
		when = replay.FormatTime(r.Time.UTC())
	}
	fmt.Fprintf(&text, "Revision %d at %s by %s\n", r.Revision, when, r.Author)
	if omitted := printChanges(&text, r.List, changesPerRevision, oneKey); omitted > 0 {
		fmt.Fprintf(&text, "  ... and %d more under %q (in total: %s; --json lists more)\n", omitted, r.Prefix, describeCounts(r.Counts))
	}
	return text.String()
}

// isBulkDeletion reports whether a revision deleted several keys, not all of which had a lease.
func isBulkDeletion(r inspect.Revision) bool {
	isRevertible := func(c changes.Change) bool { return c.Action == repair.Delete && c.Lease == 0 }
	return r.Counts[repair.Delete] > 1 && slices.ContainsFunc(r.Changes, isRevertible)
}

// describeOmitted returns the line that follows a history that is empty or has reached its limit, and otherwise "".
func describeOmitted(isEmpty, oneKey, more bool) string {
	switch {
	case isEmpty && oneKey:
		return "No changes found. To include the keys that start with this text, add --prefix.\n"
	case isEmpty:
		return "No changes found.\n"
	case more:
		return "Older changes exist; select them with --since, --action, --author or --limit.\n"
	}
	return ""
}

// printChanges prints up to limit changes with their differences, and returns the number of the others. Unless
// wholeValues is set, it omits the long values of created and deleted keys.
func printChanges(text *strings.Builder, list changes.List, limit int, wholeValues bool) (omitted int) {
	shown := list.Changes[:min(len(list.Changes), limit)]
	for _, change := range shown {
		fmt.Fprintf(text, "  %-6s %s%s\n", change.Action, printableKey(string(change.Key)), changeRemarks(change))
		isComparison := change.Action == repair.Update && !change.OldValueUnknown
		if wholeValues || isComparison || strings.Count(change.Diff, "\n") <= shortDiffLines {
			printDiff(text, change.Diff)
		}
	}
	return list.Len() - len(shown)
}

var reasonTexts = map[repair.Reason]string{
	repair.Leased:       "lease or TTL",
	repair.ProgramState: "state of a running program",
	repair.Queued:       "lock or election",
	repair.LeaseEnded:   "its lease has ended",
	repair.ChangedLater: "changed later",
}

func changeRemarks(change changes.Change) string {
	var remarks []string
	if change.V2 {
		remarks = append(remarks, "v2")
	}
	switch {
	case change.Action == repair.Skip:
		remarks = append(remarks, reasonTexts[change.Reason])
	case change.NewLease:
		remarks = append(remarks, "new lease")
	case change.Lease != 0:
		remarks = append(remarks, fmt.Sprintf("lease %016x", change.Lease))
	}
	if change.SameValue && change.Action != repair.Skip {
		remarks = append(remarks, "same value")
	}
	if change.OldValueUnknown {
		remarks = append(remarks, "the old value is compacted")
	}
	if change.Hidden {
		remarks = append(remarks, "secret; see --reveal")
	}
	if change.Truncated {
		remarks = append(remarks, "only the start of the value is compared")
	}
	if len(remarks) == 0 {
		return ""
	}
	return " (" + strings.Join(remarks, ", ") + ")"
}

// printDiff prints the hunks of a unified diff. It omits their line numbers, which refer to no file.
func printDiff(text *strings.Builder, diff string) {
	_, hunks, _ := strings.Cut(diff, "\n")
	for line := range strings.Lines(hunks) {
		if strings.HasPrefix(line, "@@") {
			line = " ...\n"
		}
		text.WriteString("    " + line)
	}
}

// describeCounts returns a text such as "create 2, delete 5".
func describeCounts(counts map[repair.Action]int) string {
	var parts []string
	for _, action := range []repair.Action{repair.Create, repair.Update, repair.Delete, repair.Skip, repair.Unchanged} {
		if counts[action] > 0 {
			parts = append(parts, fmt.Sprintf("%s %d", action, counts[action]))
		}
	}
	return strings.Join(parts, ", ")
}
