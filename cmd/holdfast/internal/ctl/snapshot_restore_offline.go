package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/daemoncmd"
	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/cmd/holdfast/internal/snapshotfile"
	"holdfast/cmd/internal/program"
	"holdfast/kernel"
	"holdfast/node"
	"holdfast/node/backup/archive"

	"github.com/urfave/cli/v3"
)

// maxRevisionBump keeps a restore from exhausting the revisions, which stay below 10^14.
const maxRevisionBump = 1_000_000_000_000

// offlineRestoreFlags returns the flags of "etcdutl snapshot restore". They have no environment variables, because
// HOLDFAST_DATA_DIR on a server must not turn an online restore into an offline one.
func offlineRestoreFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "data-dir", Usage: "restore offline into this data `DIRECTORY` (default with the flags below: NAME.etcd)", Local: true},
		&cli.StringFlag{Name: "name", Value: "default", Usage: "`NAME` of the member to create", Local: true},
		&cli.StringFlag{
			Name:  "initial-cluster",
			Usage: "all members of the new cluster, as a `LIST` of NAME=URL (default: only this member)",
			Local: true,
		},
		&cli.StringFlag{
			Name:  "initial-advertise-peer-urls",
			Usage: "peer `URLS` of the member to create (default: as in --initial-cluster)",
			Local: true,
		},
		&cli.StringFlag{
			Name:  "initial-cluster-token",
			Value: etcdfile.DefaultToken,
			Usage: "`TOKEN` that distinguishes this restore from others of the same snapshot",
			Local: true,
		},
		&cmdline.NumberFlag{
			Name:   "bump-revision",
			Config: cmdline.ParseNumber,
			Usage:  "increase the revision by this `AMOUNT`, in addition to the increase of every restore",
			Local:  true,
		},
		ifLineageFlag(),
		&cli.BoolFlag{Name: "set-aside", Usage: "with --if-lineage, first move the member in the data directory to a subdirectory", Local: true},
		// Every restore compacts the history, accepts a database without a checksum, maps no file, and keeps the log in
		// the data directory.
		&cli.StringFlag{Name: "wal-dir", Hidden: true, Local: true},
		&cli.BoolFlag{Name: "mark-compacted", Hidden: true, Local: true},
		&cli.BoolFlag{Name: "skip-hash-check", Hidden: true, Local: true},
		&cmdline.NumberFlag{Name: "initial-memory-map-size", Config: cmdline.ParseNumber, Hidden: true, Local: true},
	}
}

// isOfflineRestore reports whether the command line has one of etcdutl's flags, and so must not change a running cluster.
func isOfflineRestore(cmd *cli.Command) bool {
	return slices.ContainsFunc(offlineRestoreFlags(), func(f cli.Flag) bool { return cmd.IsSet(f.Names()[0]) })
}

