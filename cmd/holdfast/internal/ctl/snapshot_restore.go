package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/cmd/internal/program"
	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/node/backup/archive"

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
			"The command first saves the current data to the snapshot location or the working directory,\n" +
			"and prints how to get it back. It lists the users, roles, tokens and secrets that change.\n" +
			"A restore can enable authentication, but never disables it.\n\n" +
			"FILE may also be a snapshot from \"etcdctl snapshot save\", of Holdfast or of etcd 3.4 to 3.7.\n\n" +
			"To restore only some keys, use \"holdfast import FILE --prefix PREFIX\".\n\n" +
			"With --data-dir or any of the flags below it, the command works offline, like \"etcdutl snapshot\n" +
			"restore\": it creates one member of a new cluster. Stop all members, run it on each with the\n" +
			"same FILE and --initial-cluster, and start them. See docs/guides/disaster.md.",
		Flags: append([]cli.Flag{
			&cli.BoolFlag{Name: "yes", Usage: "skip the confirmation prompt", Local: true},
			noSaveFlag(),
			skipDiskCheckFlag(),
			keyFileFlag(),
		}, offlineRestoreFlags()...),
		Action: snapshotRestore,
	}
}

// restoreAdvice returns the advice for a snapshot that cannot be read. otherwise applies unless a later release wrote it.
func restoreAdvice(err error, otherwise string) string {
	if errors.Is(err, kernel.ErrNewerVersion) {
		return "nothing was changed; " + adviceNewerBinary
	}
	return "nothing was changed; " + otherwise
}

// snapshotRestore implements "snapshot restore". It verifies the file, asks for confirmation and saves the current data
// before it uploads the file.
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
	file, err := newOpener(ctx, cmd).OpenSnapshot(ctx, args[0])
	if err != nil {
		return commandError("snapshot restore", args[0], snapshotfile.StripPath(err),
			"nothing was changed; "+snapshotFileAdvice(cmd, args[0], err))
	}
	defer file.Close()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	stopProgress := showActivity(ctx, cmd, "Verifying the snapshot")
	meta, info, err := archive.Verify(file)
	stopProgress()
	if err != nil {
		return commandError("snapshot restore", args[0], snapshotfile.StripPath(err),
			restoreAdvice(err, `specify a file created by "holdfast snapshot save"`))
	}
	r, err := confirmRestore(ctx, cmd, c, args[0], info)
	if err != nil {
		return err
	}
	if err := r.saveCurrent(ctx); err != nil {
		return err
	}
	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	if err := r.upload(ctx, file); err != nil {
		return restoreError(c, err)
	}
	result := struct {
		archive.Meta
		Effects []string `json:",omitempty"`
		Saved   string   `json:",omitempty"`
		Undo    string   `json:",omitempty"`
	}{Meta: meta, Effects: r.effects(), Saved: r.saved, Undo: r.undo}
	return printTextOrJSON(cmd, result, "Restored snapshot\n"+r.summary())
}

// confirmRestore prints the effects of restoring a snapshot. It then prompts for confirmation, unless the store is empty
// or --yes is set.
func confirmRestore(
	ctx context.Context, cmd *cli.Command, c *client.Client, file string, incoming *kernel.SnapshotInfo,
) (*replacement, error) {
	stopProgress := showActivity(ctx, cmd, "Reading the current data")
	current, err := inspectCluster(ctx, c, io.Discard)
	stopProgress()
	switch {
	case err == nil:
	case ctx.Err() != nil || client.StatusOf(err)/100 == 4: // the upload would fail too
		return nil, restoreError(c, err)
	case cmd.Bool("yes") && cmd.Bool("no-save"): // a damaged store must not prevent its own replacement
		cmdline.Warn(cmd, `cannot read the current data: %v; "holdfast events" will show the effects on authentication and secrets`, err)
		cmdline.Note(cmd, `The cluster keeps its quota; see "holdfast quota get".`)
		return &replacement{cmd: cmd, client: c}, reportDiskSpace(ctx, cmd, c)
	case errors.As(err, new(*client.UnreachableError)):
		return nil, restoreError(c, err)
	default:
		cmdline.Warn(cmd, "cannot read the current data; to replace it without a preview or a copy, use --yes --no-save")
		return nil, restoreError(c, err)
	}
	if err := reportDiskSpace(ctx, cmd, c); err != nil {
		return nil, err
	}
	lost := describeContents(current)
	r := &replacement{cmd: cmd, client: c, current: current.Credentials, incoming: incoming.Credentials, inUse: lost != ""}
	r.announce()
	noteKeptQuota(cmd, current.QuotaOverride)
	if r.inUse && current.Leases.Count+current.WithTTL.Count+incoming.Leases.Count+incoming.WithTTL.Count > 0 {
		cmdline.Warn(cmd, "warning: %s", leaseWarning)
	}
	if !r.inUse || cmd.Bool("yes") {
		return r, nil
	}

	endpoints := strings.Join(c.Endpoints(), ",")
	question := fmt.Sprintf("This will replace all data at %s (%s) with the %d keys in %s. Continue?",
		endpoints, lost, incoming.Keys.Count+incoming.V3Keys.Count, file)
	retry := newCommandLine(cmd, "snapshot restore").enable("yes").copy("no-save", "skip-disk-check", keyFileFlagName).keys(file, false /* isPrefix */)
	if err := confirm(ctx, cmd, question, retry.String()); err != nil {
		return nil, fmt.Errorf("snapshot restore: this would replace the data at %s (%s); %w", endpoints, lost, err)
	}
	return r, nil
}

// reportDiskSpace is like checkDiskSpace, but prints the warnings.
func reportDiskSpace(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	warnings, err := checkDiskSpace(ctx, cmd, c)
	for _, warning := range warnings {
		cmdline.Warn(cmd, "warning: %s", warning)
	}
	return err
}

// describeContents summarizes the data that a restore would replace. It returns "" for an empty store.
func describeContents(info *kernel.SnapshotInfo) string {
	var parts []string
	kinds := []struct {
		count uint64
		name  string
	}{
		{count: info.Keys.Count + info.Dirs.Count + info.V3Keys.Count, name: "keys and directories"},
		{count: info.Secrets.Count, name: "secrets"},
		{count: info.Access.Count, name: "users, roles and tokens"},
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
			codedError{error: errors.New(rejection.Message), code: exitCode(err)}, "see docs/guides/backup.md")
	case errors.As(err, &unknown):
		return commandError("snapshot restore", unknown.Endpoint, err,
			"check the store's contents, and restore again if they do not match the snapshot")
	case errors.As(err, &unreachable):
		return commandError("snapshot restore", unreachable.Endpoints(), err,
			"nothing was changed; check that --endpoints is correct and that the cluster has a leader")
	}
	return requestError("snapshot restore", c, err)
}
