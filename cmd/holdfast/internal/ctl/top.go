package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"
	"holdfast/internal/logs"
	"holdfast/node/load"

	"github.com/urfave/cli/v3"
	"golang.org/x/term"
)

const (
	topInterval = 2 * time.Second
	topOrders   = "requests, bytes, time, errors, watches or lag"
	// clearScreen moves a terminal's cursor to the top, and erases everything after it.
	clearScreen = "\x1b[H\x1b[J"
)

func topCommand() *cli.Command {
	return &cli.Command{
		Name: "top", Category: cmdline.CategoryCluster, Action: withClient(top),
		Usage: "show the busiest clients and key prefixes",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "sort", Value: string(load.ByRequests), Usage: "sort by `COLUMN`: " + topOrders, Local: true},
			&cli.StringFlag{Name: "client", Usage: "show only the client with this `NAME` or address", Local: true},
			&cmdline.NumberFlag{
				Name:   "limit",
				Config: cmdline.ParseNumber,
				Value:  inspect.DefaultTopRows,
				Usage:  "`NUMBER` of rows in each table, at most 200",
				Local:  true,
			},
			&cli.BoolFlag{Name: "once", Usage: "print one report, even on a terminal", Local: true},
		},
		Description: "The report covers all members, and averages the last 15 to 30 seconds. On a terminal, it is\n" +
			"refreshed every two seconds. Without the root role, you see only your own requests.\n\n" +
			"IN and OUT are the sizes of requests and responses. TIME is the total duration of the\n" +
			"requests. LAG is the number of revisions by which the slowest watch is behind.",
	}
}

// top implements "holdfast top".
func top(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	if !slices.Contains(load.Orders(), load.Order(cmd.String("sort"))) {
		return program.Usage(cmd, "--sort must be %s", topOrders)
	}
	if limit := cmd.Uint64("limit"); limit < 1 || limit > load.MaxRows {
		return program.Usage(cmd, "--limit must be between 1 and %d", load.MaxRows)
	}
	report, raw, err := fetchTop(ctx, cmd, c)
	if err != nil {
		return err
	}
	out := cmd.Root().Writer
	if !isTerminal(out) || cmd.Bool("once") || outputFormat(cmd) == cmdline.FormatJSON {
		return printResponse(cmd, raw, describeTop(report))
	}
	return refreshTop(ctx, cmd, c, report)
}

func fetchTop(ctx context.Context, cmd *cli.Command, c *client.Client) (report inspect.Top, raw []byte, _ error) {
	response, err := c.Get(ctx, "/v1/top", url.Values{
		"sort":   {cmd.String("sort")},
		"limit":  {strconv.FormatUint(cmd.Uint64("limit"), 10)},
		"client": {cmd.String("client")},
	})
	if err == nil {
		err = json.Unmarshal(response.Body, &report)
	}
	if err != nil {
		return report, nil, requestError(program.CommandName(cmd), c, err)
	}
	return report, response.Body, nil
}

// refreshTop shows a report on the terminal, and updates it until ctx is done. It keeps running after a failed request,
// because an overloaded cluster may respond only intermittently.
func refreshTop(ctx context.Context, cmd *cli.Command, c *client.Client, report inspect.Top) error {
	terminal := unescaped(cmd.Root().Writer).(*os.File)
	var failure error
	for ctx.Err() == nil {
		screen := fmt.Sprintf("%s, sorted by %s (see --sort). Press Ctrl-C to exit.\n",
			formatTime(time.Now()), cmd.String("sort"))
		if failure != nil {
			screen += logs.ErrorText(failure) + "\n"
		} else {
			screen += fitTop(terminal, report, load.Order(cmd.String("sort")))
		}
		if err := write(terminal, []byte(clearScreen+logs.EscapeLines(screen))); err != nil {
			return err
		}
		select {
		case <-time.After(topInterval):
			report, _, failure = fetchTop(ctx, cmd, c)
		case <-ctx.Done():
		}
	}
	return nil
}

// fitTop is like describeTop, but omits the rows that would scroll the beginning off the terminal.
func fitTop(terminal *os.File, report inspect.Top, order load.Order) string {
	text := describeTop(report)
	width, height, err := term.GetSize(int(terminal.Fd()))
	if err != nil || width == 0 { // the size is unknown
		return text
	}
	height -= 2 // for the title and the cursor
	for limit := min(height, load.MaxRows); limit > 0 && screenLines(text, width) > height; limit-- {
		report.Report = report.Top(order, limit)
		text = describeTop(report)
	}
	return text
}

// screenLines returns the number of lines that text occupies when it is wrapped at the given width.
func screenLines(text string, width int) (count int) {
	for line := range strings.Lines(text) {
		count += (len(line) + width - 1) / width
	}
	return count
}

func describeTop(report inspect.Top) string {
	var text strings.Builder
	total := report.Total
	fmt.Fprintf(&text, "%d of %d members: %s requests/s, %s errors/s, %s/s in, %s/s out, open watches: %d\n",
		report.Members-len(report.Unreachable), report.Members, formatRate(total.Requests), formatRate(total.Errors),
		formatSize(int64(total.ReceivedBytes)), formatSize(int64(total.SentBytes)), total.Watches)
	for _, member := range report.Unreachable {
		fmt.Fprintf(&text, "Member %s is unreachable, so its clients are missing; run \"holdfast status\".\n", printableKey(member.Name))
	}
	if report.Restricted {
		text.WriteString("Only your own requests are shown, because you do not have the root role.\n")
	}
	printLoad(&text, "CLIENT", report.Clients, describeClient)
	printLoad(&text, "PREFIX", report.Prefixes, func(row load.Row) string { return printableKey(string(row.Prefix)) })
	printLoad(&text, "CLIENT\tREQUEST", report.Activities, describeActivity)
	return text.String()
}

// printLoad prints a table, unless it is empty. The names come last, so that the numbers of all tables are aligned.
func printLoad(w *strings.Builder, heading string, rows []load.Row, describe func(load.Row) string) {
	if len(rows) == 0 {
		return
	}
	const format = "%6v %8v %8v %7v %6v %7v %5v  %s\n"
	table := newTable(w, columnGap)
	fmt.Fprintf(table, "\n"+format, "REQ/S", "IN/S", "OUT/S", "TIME/S", "ERR/S", "WATCHES", "LAG", heading)
	for _, row := range rows {
		fmt.Fprintf(table, format,
			formatRate(row.Requests), formatSize(int64(row.ReceivedBytes)), formatSize(int64(row.SentBytes)),
			formatRate(1000*row.Seconds)+"ms", formatRate(row.Errors), row.Watches, row.Lag, describe(row))
	}
	_ = table.Flush() // writes to a strings.Builder cannot fail
}

func describeClient(row load.Row) string {
	if row.Name == "" || row.Address == "" {
		return printableKey(cmp.Or(row.Name, row.Address, "anonymous"))
	}
	return printableKey(row.Name) + " (" + printableKey(row.Address) + ")"
}

func describeActivity(row load.Row) string {
	text := describeClient(row) + "\t" + printableKey(row.Operation)
	if len(row.Prefix) > 0 {
		text += " of " + printableKey(string(row.Prefix))
	}
	return text
}

// formatRate rounds a rate for display. Only zero is shown as 0.
func formatRate(rate float64) string {
	switch {
	case rate == 0 || rate >= 10:
		return fmt.Sprintf("%.0f", rate)
	case rate < 0.1:
		return "<0.1"
	}
	return fmt.Sprintf("%.1f", rate)
}