// restoreOffline creates one member of a new cluster from the snapshot in the named file.
func restoreOffline(ctx context.Context, cmd *cli.Command, name string) error {
	if err := cmdline.RejectFlags(cmd, "endpoints", "timeout", "yes", "no-save", "skip-disk-check"); err != nil {
		return err
	}
	if cmd.IsSet("data-dir") && cmd.String("data-dir") == "" {
		return program.Usage(cmd,
			"--data-dir is empty; specify a directory, or omit the flag to restore into a running cluster")
	}
	if cmd.Uint64("bump-revision") > maxRevisionBump {
		return program.Usage(cmd, "--bump-revision must be at most %d", uint64(maxRevisionBump))
	}
	if cmd.Bool("set-aside") && !cmd.IsSet("if-lineage") {
		return program.Usage(cmd, "--set-aside requires --if-lineage")
	}
	restore, err := restoredMembers(cmd)
	if err != nil {
		return err
	}
	dir := cmp.Or(cmd.String("data-dir"), cmd.String("name")+".etcd") // as in etcdutl; the daemon looks there
	if skipped, err := skipRepeatedRestore(cmd, dir); skipped || err != nil {
		return err
	}
	var meta archive.Meta
	file, err := newOpener(ctx, cmd).OpenSnapshot(ctx, name)
	if err == nil {
		defer file.Close()
		stopProgress := showActivity(ctx, cmd, "Reading the snapshot")
		restore.State, meta, err = archive.Load(file)
		stopProgress()
	}
	if bump := cmd.Uint64("bump-revision"); err == nil && bump > 0 {
		data := kernel.ImportOf(restore.State)
		data.Revision += int64(bump)
		restore.State, err = data.Replace(restore.State)
	}
	if err != nil {
		return commandError("snapshot restore", name, snapshotfile.StripPath(err),
			restoreAdvice(err, snapshotFileAdvice(cmd, name, err)))
	}

	if cmd.Bool("set-aside") {
		if err := setAside(cmd, dir, cmd.Root().ErrWriter); err != nil {
			return fmt.Errorf("snapshot restore: %w", err)
		}
	}
	stopProgress := showActivity(ctx, cmd, "Writing the data directory")
	err = restore.Create(dir)
	stopProgress()
	if err != nil {
		return fmt.Errorf("snapshot restore: %w", err)
	}
	if restore.State.View().Keys() == 0 {
		cmdline.Warn(cmd, "the snapshot contains no keys; if it is from a new cluster that replaced yours, restore an older one")
	}
	noteKeptQuota(cmd, restore.State.Settings().QuotaOverride)
	if len(restore.Members) == 1 {
		return printTextOrJSON(cmd, meta, fmt.Sprintf("Restored snapshot into %s as the only member of a new cluster.\n"+
			"To restore a cluster of several members, specify --initial-cluster.\n", dir))
	}
	return printTextOrJSON(cmd, meta, fmt.Sprintf("Restored snapshot into %s as %s, one of %d members of a new cluster.\n"+
		"Restore the same file with the same --initial-cluster on the other members, then start them all.\n",
		dir, cmd.String("name"), len(restore.Members)))
}

// restoredMembers returns a restore with the members that the flags specify, and without a state.
func restoredMembers(cmd *cli.Command) (*node.RestoredMember, error) {
	name := cmd.String("name")
	if err := node.CheckName(name); err != nil {
		return nil, program.Usage(cmd, "--name %q: %v", name, err)
	}
	advertised := cmdline.SplitList(cmd.String("initial-advertise-peer-urls"))
	if len(advertised) == 0 {
		advertised = []string{daemoncmd.EtcdDefaultPeerURL}
	}
	own, _, err := daemoncmd.ParseInitialCluster(name + "=" + strings.Join(advertised, ","+name+"="))
	if err != nil {
		return nil, program.Usage(cmd, "--name and --initial-advertise-peer-urls: %v; use the form http://HOST:PORT", err)
	}
	list := own
	if cmd.IsSet("initial-cluster") {
		var advice string
		if list, advice, err = daemoncmd.ParseInitialCluster(cmd.String("initial-cluster")); err != nil {
			return nil, program.Usage(cmd, "--initial-cluster: %v; %s", err, advice)
		}
	}

	restore := new(node.RestoredMember)
	for _, m := range list {
		if err := node.CheckName(m.Name); err != nil {
			return nil, program.Usage(cmd, "--initial-cluster: member name %q: %v", m.Name, err)
		}
		id := etcdfile.MemberID(m.PeerURLs, cmd.String("initial-cluster-token"))
		restore.Members = append(restore.Members, kernel.Member{ID: id, Name: m.Name, PeerURLs: m.PeerURLs})
		if m.Name != name {
			continue
		}
		restore.Self = id
		if cmd.IsSet("initial-advertise-peer-urls") && !slices.Equal(m.PeerURLs, own[0].PeerURLs) {
			return nil, program.Usage(cmd, "--initial-cluster lists %s=%s, but --initial-advertise-peer-urls is %s; check --name",
				name, strings.Join(m.PeerURLs, ","), strings.Join(own[0].PeerURLs, ","))
		}
	}
	if restore.Self == 0 {
		return nil, program.Usage(cmd, "--initial-cluster does not include this member (--name %s); check --name", name)
	}
	return restore, nil
}
