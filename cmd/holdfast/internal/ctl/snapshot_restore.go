package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"

	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/node/archive"

	"github.com/urfave/cli/v3"
)

func snapshotRestoreCommand() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "replace the entire store with a snapshot",
		ArgsUsage: "FILE",
		Description: "The snapshot is verified, then restored atomically on all members while they keep running.\n" +
			"This replaces all existing keys, but not the cluster membership. Watches are closed, and\n" +
			"their clients must read the keys again. If the store is not empty, the command prompts for\n" +
			"confirmation. FILE may be s3://bucket/key, or - for standard input (requires --yes).\n\n" +
			"FILE may also be a snapshot from \"etcdctl snapshot save\", of Holdfast or of etcd 3.4 to 3.7.\n\n" +
			"To restore only some keys, use \"holdfast import FILE --prefix PREFIX\".\n\n" +
			"With --data-dir or any of the flags below it, the command works offline, like \"etcdutl snapshot\n" +
			"restore\": it creates one member of a new cluster. Stop all members, run it on each with the\n" +
			"same FILE and --initial-cluster, and start them. See docs/disaster.md.",
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "yes", Usage: "skip the confirmation prompt", Local: true},
		}, offlineRestoreFlags()...),
		Action: snapshotRestore,
	}
}

// snapshotRestore implements "snapshot restore". It verifies the file and asks for confirmation before it uploads it.
func snapshotRestore(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "FILE")
	if err != nil {
		return err
	}
	if isOfflineRestore(cmd) {
		return restoreOffline(ctx, cmd, args[0])
	}
	c, err := newClient(cmd)
	if err != nil {
		return err
	}
	defer c.Close()
	file, err := openSnapshot(ctx, cmd, args[0])
	if err != nil {
		return commandError("snapshot restore", args[0], stripPath(err),
			"nothing was changed; "+fileAdvice(args[0], `specify a file created by "holdfast snapshot save"`))
	}
	defer file.Close()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	meta, info, err := archive.Verify(file)
	if err != nil {
		return commandError("snapshot restore", args[0], stripPath(err),
			`nothing was changed; specify a file created by "holdfast snapshot save"`)
	}
	if !cmd.Bool("yes") {
		if err := confirmReplace(ctx, cmd, c, args[0], info.Keys.Count+info.V3Keys.Count); err != nil {
			return err
		}
	}
	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	if err := uploadArchive(ctx, cmd, c, file); err != nil {
		return restoreError(c, err)
	}
	return printTextOrJSON(cmd, meta, "Restored snapshot\n")
}

// uploadArchive restores the archive in file, and shows the progress on a terminal.
func uploadArchive(ctx context.Context, cmd *cli.Command, c *client.Client, file *os.File) error {
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	var sent atomic.Int64
	stopProgress := showStatusLine(ctx, cmd, func(context.Context) string {
		if n := sent.Load(); n < size {
			return fmt.Sprintf("%3d %% of %d MiB sent", 100*n/size, size>>20)
		}
		return "Upload complete; waiting for the members to apply the snapshot..."
	})
	defer stopProgress()
	return c.Restore(ctx, file, size, sent.Store)
}

// confirmReplace prompts for confirmation if the store is not empty.
func confirmReplace(ctx context.Context, cmd *cli.Command, c *client.Client, file string, keys uint64) error {
	// Request a snapshot only for its summary of the store's contents, without reading the data.
	current, err := c.Snapshot(ctx, false /* stale */)
	if err != nil {
		return restoreError(c, err)
	}
	if err := current.Close(); err != nil {
		return restoreError(c, err)
	}
	lost := describeContents(current.Contents)
	if lost == "" {
		return nil
	}
	question := fmt.Sprintf("This will replace all data at %s (%s) with the %d keys in %s. Continue?",
		current.Endpoint, lost, keys, file)
	if err := confirm(ctx, cmd, question, "holdfast snapshot restore --yes "+file); err != nil {
		return fmt.Errorf("snapshot restore: this would replace the data at %s (%s); %w", current.Endpoint, lost, err)
	}
	return nil
}

// describeContents summarizes the data that a restore would replace. It returns "" for an empty store.
func describeContents(c *kernel.Contents) string {
	if c == nil {
		return "its contents are unknown"
	}
	var parts []string
	kinds := []struct {
		count uint64
		name  string
	}{
		{count: c.Nodes, name: "keys and directories"},
		{count: c.Secrets, name: "secrets"},
		{count: c.Access, name: "users, roles and tokens"},
	}
	for _, part := range kinds {
		if part.count > 0 {
			parts = append(parts, fmt.Sprintf("%s: %d", part.name, part.count))
		}
	}
	return strings.Join(parts, "; ")
}

// restoreError is like requestError, with advice specific to a snapshot restore.
func restoreError(c *client.Client, err error) error {
	var rejection *client.StoreError
	var unknown *client.UnknownOutcomeError
	var unreachable *client.UnreachableError
	switch {
	case errors.As(err, &rejection):
		return commandError("snapshot restore", rejection.Endpoint,
			codedError{error: errors.New(rejection.Message), code: exitCode(err)}, "see docs/backup.md")
	case errors.As(err, &unknown):
		return commandError("snapshot restore", unknown.Endpoint, err,
			"check the store's contents, and restore again if they do not match the snapshot")
	case errors.As(err, &unreachable):
		return commandError("snapshot restore", unreachable.Endpoints(), err,
			"nothing was changed; check that --endpoints is correct and that the cluster has a leader")
	}
	return requestError("snapshot restore", c, err)
}
