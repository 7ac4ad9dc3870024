package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/cmd/internal/program"
	"holdfast/kernel"
	"holdfast/node/backup/archive"
	"holdfast/node/backup/replay"
	"holdfast/wal/durable"

	"github.com/urfave/cli/v3"
)

// indexPrefix marks a log index in --at, as in the name of a snapshot.
const indexPrefix = "i"

// snapshotRebuild implements "snapshot save --from".
func snapshotRebuild(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "FILE")
	if err != nil {
		return err
	}
	if cmd.IsSet("stale") {
		return program.Usage(cmd, "--stale cannot be used with --from")
	}
	target, err := rebuildTarget(cmd)
	if err != nil {
		return err
	}
	if skipped, err := skipRepeatedRebuild(cmd); skipped || err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	from, err := openLocation(ctx, cmd, cmd.String("from"))
	if err != nil {
		return err
	}
	defer from.storage.Close()
	if err := from.requireNewestLineage(); err != nil {
		return err
	}
	if hasBackupName(args[0], from.catalog) {
		return program.Usage(cmd, "FILE could replace a file of the backup, or be mistaken for one; use a name such as store.snap")
	}
	// Create the file first, to avoid a long replay whose result cannot be saved.
	file, messages, err := createArchive(ctx, cmd, args[0])
	if err != nil {
		return commandError("snapshot save", args[0], err, fileAdvice(args[0], "specify a file in a writable directory"))
	}
	defer file.discard()

	var result *replay.Result
	err = from.read(ctx, func(r *replay.Reader) (err error) {
		result, err = r.Rebuild(ctx, target)
		return err
	})
	if err != nil {
		return err
	}
	stopProgress := showActivity(ctx, cmd, "Saving the snapshot")
	meta, err := saveResult(ctx, result, file)
	stopProgress()
	if err != nil {
		return commandError("snapshot save", args[0], err, fileAdvice(args[0], "check the disk and its free space, then try again"))
	}

	noteUnencrypted(cmd, args[0])
	if result.Point.Revision < target.Revision {
		cmdline.Warn(cmd, "the snapshot has revision %d, because the next log entry advanced the store past revision %d in one step; "+
			"that entry holds concurrent writes or a restore, and cannot be split", result.Point.Revision, target.Revision)
	}
	sharesRevision := func(f replay.LogFile) bool {
		return f.Last.Revision == target.Revision && f.Last.Index > result.Point.Index
	}
	if slices.ContainsFunc(from.lineage.Logs, sharesRevision) {
		cmdline.Warn(cmd, "revision %d lasted longer than the usable log, so later changes to v2 keys, leases and users are missing", target.Revision)
	}
	if len(from.lineage.Logs) == 0 && !cmd.IsSet("at") {
		cmdline.Warn(cmd, "the location has no log files in log-%s, so the result omits any writes after its newest snapshot", from.lineage.Name)
	}
	if later, found := from.lineage.LaterThanEnd(); found && !cmd.IsSet("at") {
		cmdline.Warn(cmd, "the snapshot may be missing recent writes: %s has a lower log index but a later time; "+
			"either a clock was wrong, or that file comes from a copy of the cluster or from disks that were rolled back", later.Name())
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printJSON(messages, struct {
			archive.Meta
			Revision         int64
			Lineage, Base    string
			Entries          uint64
			BackupAgeSeconds int64
		}{
			Meta:             meta,
			Revision:         result.Point.Revision,
			Lineage:          from.lineage.Name,
			Base:             result.Base.Name(),
			Entries:          result.Entries,
			BackupAgeSeconds: int64(from.age().Seconds()),
		})
	}
	return write(messages, fmt.Appendf(nil, "Saved and verified snapshot at %v of lineage %s\nLog entries replayed: %d, up to index %d, after %s\n%s\n",
		result.Point, from.lineage.Name, result.Entries, result.Point.Index, result.Base.Name(), describeAge(from.age())))
}

// rebuildTarget parses --at.
func rebuildTarget(cmd *cli.Command) (replay.Target, error) {
	digits, isIndex := strings.CutPrefix(cmd.String("at"), indexPrefix)
	if index, err := strconv.ParseUint(digits, 10, 64); isIndex && err == nil && index > 0 {
		return replay.Target{Index: kernel.LogIndex(index)}, nil
	}
	return targetFlag(cmd, "at")
}

// hasBackupName reports whether a file, or the target of a link, is named like a scheduled snapshot or one of the log files.
// It ignores the directory, because a location can have many paths.
func hasBackupName(file string, catalog replay.Catalog) bool {
	if location, err := snapshotfile.ParseName(file); err == nil && location.Bucket == "" { // createArchive reports these errors
		if resolved, err := durable.ResolveLinks(location.Path); err == nil {
			file = resolved
		}
	}
	name := path.Base(file)
	_, isSnapshot := replay.ParseSnapshot(name)
	return isSnapshot || slices.ContainsFunc(catalog, func(l *replay.Lineage) bool {
		return slices.ContainsFunc(l.Logs, func(f replay.LogFile) bool { return path.Base(f.Name()) == name })
	})
}

// saveResult writes a rebuilt state to a file, and commits the file if it passes the same checks as a download.
func saveResult(ctx context.Context, result *replay.Result, file archiveOutput) (archive.Meta, error) {
	r, w := io.Pipe()
	var writer sync.WaitGroup
	writer.Go(func() { w.CloseWithError(result.WriteArchive(ctx, w)) })
	meta, _, err := archive.Verify(io.TeeReader(r, file))
	err = errors.Join(err, r.Close())
	writer.Wait()
	if err != nil {
		return meta, err
	}
	return meta, file.commit()
}
