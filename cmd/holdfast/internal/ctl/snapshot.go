package ctl

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/cmd/holdfast/internal/limits"
	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/inspect"
	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/archive"
	"holdfast/node/backup/replay"
	"holdfast/node/health"

	"github.com/urfave/cli/v3"
)

func snapshotCommand() *cli.Command {
	return &cli.Command{
		Name: "snapshot", Category: cmdline.CategoryBackup,
		Usage: "back up and restore the entire store",
		Commands: []*cli.Command{
			{
				Name: "save", Usage: "save a snapshot of the store, or of any moment in its backup",
				ArgsUsage: "FILE",
				Description: "The snapshot contains all keys and values, and is readable only by its owner.\n" +
					"An existing FILE is replaced only after the new snapshot has been verified and synced to disk.\n\n" +
					"FILE may be s3://bucket/key, which uses your AWS settings, or - for standard output.\n" +
					"Only a file in a bucket is encrypted, with the first key in --snapshot-key-file.\n" +
					"If FILE is -, messages go to standard error, and the output is valid only if the exit code is 0.\n\n" +
					"With --from, the snapshot is rebuilt from the files in a cluster's --snapshot-location, and no\n" +
					"cluster is needed. Use it with \"holdfast snapshot restore\" or \"holdfast import\". It is never later\n" +
					"than --at, but can have an earlier revision, because concurrent writes are not separated.\n" +
					"\"holdfast snapshot list LOCATION\" shows what can be recovered.\n\n" +
					"--if-lineage prepares a restore that takes effect once, as in the Helm chart. The command\n" +
					"then exits with 4 unless that lineage is the newest in the backup. If --data-dir holds another\n" +
					"lineage, it succeeds without writing FILE.\n\n" +
					momentHelp + "\nWHEN may also be a log index such as i1500.",
				Flags: append(locationFlags(),
					&cli.StringFlag{Name: "at", Usage: "with --from, rebuild the store as of `WHEN` (default: the end of the backup)", Local: true},
					ifLineageFlag(),
					&cli.StringFlag{Name: "data-dir", Usage: "with --if-lineage, the data `DIRECTORY` to check", Local: true},
					&cli.BoolFlag{
						Name:  "stale",
						Usage: "allow a possibly stale snapshot from any member; if there is no leader, include the member's entire log",
						Local: true,
					},
				),
				Action: bySource(snapshotSave, snapshotRebuild, "at", "if-lineage", "data-dir"),
			},
			{
				Name: "take", Usage: "save a snapshot to the location for scheduled snapshots now",
				Description: "The member at --endpoints writes the snapshot to its --snapshot-location, where it is kept as\n" +
					"long as a scheduled one. To download a snapshot instead, use \"holdfast snapshot save\".",
				Action: withClient(snapshotTake),
			},
			snapshotRestoreCommand(),
			snapshotListCommand(),
			{
				Name: "inspect", Aliases: []string{"status"}, Usage: "verify and summarize a snapshot, or a whole backup",
				ArgsUsage: "[FILE]",
				Description: "The summary includes the memory and the size of the file system that each member needs to hold\nthe data at less than 80% of its capacity.\n\n" +
					"FILE may be s3://bucket/key, or - for standard input. It may also be an etcd snapshot, which is\ndescribed as it would be restored.\n\n" +
					"With --from, the command reads every snapshot and log file in a cluster's --snapshot-location,\n" +
					"replays the log, and compares the hashes. It prints what can be recovered from each lineage, and\n" +
					"the age of its end. The exit code is 1 if a file is bad, or if there is a gap inside the log.\n" +
					"The command changes nothing, and needs no cluster, but as much memory as a member.",
				Flags:  locationFlags(),
				Action: bySource(snapshotInspect, snapshotVerify),
			},
		},
	}
}

