package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/cmd/internal/program"
	"holdfast/internal/render"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"

	"github.com/urfave/cli/v3"
)

func recoverCommand() *cli.Command {
	return &cli.Command{
		Name: "recover", Category: cmdline.CategoryBackup,
		Usage: "rebuild a cluster from one member after losing quorum",
		Description: "Run this command on a stopped surviving member. It creates a single-member cluster from\n" +
			"all entries in that member's log. The other members cannot rejoin with their old data,\n" +
			"so stop them too, and run the command with --set-aside on each.\n" +
			"If several members survive, recover the one with the most recent log; to compare the logs,\n" +
			"run the command on each member and decline the prompt.\n\n" +
			"With --snapshot-location, the command changes nothing and exits with 4 if the backup has\n" +
			"writes that the member lacks. A bucket's credentials come from the environment. If the backup\n" +
			"cannot be listed within 30 seconds, the command reports that, and continues.\n\n" +
			"If the member's files are damaged and no other member has the data, --salvage keeps\n" +
			"everything before the damage. See docs/guides/disaster.md.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{
				Name:    "data-dir",
				Value:   daemoncmd.DefaultDataDir,
				Usage:   "data `DIRECTORY` of the stopped member",
				Local:   true,
				Sources: daemoncmd.EnvSources("data-dir"),
			},
			&cli.StringFlag{
				Name:      "snapshot-location",
				Usage:     "compare the member with the backup in `LOCATION`, a directory or s3://bucket/path",
				Sources:   daemoncmd.EnvSources("snapshot-location"),
				TakesFile: true,
				Local:     true,
			},
			keyFileFlag(),
			&cli.BoolFlag{Name: "ignore-backup", Usage: "recover even if the backup has writes that this member lacks, and discard them", Local: true},
			ifLineageFlag(),
			&cli.BoolFlag{Name: "salvage", Usage: "accept damaged files, and discard the writes after the damage", Local: true},
			&cli.BoolFlag{Name: "set-aside", Usage: "instead of recovering this member, move its data to a subdirectory", Local: true},
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "skip the confirmation prompt", Local: true},
		}, daemoncmd.PeerFlags()...),
		Action: recoverMember,
	}
}

// recoverMember implements "holdfast recover". It describes the stopped member's data and, after confirmation, turns it
// into a single-member cluster.
func recoverMember(ctx context.Context, cmd *cli.Command) error {
	if err := cmdline.RejectFlags(cmd, "endpoints", "timeout"); err != nil {
		return err
	}
	if _, err := cmdline.CheckEnvironment(cmd, cmd.Flags); err != nil {
		return err
	}
	network, err := daemoncmd.PeerNetwork(cmd)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir := cmd.String("data-dir")
	candidates := daemoncmd.NamedDataDirs()
	if !cmd.IsSet("data-dir") && len(candidates) > 0 {
		return program.Usage(cmd, "--data-dir is required, because the working directory contains %s",
			strings.Join(candidates, ", "))
	}
	if cmd.Bool("set-aside") {
		return setMemberAside(ctx, cmd, dir)
	}
	location, err := recoveryBackup(cmd)
	if err != nil {
		return err
	}
	if skipped, err := skipUnlessLineage(cmd, node.RecoverySource(dir)); skipped || err != nil {
		return err
	}
	open := node.OpenRecovery
	if cmd.Bool("salvage") {
		open = node.OpenSalvage
	}
	stopProgress := showActivity(ctx, cmd, "Reading the data directory")
	recovery, err := open(ctx, dir, network, cmd.Root().ErrWriter)
	stopProgress()
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	defer recovery.Close()
	out := cmd.Root().Writer
	if err := write(out, describeRecovery(recovery, dir)); err != nil {
		return err
	}
	if err := checkBackup(ctx, cmd, recovery, location); err != nil {
		return fmt.Errorf("recover: %s: nothing was changed: %w", dir, err)
	}
	if !cmd.Bool("yes") {
		if err := confirm(ctx, cmd, "Recover this member as a single-member cluster?", confirmedRecovery(cmd, dir)); err != nil {
			return fmt.Errorf("recover: %s: %w", dir, err)
		}
	}
	stopProgress = showActivity(ctx, cmd, "Recovering")
	err = recovery.Run()
	stopProgress()
	if err != nil {
		return fmt.Errorf("recover: %w; then run this command again", err)
	}
	noteKeptQuota(cmd, recovery.QuotaOverride)
	var preserved []byte
	if recovery.Damage != nil {
		preserved = fmt.Appendf(nil, "The damaged files are in %s. Delete them when you no longer need them.\n", recovery.Damage.Dir)
	}
	return write(out, fmt.Appendf(preserved,
		"Recovered. Start a copy with its own --initial-advertise-peer-urls and --snapshot-location.\n"+
			"Only if this is not a copy, start the member with its previous flags, or with: holdfast agent --data-dir %s\n", render.ShellWord(dir)))
}

