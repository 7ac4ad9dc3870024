package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/node/backup"
	"holdfast/node/schedule"

	"github.com/urfave/cli/v3"
)

func snapshotListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the snapshots in a directory or bucket, oldest first", ArgsUsage: "LOCATION",
		Description: "This reads LOCATION directly, so it works without a running cluster.",
		Action:      snapshotList,
	}
}

func snapshotList(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "LOCATION")
	if err != nil {
		return err
	}
	if err := cmdline.RejectFlags(cmd, "endpoints", "timeout"); err != nil {
		return err
	}
	if _, err := bucket.ParseLocation(args[0]); err != nil {
		return program.Usage(cmd, "%v", err)
	}
	var files []backup.File
	storage, err := bucket.OpenLocation(ctx, args[0], "", bucket.Environment)
	if err == nil {
		files, err = storage.Find(ctx, schedule.Suffix, false)
		err = errors.Join(err, storage.Close())
	}
	if err != nil {
		return fail("snapshot list", args[0], err, "check that the location exists and is readable")
	}
	slices.SortStableFunc(files, func(a, b backup.File) int { return a.Modified.Compare(b.Modified) })
	type entry struct {
		File     string    `json:"file"`
		Bytes    int64     `json:"bytes"`
		Modified time.Time `json:"modified"`
	}
	entries := []entry{}
	var text bytes.Buffer
	w := tabwriter.NewWriter(&text, 0, 8, 3, ' ', 0)
	fmt.Fprintln(w, "MODIFIED\tBYTES\tFILE")
	for _, f := range files {
		e := entry{File: strings.TrimSuffix(args[0], "/") + "/" + f.Name, Bytes: f.Size, Modified: f.Modified.UTC()}
		entries = append(entries, e)
		fmt.Fprintf(w, "%s\t%d\t%s\n", e.Modified.Format(time.RFC3339), e.Bytes, e.File)
	}
	_ = w.Flush() // writes to a bytes.Buffer cannot fail
	return printEither(cmd, entries, text.String())
}