// snapshotSave implements "snapshot save". It verifies the snapshot while it downloads, and keeps the file only if it
// is intact.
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
	if err := checkSaveKey(ctx, cmd, c, args[0]); err != nil {
		return err
	}
	// Create the file first, to avoid requesting a snapshot that cannot be saved.
	file, messages, err := createArchive(ctx, cmd, args[0])
	if err != nil {
		return commandError("snapshot save", args[0], err,
			keyAdvice(cmd, err, fileAdvice(args[0], "specify a file in a writable directory")))
	}
	defer file.discard()
	var received byteCounter
	stopProgress := showStatusLine(ctx, cmd, func(context.Context) string {
		return fmt.Sprintf("Saving the snapshot: %s received", formatSize(received.Load()))
	})
	defer stopProgress()
	snapshot, err := c.Snapshot(ctx, cmd.Bool("stale"))
	if err != nil {
		return saveError(c, err, cmd.Bool("stale"))
	}
	defer snapshot.Close()
	meta, info, err := archive.Verify(io.TeeReader(snapshot, io.MultiWriter(file, &received)))
	if err != nil {
		return commandError("snapshot save", snapshot.Endpoint, err, saveAdvice(err, file.failed()))
	}
	if err := file.commit(); err != nil {
		return commandError("snapshot save", args[0], err,
			fileAdvice(args[0], "check the disk and its free space, then try again"))
	}
	stopProgress()
	noteUnencrypted(cmd, args[0])
	if outputFormat(cmd) == cmdline.FormatJSON {
		return printJSON(messages, struct {
			archive.Meta
			Revision int64
		}{Meta: meta, Revision: info.Revision})
	}
	text := fmt.Appendf(nil, "Saved and verified snapshot to index %d (v3 revision %d)\n", meta.Index, info.Revision)
	if meta.Committed != 0 {
		text = fmt.Appendf(text, "The snapshot includes entries after index %d that may not have been committed\n",
			meta.Committed)
	}
	return write(messages, text)
}

// byteCounter is a writer that only counts its bytes, for a progress line.
type byteCounter struct{ atomic.Int64 }

// Write implements io.Writer.
func (b *byteCounter) Write(p []byte) (int, error) {
	b.Add(int64(len(p)))
	return len(p), nil
}

// saveError returns the error for a snapshot request that failed before any data was received. A member without a
// leader responds with an error only after a delay, which may exceed the command's timeout.
func saveError(c *client.Client, err error, stale bool) error {
	var rejection *client.StoreError
	var unreachable *client.UnreachableError
	switch {
	case errors.As(err, &rejection) && stale:
		return commandError("snapshot save", rejection.Endpoint, err,
			"try again, or specify another member with --endpoints")
	case errors.As(err, &rejection):
		return commandError("snapshot save", rejection.Endpoint, err,
			"try again, or use --stale to allow a possibly stale snapshot")
	case errors.As(err, &unreachable) && !stale:
		return commandError("snapshot save", unreachable.Endpoints(), err,
			"check that --endpoints is correct and that the cluster has a leader, or use --stale to allow a possibly stale snapshot")
	}
	return requestError("snapshot save", c, err)
}

// saveAdvice returns a suggested fix for an incomplete archive. writeFailed reports whether writing the file failed.
func saveAdvice(err error, writeFailed bool) string {
	switch {
	case writeFailed:
		return "nothing was saved; check the disk and its free space, then try again"
	case errors.Is(err, kernel.ErrNewerVersion):
		return "nothing was saved; upgrade this holdfast binary to the cluster's version"
	case errors.Is(err, archive.ErrDamaged):
		return "nothing was saved; check that --endpoints is a node's client URL and that no proxy alters the response"
	}
	return "nothing was saved; try again"
}

// adviceNewerBinary is the advice for a file that a later release wrote.
const adviceNewerBinary = "upgrade this holdfast binary to the version that created the file"

const adviceWholeBackup = "to verify a whole backup, specify it with --from"

// snapshotFileAdvice returns the advice for a snapshot that cannot be opened.
func snapshotFileAdvice(cmd *cli.Command, name string, err error) string {
	switch {
	case errors.Is(err, replay.ErrDamaged) || errors.Is(err, archive.ErrDamaged):
		return "use another snapshot"
	case errors.Is(err, kernel.ErrNewerVersion):
		return adviceNewerBinary
	case errors.Is(err, etcdfile.ErrIncompatible):
		return etcdfile.IncompatibleAdvice
	case errors.Is(err, etcdfile.ErrDamaged):
		return `use another copy, or save a new snapshot with "etcdctl snapshot save"`
	}
	return keyAdvice(cmd, err, fileAdvice(name, `specify a file created by "holdfast snapshot save"`))
}