// confirmedRecovery returns the current command with --yes. It omits the flags that may hold a key.
func confirmedRecovery(cmd *cli.Command, dir string) string {
	line := &commandLine{cmd: cmd, words: []string{"holdfast recover"}}
	line.copy("salvage", "set-aside", "if-lineage", "snapshot-location", "ignore-backup")
	if _, err := snapshotKeys(cmd); err == nil { // otherwise the value may be a key instead of a path
		line.copy(keyFileFlagName)
	}
	return line.enable("yes").add("data-dir", dir).String()
}

// recoveryBackup returns the location in --snapshot-location, which is zero if the flag is not set.
func recoveryBackup(cmd *cli.Command) (node.BackupLocation, error) {
	name := cmd.String("snapshot-location")
	if name == "" {
		return node.BackupLocation{}, nil
	}
	if _, err := bucket.ParseLocation(name); err != nil {
		return node.BackupLocation{}, program.Usage(cmd, "--snapshot-location: %v", err)
	}
	return node.BackupLocation{Name: name, Open: func(ctx context.Context) (backup.Storage, error) {
		storage, err := bucket.OpenLocation(ctx, name, "" /* writer */, bucket.Environment)
		if err != nil {
			return nil, snapshotfile.StripPath(err)
		}
		return replay.WithKeys(storage, func() (replay.Keys, error) { return snapshotKeys(cmd) }), nil
	}}, nil
}

// checkBackup reports how the member compares with the backup, and returns an error if the recovery must not continue.
func checkBackup(ctx context.Context, cmd *cli.Command, recovery *node.Recovery, location node.BackupLocation) error {
	stopProgress := showActivity(ctx, cmd, "Reading the backup")
	err := recovery.CheckBackup(ctx, location)
	stopProgress()
	switch isBehind := errors.Is(err, node.ErrBehindBackup); {
	case err == nil:
		return write(cmd.Root().Writer, []byte("The backup has no writes that this member lacks.\n"))
	case isBehind && !cmd.Bool("ignore-backup"):
		return codedError{error: fmt.Errorf("%w; to discard those writes instead, add --ignore-backup", err), code: exitCondition}
	case isBehind:
		cmdline.Warn(cmd, "continuing because of --ignore-backup, although %v", err)
		return nil
	case errors.Is(err, node.ErrBackupNotChecked):
		cmdline.Warn(cmd, "%v", err)
		return nil
	}
	return err
}

// setMemberAside implements "holdfast recover --set-aside".
func setMemberAside(ctx context.Context, cmd *cli.Command, dir string) error {
	for _, name := range []string{"salvage", "ignore-backup"} {
		if cmd.Bool(name) {
			return program.Usage(cmd, "--%s cannot be combined with --set-aside", name)
		}
	}
	if skipped, err := skipUnlessLineage(cmd, dir); skipped || err != nil {
		return err
	}
	if !cmd.Bool("yes") {
		if err := confirm(ctx, cmd, "Set this member's data aside? It can then only join a cluster as a new member.",
			confirmedRecovery(cmd, dir)); err != nil {
			return fmt.Errorf("recover: %s: %w", dir, err)
		}
	}
	if err := setAside(cmd, dir, cmd.Root().Writer); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return nil
}

