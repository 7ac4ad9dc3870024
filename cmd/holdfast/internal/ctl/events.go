package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"
	"holdfast/internal/logs"

	"github.com/urfave/cli/v3"
)

func eventsCommand() *cli.Command {
	return &cli.Command{
		Name:     "events",
		Category: cmdline.CategoryCluster,
		Usage:    "show past outages, elections, membership changes and restores",
		Action:   withClient(listEvents),
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "since", Usage: "omit events that ended before `WHEN`", Local: true},
		},
		Description: "The oldest event comes first. Any member can respond, even without a quorum. Each member lists\n" +
			"only the events that it has observed since it started.\n\n" +
			"WHEN is a duration such as 10m, or a local time such as 14:05 or \"2026-03-01 14:05\".",
	}
}

// listEvents implements "holdfast events".
func listEvents(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	query := url.Values{}
	if cmd.IsSet("since") {
		since, err := parseMoment(cmd.String("since"), time.Now())
		if _, notRevision := strconv.ParseInt(since, 10, 64); notRevision == nil || errors.Is(err, errNotMoment) {
			err = errors.New("is not a duration such as 10m, or a time such as 14:05") // events have no revisions
		}
		if err != nil {
			return program.Usage(cmd, "--since %q %v", cmd.String("since"), err)
		}
		query.Set("since", since)
	}
	list, err := decodeResponse[inspect.Events](c.Get(ctx, "/v1/events", query))
	if err != nil {
		return requestError("events", c, err)
	}
	return printTextOrJSON(cmd, list, describeEvents(list.Events))
}

func describeEvents(events []inspect.Event) string {
	if len(events) == 0 {
		return "No events.\n"
	}
	var text strings.Builder
	for _, e := range events {
		fmt.Fprintf(&text, "%s  %s", formatTime(e.Time), logs.Escape(e.Message))
		if !e.End.IsZero() {
			fmt.Fprintf(&text, ", until %s", formatTime(e.End))
		}
		text.WriteString("\n")
	}
	return text.String()
}