// snapshotInspect implements "snapshot inspect".
func snapshotInspect(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "FILE")
	if err != nil {
		return err
	}
	if err := cmdline.RejectFlags(cmd, "endpoints", "timeout"); err != nil {
		return err
	}
	file, err := newOpener(ctx, cmd).OpenSnapshot(ctx, args[0])
	if err != nil {
		advice := snapshotFileAdvice(cmd, args[0], err)
		if strings.HasPrefix(args[0], "s3://") && !strings.HasSuffix(args[0], replay.SnapshotSuffix) {
			advice += "; " + adviceWholeBackup
		}
		return commandError("snapshot inspect", args[0], snapshotfile.StripPath(err), advice)
	}
	defer file.Close()
	stopProgress := showActivity(ctx, cmd, "Verifying the snapshot")
	meta, info, err := archive.Verify(file)
	stopProgress()
	if err != nil {
		advice := `do not restore this file; use an intact file created by "holdfast snapshot save"`
		if errors.Is(err, kernel.ErrNewerVersion) {
			advice = adviceNewerBinary
		} else if errors.Is(err, syscall.EISDIR) {
			advice = adviceWholeBackup
		}
		return commandError("snapshot inspect", args[0], snapshotfile.StripPath(err), advice)
	}
	if outputFormat(cmd) == cmdline.FormatJSON {
		report := struct {
			archive.Meta
			storeSummary
			Contents map[string]kernel.RecordCount `json:"Holds"`
		}{Meta: meta, storeSummary: summarizeStore(info), Contents: map[string]kernel.RecordCount{
			"Members":        info.Members,
			"RemovedMembers": info.Removed,
			"Secrets":        info.Secrets,
			"Access":         info.Access,
			"Directories":    info.Dirs,
			"Keys":           info.Keys,
			"WithTTL":        info.WithTTL,
			"Events":         info.Events,
			"V3Keys":         info.V3Keys,
			"V3Events":       info.V3Events,
			"Leases":         info.Leases,
		}}
		return printJSON(cmd.Root().Writer, report)
	}
	return write(cmd.Root().Writer, describeSnapshot(meta, info))
}

// storeSummary is what an operator needs to know before restoring a snapshot. Sizes are in bytes.
type storeSummary struct {
	Revision       int64
	Authentication bool
	// StoreSize counts against the quota. Quota is the result of "quota set", or 0.
	StoreSize int64
	Quota     int64 `json:",omitempty"`
	// MemoryNeeded and DiskNeeded apply to each member.
	MemoryNeeded, DiskNeeded uint64
}

func summarizeStore(info *kernel.SnapshotInfo) storeSummary {
	memory, disk := limits.Needed(info.Size)
	return storeSummary{
		Revision:       info.Revision,
		Authentication: info.Credentials.Access.Enabled,
		StoreSize:      info.Size,
		Quota:          info.QuotaOverride,
		MemoryNeeded:   memory,
		DiskNeeded:     disk,
	}
}

