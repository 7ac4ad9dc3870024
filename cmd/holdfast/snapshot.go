package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/holdfast/internal/client"
	"holdfast/cmd/internal/program"
	"holdfast/kernel"
	"holdfast/kernel/archive"
)

func snapshotCommand() *cli.Command {
	return &cli.Command{
		Name: "snapshot", Category: categoryCluster,
		Usage: "save the store in a file, restore it, and inspect such files",
		Commands: []*cli.Command{
			{
				Name: "save", Usage: "save the current state of the store in FILE",
				ArgsUsage: "FILE",
				Description: "FILE is replaced only when the new snapshot is complete, checked and synced to disk.\n" +
					"It contains all keys and values. Only your user can read it.\n" +
					"FILE may be s3://bucket/key, with the AWS settings of this shell.\n" +
					"If FILE is -, the snapshot goes to the standard output, and messages go to the standard\n" +
					"error. Use it only if the exit code is 0.",
				Flags: []cli.Flag{
					&cli.BoolFlag{Name: "stale", Usage: "accept the state of any member, even if it is old; without a leader, all that is in its log", Local: true},
				},
				Action: snapshotSave,
			},
			snapshotRestoreCommand(),
			snapshotListCommand(),
			{
				Name: "inspect", Usage: "check the snapshot in FILE and print its contents",
				ArgsUsage:   "FILE",
				Description: "FILE may be s3://bucket/key. If FILE is -, the snapshot is read from the standard input.",
				Action:      snapshotInspect,
			},
		},
	}
}

func snapshotSave(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "FILE")
	if err != nil {
		return err
	}
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	// Create the file first, so that no member writes an archive in vain.
	file, about, err := createArchive(ctx, cmd, args[0])
	if err != nil {
		return fail("snapshot save", args[0], err, fileAdvice(args[0], "name a file in a directory that you may write to"))
	}
	defer file.discard()
	from, err := c.Snapshot(ctx, cmd.Bool("stale"))
	if err != nil {
		return failSave(c, err, cmd.Bool("stale"))
	}
	defer from.Close()
	meta, _, err := archive.Verify(io.TeeReader(from, file))
	if err != nil {
		return fail("snapshot save", from.Endpoint, err, adviseSave(err, file.failed()))
	}
	if err := file.commit(); err != nil {
		return fail("snapshot save", args[0], err, fileAdvice(args[0], "see to the disk and the room on it, then save again"))
	}
	if outputFormat(cmd) == formatJSON {
		return printJSON(about, meta)
	}
	text := fmt.Appendf(nil, "Saved and verified snapshot to index %d\n", meta.Index)
	if meta.Committed != 0 {
		text = fmt.Appendf(text, "The entries after %d are in it, but this member does not know whether they were committed\n", meta.Committed)
	}
	return write(about, text)
}

// failSave returns the error for a snapshot that did not begin. A member without a leader
// answers with an error after some time, which may be longer than the timeout of the command.
func failSave(c *client.Client, err error, stale bool) error {
	var refusal *client.StoreError
	var unreachable *client.UnreachableError
	switch {
	case errors.As(err, &refusal) && stale:
		return fail("snapshot save", refusal.Endpoint, err, "try again, or name another member with --endpoints")
	case errors.As(err, &refusal):
		return fail("snapshot save", refusal.Endpoint, err, "try again, or accept the state of any member with --stale")
	case errors.As(err, &unreachable) && !stale:
		return fail("snapshot save", unreachable.Endpoints(), err, "is the store running, and has it a leader? name its client address with --endpoints, or accept the state of any member with --stale")
	}
	return failRequest("snapshot save", c, err)
}

// adviseSave says what to do meta an archive that did not arrive complete.
func adviseSave(err error, disk bool) string {
	switch {
	case disk:
		return "nothing was saved; see to the disk and the room on it, then try again"
	case errors.Is(err, kernel.ErrNewerVersion):
		return "nothing was saved; save with a holdfast as new as the store's"
	case errors.Is(err, archive.ErrDamaged):
		return "nothing was saved; is it a store's client address, with nothing in between?"
	}
	return "nothing was saved; try again"
}

func snapshotInspect(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "FILE")
	if err != nil {
		return err
	}
	if err := refuseFlags(cmd, "endpoints", "timeout"); err != nil {
		return err
	}
	file, err := openArchive(ctx, cmd, args[0])
	if err != nil {
		return fail("snapshot inspect", args[0], plainPath(err), fileAdvice(args[0], `name a file that "holdfast snapshot save" made`))
	}
	defer file.Close()
	meta, info, err := archive.Verify(file)
	if err != nil {
		advice := `do not restore it; name a file that "holdfast snapshot save" made`
		if errors.Is(err, kernel.ErrNewerVersion) {
			advice = "inspect it with a holdfast as new as its maker"
		}
		return fail("snapshot inspect", args[0], plainPath(err), advice)
	}
	if outputFormat(cmd) == formatJSON {
		return printJSON(cmd.Root().Writer, struct {
			archive.Meta
			Contents map[string]kernel.RecordCount `json:"Holds"`
		}{meta, map[string]kernel.RecordCount{
			"Members": info.Members, "RemovedMembers": info.Removed, "Secrets": info.Secrets, "Access": info.Access, "Directories": info.Dirs,
			"Keys": info.Keys, "WithTTL": info.WithTTL, "Events": info.Events,
		}})
	}
	return write(cmd.Root().Writer, describeSnapshot(meta, info))
}

// describeSnapshot formats Consul's fields and our own.
func describeSnapshot(meta archive.Meta, info *kernel.SnapshotInfo) []byte {
	var text bytes.Buffer
	w := tabwriter.NewWriter(&text, 0, 8, 6, ' ', 0)
	type field struct {
		name  string
		value any
	}
	fields := []field{
		{"ID", meta.ID}, {"Size", meta.Size}, {"Index", meta.Index}, {"Term", meta.Term}, {"Version", meta.Version},
		{"StoreIndex", meta.StoreIndex}, {"ClusterID", meta.ClusterID}, {"Taken", meta.Time.UTC().Format(time.RFC3339)},
	}
	if meta.Committed != 0 {
		fields = append(fields, field{"Committed", fmt.Sprintf("%d known, the later entries may be too", meta.Committed)})
	}
	for _, field := range fields {
		fmt.Fprintf(w, "%s\t%v\n", field.name, field.value)
	}
	fmt.Fprintf(w, "\nType\tCount\tSize\n")
	for _, kind := range []struct {
		name  string
		tally kernel.RecordCount
	}{
		{"Members", info.Members}, {"Removed members", info.Removed}, {"Secrets", info.Secrets}, {"Users and roles", info.Access}, {"Directories", info.Dirs}, {"Keys", info.Keys},
		{"  of both with TTL", info.WithTTL}, {"Events", info.Events},
	} {
		fmt.Fprintf(w, "%s\t%d\t%d\n", kind.name, kind.tally.Count, kind.tally.Bytes)
	}
	_ = w.Flush() // a buffer takes everything
	return text.Bytes()
}

func printJSON(w io.Writer, value any) error {
	answer, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode answer: %w", err)
	}
	return printRaw(w, answer)
}