// setAside moves the member in dir, if there is one, to a subdirectory, and reports the result to out.
func setAside(cmd *cli.Command, dir string, out io.Writer) error {
	former, err := node.SetAside(dir)
	if _, statErr := os.Stat(dir); errors.Is(statErr, fs.ErrNotExist) && cmd.IsSet("if-lineage") {
		err = nil // a node has not started on a new volume yet; without the flag, the path is more likely misspelled
	}
	if err != nil {
		return err
	}
	if former == "" {
		return write(out, fmt.Appendf(nil, "%s holds no member, so there is nothing to set aside.\n", dir))
	}
	return write(out, fmt.Appendf(nil, "Moved the member's data to %s. Delete it when you no longer need it.\n", former))
}

// describeRecovery summarizes the contents of the data directory and what a recovery would discard.
func describeRecovery(r *node.Recovery, dir string) []byte {
	var text bytes.Buffer
	fmt.Fprintf(&text, "%s: member %s\n", printableKey(dir), describeMember(r.Member))
	if r.Left {
		text.WriteString("This node left its cluster and is missing any writes committed since then. It will be assigned a new member ID.\n")
	}
	fmt.Fprintf(&text, "lineage: %s\n", r.Lineage)
	fmt.Fprintf(&text, "the directory holds: %d keys at store index %d\n", r.Keys, r.Index)
	fmt.Fprintf(&text, "log: last entry %d (term %d), committed through at least entry %d\n", r.Last, r.Term, r.Committed)
	if r.Last > r.Committed {
		text.WriteString("Entries after the commit index may not have been acknowledged to clients. They will be kept.\n")
	}
	for _, m := range r.Others {
		fmt.Fprintf(&text, "will be removed: member %s\n", describeMember(m))
	}
	if len(r.Others) > 0 {
		text.WriteString("Do not restart these members with their old data: a majority of them would serve clients as a second cluster\nuntil they reach this member at its current address, and then stop permanently.\n")
	}
	if r.Damage == nil || len(r.Others) > 0 {
		text.WriteString("Writes that reached only the other members will be lost.\n")
	}
	if r.Damage != nil {
		describeDamage(&text, r)
	}
	return text.Bytes()
}

// describeDamage reports what a salvage would discard.
func describeDamage(text *bytes.Buffer, r *node.Recovery) {
	damage := r.Damage
	fmt.Fprintf(text, "damage: %v\n", damage.Cause)
	if damage.MaxIndex > r.Last {
		fmt.Fprintf(text, "will be lost: log entries %d to %d, and any later entries that left no trace\n", r.Last+1, damage.MaxIndex)
		when := ""
		if !damage.KeptUntil.IsZero() {
			when = " after " + formatTime(damage.KeptUntil)
		}
		fmt.Fprintf(text, "Acknowledged writes%s will be undone, including deletions and changes to users and permissions.\n", when)
	} else {
		fmt.Fprintf(text, "will be lost: no known entry; the files show no trace of an entry after %d\n", r.Last)
		text.WriteString("If log files are missing, the acknowledged writes in them will be undone.\n")
	}
	fmt.Fprintf(text, "The damaged files will be moved to %s.\n", damage.Dir)
}

func describeMember(m kernel.Member) string {
	if len(m.PeerURLs) == 0 {
		return fmt.Sprintf("%016x at an unknown address; make sure that it is stopped, because it could not be queried", m.ID)
	}
	return fmt.Sprintf("%016x %q at %s", m.ID, m.Name, printableKey(strings.Join(m.PeerURLs, ",")))
}