// describeSnapshot formats a snapshot's metadata, including the fields that Consul prints.
func describeSnapshot(meta archive.Meta, info *kernel.SnapshotInfo) []byte {
	var text bytes.Buffer
	w := newTable(&text, inspectColumnGap)
	type field struct {
		name  string
		value any
	}
	fields := []field{
		{name: "ID", value: meta.ID},
		{name: "Size", value: meta.Size},
		{name: "Index", value: meta.Index},
		{name: "Term", value: meta.Term},
		{name: "Version", value: meta.Version},
		{name: "StoreIndex", value: meta.StoreIndex},
		{name: "ClusterID", value: meta.ClusterID},
		{name: "Taken", value: replay.FormatTime(meta.Time.UTC())},
	}
	if meta.Committed != 0 {
		fields = append(fields, field{
			name:  "Committed",
			value: fmt.Sprintf("%d (later entries may also be committed)", meta.Committed),
		})
	}
	for _, field := range fields {
		fmt.Fprintf(w, "%s\t%v\n", field.name, field.value)
	}

	store := summarizeStore(info)
	authentication := "disabled"
	if store.Authentication {
		authentication = "enabled"
	}
	fmt.Fprintf(w, "\nRevision\t%d\n", store.Revision)
	fmt.Fprintf(w, "Authentication\t%s\n", authentication)
	fmt.Fprintf(w, "Store size\t%s\n", formatSize(store.StoreSize))
	if store.Quota != 0 {
		fmt.Fprintf(w, "Quota\t%s, as set by \"holdfast quota set\"\n", formatSize(store.Quota))
	}
	fmt.Fprintf(w, "Memory needed\t%d MiB per member\n", store.MemoryNeeded>>20)
	fmt.Fprintf(w, "Disk needed\t%d MiB per member\n", store.DiskNeeded>>20)

	fmt.Fprintf(w, "\nType\tCount\tSize\n")
	row := func(name string, records kernel.RecordCount) {
		fmt.Fprintf(w, "%s\t%d\t%d\n", name, records.Count, records.Bytes)
	}
	if info.Members.Count > 0 { // the members of an etcd snapshot are not read
		row("Members", info.Members)
		row("Removed members", info.Removed)
	}
	row("Secrets", info.Secrets)
	row("Users and roles", info.Access)
	row("v3 keys", info.V3Keys)
	row("v3 events", info.V3Events)
	row("Leases", info.Leases)
	row("v2 directories", info.Dirs)
	row("v2 keys", info.Keys)
	row("  Entries with TTL", info.WithTTL)
	row("v2 events", info.Events)
	_ = w.Flush() // writes to a bytes.Buffer cannot fail
	return text.Bytes()
}

func snapshotListCommand() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the scheduled snapshots, or the snapshots in a directory or bucket", ArgsUsage: "[LOCATION]",
		Description: "Without LOCATION, this lists the scheduled snapshots of all members, and requires the root role.\n" +
			"LOCATION is read directly, which works without a running cluster. The oldest snapshot comes first.\n\n" +
			"The list ends with the ranges that \"holdfast snapshot save --from\" can recover. It is based on the\n" +
			"names of the files, and does not verify them. In a gap, the log was off, has expired or is missing.\n" +
			"A log that is \"not uploaded\" ends before a newer snapshot. A running cluster uploads it within seconds;\n" +
			"if the cluster is lost or its log is off, that part cannot be recovered either.\n\n" +
			"The list also shows whether the backup is encrypted. A key is identified by the first eight digits of\n" +
			"the SHA-256 hash of its line in the key file. With LOCATION, that requires --snapshot-key-file.\n\n" +
			"A lineage that is marked \"other\" is from before a recovery or an offline restore, or from another\n" +
			"cluster. Such snapshots are never deleted automatically.",
		Flags: []cli.Flag{keyFileFlag()},
		Action: func(ctx context.Context, cmd *cli.Command) error {
			if cmd.Args().Present() {
				return snapshotListLocation(ctx, cmd)
			}
			return withClient(snapshotListScheduled)(ctx, cmd)
		},
	}
}

const scheduleAdvice = `start the members with --snapshot-location, or download a snapshot with "holdfast snapshot save FILE"`

// snapshotTake implements "snapshot take".
func snapshotTake(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	stopProgress := showActivity(ctx, cmd, "Saving a snapshot")
	saved, err := decodeResponse[inspect.Snapshot](c.WriteLong(ctx, http.MethodPost, "/v1/scheduled-snapshots", nil))
	stopProgress()
	if client.StatusOf(err) == http.StatusConflict {
		return commandError("snapshot take", strings.Join(c.Endpoints(), ","), err, scheduleAdvice)
	}
	if err != nil {
		return managementError(cmd, c, err)
	}
	return printTextOrJSON(cmd, saved, fmt.Sprintf("Saved and verified %s (revision %d, %s)%s\n",
		saved.File, saved.Revision, formatSize(saved.Bytes), onMember(saved)))
}

// onMember returns the words that locate a snapshot that was just saved, or "" if it is in a bucket.
func onMember(saved inspect.Snapshot) string {
	if len(saved.Members) == 0 {
		return ""
	}
	return " on member " + printableKey(saved.Members[0])
}

// snapshotListScheduled implements "snapshot list" without a location.
func snapshotListScheduled(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	ctx, cancel := withExplicitTimeout(ctx, cmd)
	defer cancel()
	stopProgress := showActivity(ctx, cmd, "Listing the backup")
	list, err := decodeResponse[inspect.Snapshots](c.GetLong(ctx, "/v1/scheduled-snapshots", nil))
	stopProgress()
	if err != nil {
		return requestError("snapshot list", c, err)
	}
	printWarnings(cmd, list.Warnings)
	if list.Failed {
		return commandError("snapshot list", strings.Join(c.Endpoints(), ","), errors.New("cannot list the backup"),
			`check that the members are running and can read their --snapshot-location, or read it from here with "holdfast snapshot list LOCATION"`)
	}
	if list.Schedule == nil {
		cmdline.Warn(cmd, "this member has no snapshot schedule; %s", scheduleAdvice)
	}
	var text strings.Builder
	table := newTable(&text, listingColumnGap)
	fmt.Fprintln(table, "TIME\tLINEAGE\tREVISION\tSIZE\tMEMBERS\tFILE")
	for _, s := range list.Snapshots {
		members := cmp.Or(printableKey(strings.Join(s.Members, ",")), "-")
		lineage := printableKey(s.Lineage)
		if s.Lineage != list.Lineage {
			lineage += " (other)"
		}
		fmt.Fprintf(table, "%s\t%s\t%d\t%s\t%s\t%s\n",
			replay.FormatTime(s.Time.UTC()), lineage, s.Revision, formatSize(s.Bytes), members, printableKey(s.File))
	}
	_ = table.Flush() // writes to a strings.Builder cannot fail
	return printTextOrJSON(cmd, list, text.String()+describeLocations(list))
}

// snapshotListLocation implements "snapshot list LOCATION".
func snapshotListLocation(ctx context.Context, cmd *cli.Command) error {
	args, err := program.Arguments(cmd, 1, 1, "LOCATION")
	if err != nil {
		return err
	}
	location, err := openLocation(ctx, cmd, args[0])
	if err != nil {
		return err
	}
	defer location.storage.Close()
	// Unlike the catalog, this includes the snapshots that were saved by hand.
	files, err := backup.FindAll(ctx, location.storage, replay.SnapshotSuffix, false /* recursive */)
	if err != nil {
		return location.explain(err)
	}
	slices.SortStableFunc(files, func(a, b backup.File) int { return a.Modified.Compare(b.Modified) })
	backup.SortByPosition(files, func(f backup.File) backup.Position {
		s, _ := replay.ParseSnapshot(f.Name) // other files have no position
		return backup.Position{Lineage: s.Lineage, Index: uint64(s.Index)}
	})
	type entry struct {
		File     string    `json:"file"`
		Bytes    int64     `json:"bytes"`
		Modified time.Time `json:"modified"`
	}
	entries := []entry{}
	var text bytes.Buffer
	w := newTable(&text, listingColumnGap)
	fmt.Fprintln(w, "TIME\tBYTES\tFILE")
	for _, f := range files {
		e := entry{File: strings.TrimSuffix(args[0], "/") + "/" + f.Name, Bytes: f.Size, Modified: f.Modified.UTC()}
		entries = append(entries, e)
		at := e.Modified
		if s, ok := replay.ParseSnapshot(f.Name); ok {
			at = s.Time // the file was written later, possibly after the end of the backup
		}
		fmt.Fprintf(w, "%s\t%d\t%s\n", replay.FormatTime(at), e.Bytes, e.File)
	}
	_ = w.Flush() // writes to a bytes.Buffer cannot fail
	if len(location.catalog) > 0 {
		text.WriteString("\n" + location.describe())
	}
	type lineageEntry struct {
		health.Backup
		fileEncryption
	}
	lineages := []lineageEntry{}
	for _, l := range location.catalog {
		encryption, sentence := location.encryptionOf(ctx, l)
		text.WriteString(sentence)
		lineages = append(lineages, lineageEntry{Backup: replay.Summarize(l.Name, l.Ranges(), l.End(), math.MaxInt), fileEncryption: encryption})
	}
	return printTextOrJSON(cmd, map[string]any{"snapshots": entries, "lineages": lineages}, text.String())
}
